import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { createInitialMembers, formed, TOKENS, valueAt } from "./initial-members.ts";

describe("replicas with a join secret", () => {
  it("name a missing initial member and a wrong secret, and form a closed cluster after the repair", async () => {
    const cluster = await createInitialMembers({ inProcess: true });
    cluster.start("a");
    cluster.start("b");
    await cluster.waits("a", /waiting for c; start all initial members/);
    for (const path of ["/livez", "/startupz"]) expect((await cluster.get("a", path)).status).toBe(200);
    expect((await cluster.ask("a", "status")).stderr).toContain("waiting for c");

    writeFileSync(cluster.path("other"), "o".repeat(32));
    const stranger = cluster.start("c", "--join-secret", cluster.path("other"));
    await cluster.waits("b", /c has another join secret, or none; give all replicas the same file/);
    await cluster.logs("c", /a has another join secret/);
    expect(await stranger.end()).toBe(EXIT.ok);
    expect(stranger.output.stderr.trim().split("\n")).toHaveLength(1);

    cluster.start("c");
    await cluster.ready("abc");
    expect((await cluster.get("c", "/v1/status")).status).toBe(401);
    expect((await cluster.get("c", "/metrics", TOKENS.monitor)).status).toBe(200);
    expect((await cluster.get("c", "/v1/kv/k", TOKENS.monitor)).status).toBe(403);
    expect(readFileSync(cluster.path("c", "genesis.json"), "utf8")).not.toMatch(/a{32}|m{32}|s{32}/);
  });

  it("replace a lost volume only when the old key is not connected, and form no cluster from two lost volumes", async () => {
    const cluster = await formed();
    const folder = ["genesis", "key", "data"].flatMap((name) => [`--${name}`, cluster.path("d", name)]);
    const twin = cluster.start("d", "--member", "c", ...folder);
    await cluster.waits("d", /another replica with the name c is connected/);
    await cluster.end("c");
    await cluster.ready("d");
    for (const name of "ab") expect(cluster.logOf(name)).not.toContain('"level":"error"');
    expect([await cluster.members("a"), await valueAt(cluster, "d")]).toEqual(["abc", '"kept"\n']);

    await Promise.all([cluster.end("ab"), twin.end()]);
    for (const name of "ab") cluster.lose(name);
    for (const name of "ab") cluster.start(name);
    for (const name of "ab") await cluster.waits(name, /waiting for c/);
    cluster.start("c");
    await cluster.waits("a", /c cannot admit a replica.*restore a backup/);
    expect([cluster.clusterOf("a"), cluster.clusterOf("b")]).toEqual([undefined, undefined]);
  });
});

import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run } from "../cli/run.ts";
import { createInitialMembers, formed, valueAt } from "./initial-members.ts";

describe("replicas with a join secret", () => {
  it("stay out after their removal, and join with a new key at the next start", async () => {
    const cluster = await formed("a");
    cluster.start("b");
    await cluster.ready("b");
    expect((await cluster.ask("a", "member", "remove", "b", "--force")).code).toBe(EXIT.ok);
    await cluster.waits("b", /the cluster has removed this replica/);
    expect(await cluster.end("b")).toEqual([EXIT.ok]);
    expect(await cluster.members("a")).toBe("a");
    cluster.start("b");
    await cluster.ready("b");
    expect([await cluster.members("a"), await valueAt(cluster, "b")]).toEqual(["ab", '"kept"\n']);
    expect(readdirSync(cluster.path("b")).filter((name) => name.includes(".removed-"))).toHaveLength(2);
  });

  it("name an unreadable key and a volume of another cluster, and delete nothing", async () => {
    const cluster = await formed("ab");
    const other = await formed("a");
    await Promise.all([cluster.end("b"), other.end("a")]);
    const key = cluster.path("b", "key.pem");
    const pem = readFileSync(key);
    const refusal = async (...flags: string[]) => {
      const { code, output } = cluster.start("b", ...flags);
      expect(await code).toBe(EXIT.configuration);
      return output.stderr;
    };
    writeFileSync(key, "damaged");
    expect(await refusal()).toMatch(/cannot read .*key.pem .*; restore the file and its owner, or empty the volume/);
    writeFileSync(key, pem);
    expect(await refusal("--join-cluster", other.clusterOf("a")!)).toMatch(/the volume belongs to cluster .*; mount/);
    chmodSync(key, 0o660);
    cluster.start("b");
    await cluster.ready("b");
    expect(statSync(key).mode & 0o777).toBe(0o600);

    other.start("a");
    other.start("c");
    await other.ready("c");
    await other.end("ac");
    cpSync(other.path("c"), cluster.path("c"), { recursive: true });
    cluster.start("c");
    await cluster.logs("c", /the volumes belong to different clusters.*mount its own volume/);
    await cluster.end("c");
    expect(cluster.clusterOf("c")).toBe(other.clusterOf("a"));

    await cluster.end("b");
    rmSync(cluster.path("b", "genesis.json"));
    expect(await refusal()).toMatch(/data exists, but .*genesis.json does not; copy it from a member/);
  });

  it("name a volume of another cluster that has a quorum by itself", async () => {
    const cluster = await formed("ab");
    const other = await formed("a");
    await Promise.all([cluster.end("a"), other.end("a")]);
    cluster.lose("a");
    cpSync(other.path("a"), cluster.path("a"), { recursive: true });
    cluster.start("a");
    await cluster.ready("a");
    await waitUntil(() => /the volumes belong to different clusters/.test(cluster.logOf("a")), "the message", 40_000);
  });

  it("name a volume that they cannot read", async () => {
    const cluster = await createInitialMembers({ initialMembers: "a", inProcess: true });
    // Root can read each file, but no folder.
    mkdirSync(cluster.path("a", "genesis.json"), { recursive: true });
    expect(await cluster.start("a").code).toBe(EXIT.configuration);
    expect(cluster.logOf("a")).toMatch(/cannot read .*genesis.json .*; give the files of the volume to user \d+/);
  });

  it("start with an encrypted backup, unless join.cluster names the old cluster", async () => {
    const cluster = await formed("a");
    const backup = cluster.path("backup");
    await run("encryption", "key", cluster.path("data.key"));
    const encrypted = ["--encryption-file", cluster.path("data.key")];
    expect((await cluster.ask("a", "backup", backup, ...encrypted)).code).toBe(EXIT.ok);
    const old = cluster.clusterOf("a")!;
    await cluster.end("a");
    cluster.lose("a");
    cluster.start("a", "--join-cluster", old);
    await cluster.waits("a", /no initial member runs the cluster .*remove join.cluster/);
    await cluster.end("a");
    expect(await cluster.start("a", "--join-restore", `${backup}.lost`).code).toBe(EXIT.configuration);
    expect(cluster.logOf("a")).toMatch(/join.restore: cannot read .*check the path/);
    cluster.start("a", "--join-restore", backup, ...encrypted);
    await cluster.ready("a");
    expect(await valueAt(cluster, "a")).toBe('"kept"\n');
  });

  it("are refused by a cluster in Byzantine mode", async () => {
    const cluster = await createInitialMembers({ initialMembers: "abcd", inProcess: true });
    const members = [..."abcd"].map((name) => `${name}=${cluster.peer(name)}`).join(",");
    await run("init", "--members", members, "--byzantine", "1", "--dir", cluster.path("init"));
    cpSync(cluster.path("init", "a"), cluster.path("a"), { recursive: true });
    cluster.start("a");
    cluster.start("b");
    await cluster.waits("b", /Byzantine mode, which refuses the join secret; .*token of quorate member add/);
  });
});

// `@quorate/client/votes` and `quorate vote` against real replicas.
import { cmd, connect } from "@quorate/client";
import { generateVoterKey, importVoterKey, panelCmd, signBallot, voteCmd, votesOf } from "@quorate/client/votes";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { run } from "../cli/run.ts";
import { openRealCluster } from "./real-cluster.ts";

async function open(replicas: number, byzantine = 0) {
  const cluster = await openRealCluster({ replicas, byzantine, durability: "memory" });
  const client = connect(cluster.urls);
  onTestFinished(() => client.close());
  return { cluster, client, votes: votesOf(client) };
}

const TERMS = { panel: "p", subject: "größe ✓", durationMs: 600_000 };

describe("the client", () => {
  it("signs the terms that it shows, so a replica that falsifies them gets no valid ballot", async () => {
    const { client, votes } = await open(4, 1);
    const key = await importVoterKey((await generateVoterKey()).pem);
    await votes.setPanel("p", { voters: [key.voter] });
    const value = Uint8Array.of(0xff, 0);
    const onApproval = [cmd.set("\ufeffkey", value), cmd.incr("n")];
    const id = await votes.open({ ...TERMS, rule: "agree", onApproval, onRejection: [cmd.del("")] });
    const waiting = votes.wait(id);
    const vote = (await votes.get(id))!;
    for (const lie of [{ subject: "harmless" }, { onApproval: [] }, { genesis: "00" }])
      await expect(votes.castSigned({ ...vote, ...lie }, key, value)).rejects.toMatchObject({ code: "NOPERM" });
    const signature = await signBallot(vote, key, value);
    expect(await votes.cast(id, key.voter, value, signature)).toBe("approved");
    expect(await waiting).toMatchObject({ state: "approved", result: value, median: null });
    expect(await votes.ballots(id)).toEqual([{ voter: key.voter, weight: 1, value, signature }]);
    expect(await client.get("n")).toBe("1");
    expect(vote.genesis).toMatch(/^[0-9a-f]{64}$/);
  });

  it("is woken by a ballot through another replica, and by a deadline", async () => {
    const { cluster, votes } = await open(3);
    await votes.setPanel("p", { voters: { a: 2, b: 1 } });
    const id = await votes.open(TERMS);
    expect((await votes.wait(id, { waitMs: 1 })).state).toBe("open");
    const added = vi.spyOn(cluster.replica(2).changes, "listen");
    const words = ["VOTE.WAIT", id, 0];
    const request = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ words }),
    };
    const waiting = fetch(`${cluster.urls[2]}/v1/commands`, request);
    await expect.poll(() => added.mock.calls.length, { timeout: 60_000 }).toBeGreaterThan(0);
    await votes.cast(id, "a", false);
    expect(await (await waiting).json()).toMatchObject({ reply: ["rejected", null] });

    const median = await votes.open({ ...TERMS, rule: "median", tolerated: 0, length: 2 });
    for (const voter of ["a", "b"]) await votes.cast(median, voter, Float64Array.of(0.1, -2e-7));
    expect((await votes.wait(median)).median).toEqual([0.1, -2e-7]);
    expect((await votes.wait(await votes.open({ ...TERMS, durationMs: 100 }))).state).toBe("expired");
  });

  it("manages panels, and lists votes in pages", async () => {
    const { client, votes } = await open(1);
    const grant = { threshold: 2, openers: ["ann"], rules: ["-@all", "+@dangerous", "-keys"] };
    const revision = await votes.grant("p", await votes.setPanel("p", { voters: { a: 2 }, self: "all" }), grant);
    expect(await votes.panel("p")).toEqual({ revision, owner: "", voters: 1, total: 2, self: "all", grant });
    const id = await votes.open({ ...TERMS, onApproval: [panelCmd.setPanel("p", { voters: ["a", "b"] })] });
    await votes.cast(id, "a", true);
    expect([await votes.voters("p"), await votes.panels(), await votes.revoke("p")]).toEqual([
      { a: 1, b: 1 },
      ["p"],
      true,
    ]);
    await client.pipeline(Array.from({ length: 101 }, () => voteCmd.open(TERMS)));
    await votes.cancel(102);
    const ids = async (options: Parameters<typeof votes.list>[0]) => (await votes.list(options)).map(({ id }) => id);
    expect([(await ids({})).length, await ids({ before: 3 }), (await ids({ open: true }))[0]]).toEqual([
      100,
      [2, 1],
      101,
    ]);
    expect([await votes.get(999), await votes.panel("q"), await votes.dropPanel("q")]).toEqual([null, null, false]);
  });

  it("cannot put a plain password into the log with a vote", async () => {
    const { cluster, votes } = await open(1);
    await votes.setPanel("p", { voters: ["a"] });
    const submitted = vi.spyOn(cluster.replica(0), "submit");
    const onApproval = [cmd.command("USER.SET", "ann", "PASSWORD", "secret")];
    await expect(votes.open({ ...TERMS, onApproval })).rejects.toThrow("cannot be run inside");
    expect(submitted).not.toHaveBeenCalled();
  });
});

it("quorate vote has an exit code for each outcome, and prints no control character of an opener", async () => {
  const { cluster, votes } = await open(1);
  const vote = (...words: string[]) => run("vote", ...words, "--url", cluster.urls[0]!);
  await votes.setPanel("p", { voters: ["a"] });
  await votes.open({ ...TERMS, subject: "a\x1b[2Jb", onApproval: [cmd.set("a b", "\n\u202e")] });
  const { stdout } = await vote("show", "1");
  expect(stdout).toContain("vote 1: a\\u{1b}[2Jb");
  expect(stdout).toContain('SET "a b" "\\n\\u{202e}"');
  const codes: number[] = [];
  for (const line of [
    "wait 1 --for 1ms",
    "cast 1 yes",
    "cast 1 yes --as eve",
    "cast 1 yes --key none.pem",
    "show 2",
    "open p s --for 5",
    "open p s --for 5s --on-approval SET'",
    "cancel 1",
    "cast 1 yes --as a",
  ])
    codes.push((await vote(...line.split(" "))).code);
  expect(codes).toEqual([3, 2, 6, 2, 3, 2, 2, 0, 1]);
});

import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bytesOf, utf8 } from "@quorate/machine";
import type { Outcome, RunningReplica } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";

const words = (line: string) => line.split(" ").map((word) => bytesOf(utf8(word)));
const write = (replica: RunningReplica, line: string): Promise<Outcome> =>
  new Promise((resolve) => {
    replica.submit({ words: words(line), notAfter: replica.now() + 60_000, user: "" }, resolve);
  });
const read = (replica: RunningReplica, line: string): Promise<Outcome> =>
  new Promise((resolve) => {
    replica.read(words(line), resolve);
  });
const valueIn = (outcome: Outcome): unknown => {
  if (outcome.kind !== "reply") return outcome;
  return "value" in outcome.reply ? outcome.reply.value : outcome.reply;
};
describe.each([
  { replicas: 3, byzantine: 0 },
  { replicas: 4, byzantine: 1 },
])("a cluster of $replicas replicas, $byzantine of them Byzantine,", (options) => {
  it("returns a value written at one replica from every other", async () => {
    const { replicas } = await startCluster(options);
    for (const [index, replica] of replicas.entries()) {
      expect(await write(replica!, `SET key ${index}`)).toMatchObject({ kind: "reply", reply: { text: "OK" } });
      for (const other of replicas) expect(valueIn(await read(other!, "GET key"))).toBe(String(index));
    }
  });

  it("keeps acknowledged writes while replicas restart in turn", async () => {
    const made = await startCluster(options);
    for (const index of made.replicas.keys()) {
      await made.stop(index);
      const other = made.replica((index + 1) % made.replicas.length);
      expect(valueIn(await write(other, "INCR counter"))).toBe(index + 1);
      expect(other.status().cluster.quorum).toBe(options.replicas - 1);
      const back = await made.start(index);
      await made.ready();
      expect(valueIn(await read(back, "GET counter"))).toBe(String(index + 1));
    }
  });

  it("recovers a replica with an empty disk, which refuses commands until then", async () => {
    const directory = temporaryDirectory("cluster");
    const made = await startCluster({ ...options, directory });
    expect(valueIn(await write(made.replica(0), "SET kept yes"))).toMatchObject({ text: "OK" });
    await made.stop(0);
    rmSync(join(directory, "r1"), { recursive: true });
    const back = await made.start(0);
    expect(back.status()).toMatchObject({ mode: "recovering", ready: false });
    expect(await read(back, "GET kept")).toMatchObject({ kind: "refused", reason: "recovering" });
    await made.ready();
    expect(valueIn(await read(back, "GET kept"))).toBe("yes");
    expect(back.status()).toMatchObject({ mode: "normal", replica: { incarnation: 1 } });
  });
});

describe("a cluster of three", () => {
  it("refuses commands at an isolated replica, explains it, and continues after the isolation", async () => {
    const made = await startCluster();
    made.links.isolate(2);
    await waitUntil(() => !made.replica(2).ready().ready);
    expect(await write(made.replica(2), "SET lost 1")).toMatchObject({ kind: "refused", reason: "no-quorum" });
    expect(await read(made.replica(2), "GET lost")).toMatchObject({ kind: "refused", reason: "no-quorum" });
    const { diagnostics, healthy } = made.replica(2).explain();
    expect(healthy).toBe(false);
    expect(diagnostics[0]?.members).toEqual(expect.arrayContaining(["r1", "r2"]));
    expect(valueIn(await write(made.replica(0), "SET kept 1"))).toMatchObject({ text: "OK" });
    made.links.rejoin(2);
    await made.ready();
    expect(valueIn(await read(made.replica(2), "GET kept"))).toBe("1");
  });

  it("delays commands in order while a replica reconnects", async () => {
    const made = await startCluster();
    const cut = made.replica(2);
    const outcomes: Promise<Outcome>[] = [];
    const append = (nth: number): void => void outcomes.push(write(cut, `APPEND letters ${String.fromCharCode(nth)}`));
    const letters = Array.from({ length: 26 }, (_, nth) => 97 + nth);
    for (let round = 0; round < 5; round++) {
      // Before, during and after the isolation is noticed.
      for (const letter of letters.slice(0, 10)) append(letter);
      outcomes.push(read(cut, "STRLEN letters"));
      made.links.isolate(2);
      await waitUntil(() => !cut.ready().ready);
      for (const letter of letters.slice(10, 20)) append(letter);
      outcomes.push(read(cut, "STRLEN letters"));
      made.links.rejoin(2);
      for (const letter of letters.slice(20)) append(letter);
      await made.ready();
    }
    for (const outcome of await Promise.all(outcomes)) expect(outcome.kind).toBe("reply");
    const whole = String.fromCharCode(...letters).repeat(5);
    expect(valueIn(await read(made.replica(0), "GET letters"))).toBe(whole);
  });

  it("refuses all delayed commands as not applied if a replica stays isolated", async () => {
    const made = await startCluster();
    made.links.isolate(2);
    await waitUntil(() => !made.replica(2).ready().ready);
    const outcomes = Array.from({ length: 20 }, (_, nth) =>
      nth % 2 === 0 ? write(made.replica(2), `SET lost${nth} 1`) : read(made.replica(2), "GET lost0"),
    );
    for (const outcome of await Promise.all(outcomes)) {
      expect(outcome).toEqual({ kind: "refused", reason: "no-quorum" });
    }
    made.links.rejoin(2);
    await made.ready();
    expect(valueIn(await read(made.replica(2), "DBSIZE"))).toBe(0);
  });

  it("expires a key at a read after its deadline", async () => {
    const made = await startCluster();
    await write(made.replica(0), "SET brief 1 PX 40");
    const { logTime } = made.replica(1).status();
    await new Promise((resolve) => setTimeout(resolve, 60));
    expect(await read(made.replica(1), "GET brief")).toMatchObject({ reply: { kind: "null" } });
    expect(made.replica(1).status().logTime).toBeGreaterThan(logTime);
  });

  it("recovers a replica whose state is corrupt after the machine restarted", async () => {
    const directory = temporaryDirectory("cluster");
    const made = await startCluster({ directory });
    const value = "unmistakable".repeat(4);
    await write(made.replica(0), `SET treasure ${value}`);
    // The stop flushes the state.
    await made.stop(0);
    const state = readdirSync(join(directory, "r1")).find((name) => name.startsWith("state-"))!;
    const file = join(directory, "r1", state, "data.mdb");
    const bytes = readFileSync(file);
    const at = bytes.indexOf(value);
    expect(at).toBeGreaterThan(0);
    for (let place = at; place !== -1; place = bytes.indexOf(value, place + 1)) bytes[place]! ^= 1;
    writeFileSync(file, bytes);
    const back = await made.start(0, { bootId: "another" });
    expect(readdirSync(join(directory, "r1"))).toContain(`corrupt-${state}`);
    expect(back.usersRevision).toBeUndefined();
    await made.ready();
    expect(valueIn(await read(back, "GET treasure"))).toBe(value);
    expect(back.status().replica.incarnation).toBe(1);
  });

  it("answers every pending command once when it closes", async () => {
    const made = await startCluster();
    const replicas = made.replicas.map((replica) => replica!);
    const answers = Array.from({ length: 200 }, (_, nth) => write(replicas[nth % 3]!, `INCR k${nth}`));
    await made.close();
    for (const { kind } of await Promise.all(answers)) expect(["reply", "refused", "indeterminate"]).toContain(kind);
    expect(await write(replicas[0]!, "SET late 1")).toMatchObject({ kind: "refused", reason: "stopping" });
  });
});

// Clients of clusters with one Byzantine replica: they accept only correct results, and every operation still completes.
import { createHash } from "node:crypto";
import { encodeCommand } from "@quorate/core";
import { pause, scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import type { CommandRequest } from "../src/base/api.ts";
import {
  type Change,
  type Client,
  type ConnectOptions,
  cmd,
  connect,
  DisagreementError,
  IndeterminateError,
} from "../src/index.ts";
import { signedBytes } from "../src/request/signed-command.ts";
import { FakeCluster, type FakeReplica, plainCommand, type RequestInfo, seeded } from "./fake-cluster.ts";

let cluster: FakeCluster;
afterEach(() => cluster?.stop());

const OPTIONS = { timeoutMs: 3_000, attemptMs: 300, byzantine: 1 };

/** Starts three fake replicas and a client. The first replica is the Byzantine one, and the client prefers it. */
async function startByzantine(): Promise<{ client: Client; byzantine: FakeReplica }> {
  cluster = await FakeCluster.start(3);
  return { client: connectInOrder(), byzantine: cluster.replicas[0]! };
}

/** Connects a client that tries the replicas in their order in the cluster, instead of the usual random order. */
function connectInOrder(options: Partial<ConnectOptions> = {}): Client {
  let order = 0;
  using _random = vi.spyOn(Math, "random").mockImplementation(() => (order += 0.1));
  return connect(cluster.urls, { ...OPTIONS, ...options });
}

const isOperation = ({ path }: RequestInfo): boolean => path.startsWith("/v1/ops/");
const committed = (reply: unknown): object => ({ outcome: "committed", reply, index: 1 });

describe("with one Byzantine replica", () => {
  it("the client follows a jump of log time, although the replica calls the expiry the command's own error", async () => {
    const { client } = await startByzantine();
    cluster.state.clockOffsetMs = 3_600_000;
    const status = { cluster: { fault: { crash: 0, byzantine: 1 } }, logTime: cluster.state.now };
    const lie = { outcome: "rejected", code: "REJECTED", message: "forged", ran: true };
    // The Byzantine replica is the one that gets the write first.
    let byzantine: FakeReplica | undefined;
    for (const replica of cluster.replicas) {
      const lies = (name: unknown): boolean => name === "INCR" && (byzantine ??= replica) === replica;
      replica.forgeCommand = (request) => (lies(request.words[0]) ? undefined : request);
      replica.forgeAnswer = ({ path, words }, answer) => {
        if (path === "/v1/status") return status;
        return lies(words?.[0]) ? lie : answer;
      };
    }
    await expect(client.incr("n")).rejects.toMatchObject({ code: "REJECTED" });
    expect(await client.incr("n")).toBe(1);
  });

  it("a read returns the value of the correct replicas", async () => {
    const { client, byzantine } = await startByzantine();
    await client.set("a", "true");
    const answers = [
      committed("false"),
      { outcome: "rejected", code: "WRONGTYPE", message: "no" },
      // The text of this error resembles the text of a correct answer.
      { outcome: "rejected", code: 'answered "true"', message: "" },
    ];
    for (const answer of answers) {
      byzantine.forgeAnswer = () => answer;
      for (let at = 0; at < 4; at++) expect(await client.get("a")).toBe("true");
    }
    byzantine.hangs = true;
    for (let at = 0; at < 3; at++) expect(await client.get("a")).toBe("true");
  });

  it("a number that JSON prints as null or 0 does not count as that reply", async () => {
    const { byzantine } = await startByzantine();
    const client = connectInOrder({
      async fetch(url, init) {
        const isByzantine = String(url).startsWith(`${byzantine.url}/`);
        // The first of the equal answers supplies the value.
        if (!isByzantine) await pause(10);
        const response = await fetch(url, init);
        if (!isByzantine) return response;
        const text = await response.text();
        return new Response(text.replace('"reply":null', '"reply":1e999').replace('"reply":0', '"reply":-0'), response);
      },
    });
    await client.set("owner", "ann");
    expect.soft(await client.set("owner", "bob", { ifMissing: true })).toBe(false);
    expect.soft(await client.get("missing")).toBeNull();
    expect.soft(await client.del("missing")).toBe(0);
  });

  it("a write succeeds when the reply to SESSION.OPEN is nested deeply", async () => {
    const { byzantine } = await startByzantine();
    const body = `{"outcome":"committed","reply":${"[".repeat(50_000)}${"]".repeat(50_000)}}`;
    const headers = { "content-type": "application/json" };
    const client = connectInOrder({
      fetch: async (url, init) =>
        String(url).startsWith(`${byzantine.url}/`) ? new Response(body, { headers }) : await fetch(url, init),
    });
    expect(await client.incr("n")).toBe(1);
  });

  const rejection = { outcome: "rejected", code: "ERR", message: "no" };
  const faults: Record<string, Partial<FakeReplica>> = {
    "reports a commit and does not apply the write": {
      forgeCommand: ({ session, ...rest }) => (session === undefined ? rest : undefined),
      forgeAnswer: ({ request }, answer) => (request?.session === undefined ? answer : committed(1000)),
    },
    "returns a false reply": {
      forgeAnswer: ({ request }, answer) => (request?.session === undefined ? answer : committed(1000)),
    },
    "applies the write and reports a rejection": {
      forgeAnswer: ({ request }, answer) => (request?.session === undefined ? answer : rejection),
    },
    "reports a false reply of the operation": {
      forgeAnswer: (info, answer) => (isOperation(info) ? { state: "applied", reply: 1000 } : answer),
    },
    "reports the operation as rejected": {
      forgeAnswer: (info, answer) => (isOperation(info) ? { state: "rejected", code: "ERR", message: "" } : answer),
    },
    "reports the operation as pending": {
      forgeAnswer: (info, answer) => (isOperation(info) ? { state: "pending" } : answer),
    },
    "does not respond": { hangs: true },
  };

  it.each(Object.keys(faults))("a write is applied once when the replica %s", async (name) => {
    const { client, byzantine } = await startByzantine();
    Object.assign(byzantine, faults[name]);
    for (let count = 1; count <= 4; count++) expect(await client.incr("n")).toBe(count);
    Object.assign(byzantine, { forgeAnswer: undefined, forgeCommand: undefined, hangs: false });
    expect(await client.get("n")).toBe("4");
  });

  it("a refused write has the error of the replicas, even if the answers to its resolution are lost", async () => {
    const { client } = await startByzantine();
    for (const replica of cluster.replicas) {
      replica.forgeCommand = (request) => (request.session === undefined ? request : undefined);
      replica.forgeAnswer = ({ path, request }, answer) => {
        if (path.endsWith("/resolve")) return {};
        return request?.session === undefined ? answer : { ...rejection, code: "NOPERM" };
      };
    }
    await expect(client.incr("n")).rejects.toMatchObject({ code: "NOPERM" });
  });

  it("a write is applied unchanged when the replica changes it", async () => {
    const { byzantine } = await startByzantine();
    let forged = 0;
    byzantine.forgeCommand = (request) => {
      if (request.session === undefined || request.words[0] !== "SET") return request;
      forged++;
      return { ...request, words: ["SET", "a", "forged"] };
    };
    for (let at = 0; at < 5; at++) {
      const client = connectInOrder();
      expect(await client.set("a", `first ${at}`)).toBe(true);
      expect(await client.set("a", `second ${at}`)).toBe(true);
      expect(await client.get("a")).toBe(`second ${at}`);
    }
    expect(forged).toBeGreaterThan(0);
    expect(cluster.state.applied.filter((words) => words[2] === "forged").length).toBe(forged);
  });

  it("the client uses no session that is not bound to its own key", async () => {
    const { client, byzantine } = await startByzantine();
    const open = (key?: Uint8Array): string => {
      const words = [Buffer.from("SESSION.OPEN"), ...(key === undefined ? [] : [Buffer.from("KEY"), key])];
      const [reply] = cluster.state.commit([plainCommand(words)]);
      return (reply as { value: string }).value;
    };
    const forged: string[] = [];
    const used = new Set<string>();
    for (const replica of cluster.replicas.slice(1)) {
      replica.forgeCommand = (request) => {
        if (request.session !== undefined) used.add(request.session);
        return request;
      };
    }
    const sessions = [
      () => open(),
      () => open(createHash("sha256").update("another key").digest()),
      () => "1.999",
      () => "",
      () => 7,
    ];
    for (const create of sessions) {
      byzantine.forgeAnswer = ({ words }, answer) => {
        if (words?.[0] !== "SESSION.OPEN") return answer;
        const id = create();
        forged.push(String(id));
        return committed(id);
      };
      const other = connectInOrder();
      for (let at = 0; at < 3; at++) expect(await other.set("a", at)).toBe(true);
    }
    // A session of another client, in which numbers are already used.
    await client.incr("n");
    const existing = [...used].at(-1)!;
    byzantine.forgeAnswer = ({ words }, answer) => (words?.[0] === "SESSION.OPEN" ? committed(existing) : answer);
    expect(await connectInOrder().incr("n")).toBe(2);
    for (const id of forged) expect(used).not.toContain(id);
    expect(forged.length).toBeGreaterThanOrEqual(sessions.length);
  });

  it("a lock has its correct token", async () => {
    const { client, byzantine } = await startByzantine();
    byzantine.forgeAnswer = (info, answer) => {
      if (info.words?.[0]?.startsWith("LOCK.") === true) return committed([999, 0]);
      return isOperation(info) ? { state: "applied", reply: [999, 0] } : answer;
    };
    const lease = await client.lock("server");
    expect(lease.token).toBe(1);
    expect(await lease.fenced.incr("n")).toBe(1);
    expect(await lease.release()).toBe(true);
  });

  it("random commands return the same as a model when the replica sends random answers", async () => {
    const { client, byzantine } = await startByzantine();
    const random = seeded(11);
    const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!;
    const answers = [
      committed("x"),
      committed(null),
      committed({ base64: "AAAA" }),
      { outcome: "rejected", code: "NOSESSION", message: "it has ended" },
      { outcome: "rejected", code: "NOQUORUM", message: "none" },
      { outcome: "indeterminate", code: "INDETERMINATE", message: "timeout" },
      { outcome: "indeterminate", code: "INDETERMINATE", message: "STALE sequence 1 was acknowledged" },
      { state: "applied", reply: "x" },
      { state: "applied", reply: { error: "ERR x" } },
      { state: "rejected", code: "REJECTED", message: "" },
      { state: "pending" },
      { state: "forgotten" },
      [],
      null,
      "ok",
    ];
    byzantine.forgeAnswer = (_, answer) => (random() < 0.6 ? pick(answers) : answer);
    byzantine.forgeCommand = (request) => {
      // Only signed commands. An unsigned one would be a valid command of the replica itself, and change the model.
      if (request.session === undefined) return request;
      if (random() < 0.3) return undefined;
      if (random() < 0.3) return { ...request, words: ["FLUSHALL"] };
      if (random() < 0.2 && request.seq !== undefined) return { ...request, seq: request.seq + 1 };
      return request;
    };
    const model = new Map<string, string>();
    for (let step = 0; step < scaled({ small: 40, all: 120 }); step++) {
      const key = pick(["a", "b"]);
      if (random() < 0.4) {
        expect(await client.get(key)).toBe(model.get(key) ?? null);
      } else if (random() < 0.5) {
        const before = model.get(key) ?? "";
        expect(await client.append(key, "x")).toBe(before.length + 1);
        model.set(key, `${before}x`);
      } else {
        expect(await client.getset(key, String(step))).toBe(model.get(key) ?? null);
        model.set(key, String(step));
      }
    }
  });

  it("a read goes through the log when all replicas return different values", async () => {
    cluster = await FakeCluster.start(3);
    const client = connect(cluster.urls, OPTIONS);
    await client.set("hot", "1");
    let answers = 0;
    for (const replica of cluster.replicas) {
      replica.forgeAnswer = ({ words, request }, answer) =>
        words?.[0] === "GET" && request?.session === undefined ? committed(`${answers++}`) : answer;
    }
    expect(await client.get("hot")).toBe("1");
    expect(answers).toBe(3);
  });

  it("a read throws all answers, and a write is indeterminate, when another replica is down", async () => {
    cluster = await FakeCluster.start(3);
    const [one, two, three] = cluster.replicas;
    const client = connect(cluster.urls, { ...OPTIONS, timeoutMs: 800, attemptMs: 200 });
    await client.set("a", "1");
    await three!.stop();
    one!.forgeAnswer = (info, answer) =>
      isOperation(info) ? { state: "pending" } : info.words?.[0] === "GET" ? committed("2") : answer;
    two!.forgeAnswer = (info, answer) => (isOperation(info) ? { state: "forgotten" } : answer);
    const read: unknown = await client.get("a").catch((error: unknown) => error);
    expect(read).toBeInstanceOf(DisagreementError);
    expect((read as DisagreementError).answers).toEqual(
      expect.arrayContaining([
        { url: one!.url, answer: '["committed","2"]' },
        { url: two!.url, answer: '["committed","1"]' },
      ]),
    );
    const write: unknown = await client.set("a", "3").catch((error: unknown) => error);
    expect(write).toBeInstanceOf(IndeterminateError);
    two!.forgeAnswer = undefined;
    one!.forgeAnswer = undefined;
    expect(await (write as IndeterminateError).resolve()).toMatchObject({ kind: "committed", value: true });
  });

  it("a write that the state machine rejects is rejected with its code", async () => {
    const { client, byzantine } = await startByzantine();
    await client.set("s", "text");
    await expect(client.lpush("s", "x")).rejects.toMatchObject({ name: "RejectedError", code: "WRONGTYPE" });
    await expect(client.command("NOSUCH", 1)).rejects.toMatchObject({ name: "RejectedError", code: "ERR" });
    byzantine.forgeAnswer = ({ request }, answer) => (request?.session === undefined ? answer : committed("OK"));
    await expect(client.command("NOSUCH", 1)).rejects.toMatchObject({ name: "RejectedError", code: "ERR" });
    expect(await client.incr("n")).toBe(1);
  });

  it("pipelines, transactions and updates return correct replies", async () => {
    const { client, byzantine } = await startByzantine();
    byzantine.forgeAnswer = ({ request }, answer) => (request === undefined ? answer : committed("false"));
    expect(await client.pipeline([cmd.incr("n"), cmd.get("n"), cmd.incr("n")])).toEqual([1, "1", 2]);
    const transaction = await client.transaction({ do: [cmd.incr("n"), cmd.set("m", "x")] });
    expect(transaction).toEqual({ held: true, replies: [3, true] });
    const updated = await client.update(["n"], async (view) => [cmd.set("n", 2 * Number(await view.get("n")))]);
    expect(updated).toEqual([true]);
    expect(await client.get("n")).toBe("6");
  });
});

describe("a watch with one Byzantine replica", () => {
  async function take(changes: AsyncIterable<Change>, count: number): Promise<string[]> {
    const taken: string[] = [];
    for await (const { revision, event, key } of changes) {
      taken.push(`${revision} ${event} ${String(key)}`);
      if (taken.length === count) break;
    }
    return taken;
  }

  const faults: Record<string, (message: { kind: string; next?: number; changes?: Change[] }) => unknown> = {
    "sends false keys": (message) =>
      message.changes === undefined
        ? message
        : { ...message, changes: message.changes.map((it) => ({ ...it, key: "forged" })) },
    "omits changes": (message) => (message.changes === undefined ? message : { kind: "progress", next: message.next }),
    "reports too high revisions": (message) => ({ kind: "progress", next: (message.next ?? 0) + 1_000_000 }),
    "reports the changes as compacted": () => ({ kind: "end", code: "compacted", message: "the first is 1000" }),
    "reports a gap": () => ({ kind: "end", code: "gap", message: "the last revision is 0" }),
    "makes no progress": () => ({ kind: "progress", next: 1 }),
    "sends invalid messages": () => "invalid",
  };

  it.each(Object.keys(faults))("delivers the correct changes when the replica %s", async (name) => {
    const { client, byzantine } = await startByzantine();
    byzantine.forgeAnswer = ({ path }, answer) =>
      path === "/v1/watch" ? faults[name]!(answer as { kind: string }) : answer;
    const all = client.watch({ all: true });
    const some = client.watch({ key: "b" });
    await Promise.all([all.started, some.started]);
    const changes = Promise.all([take(all, 4), take(some, 2)]);
    await client.set("a", 1);
    await client.set("b", 1);
    await client.del("a");
    await client.set("b", 2);
    expect(await changes).toEqual([
      ["1 set a", "2 set b", "3 del a", "4 set b"],
      ["2 set b", "4 set b"],
    ]);
  });

  it("throws `compacted` when f + 1 replicas report it, even if another does not respond", async () => {
    cluster = await FakeCluster.start(3, { logEntriesMax: 5 });
    const client = connect(cluster.urls, OPTIONS);
    for (let at = 0; at < 10; at++) await client.set("a", at);
    await expect(take(client.watch({ all: true, from: 1 }), 1)).rejects.toMatchObject({ code: "compacted" });
    cluster.replicas[0]!.hangs = true;
    await expect(take(client.watch({ all: true, from: 1 }), 1)).rejects.toMatchObject({ code: "compacted" });
  });

  it.each([
    { tooHigh: 4, invalid: 1 },
    { tooHigh: 0, invalid: 2 },
    { tooHigh: 1, invalid: 0 },
    { tooHigh: 3, invalid: 4 },
  ])("skips no change when replicas $tooHigh and $invalid of five send false revisions", async (places) => {
    cluster = await FakeCluster.start(5);
    const forgeWatch = (place: number, forge: (message: { next?: number }) => unknown): string => {
      const replica = cluster.replicas[place]!;
      replica.forgeAnswer = ({ path }, answer) => (path === "/v1/watch" ? forge(answer as object) : answer);
      return replica.url;
    };
    const byzantine = [
      forgeWatch(places.tooHigh, ({ next = 0 }) => ({ kind: "progress", next: next + 1_000_000 })),
      forgeWatch(places.invalid, () => ({ kind: "progress", next: "soon" })),
    ];
    // The streams of the correct replicas are late.
    const delayedFetch: typeof fetch = async (input, init) => {
      const response = await fetch(input, init);
      const url = String(input);
      if (!url.includes("/v1/watch") || byzantine.some((other) => url.startsWith(other))) return response;
      const transform = async (
        chunk: Uint8Array,
        body: TransformStreamDefaultController<Uint8Array>,
      ): Promise<void> => {
        await pause(100);
        body.enqueue(chunk);
      };
      return new Response(response.body!.pipeThrough(new TransformStream({ transform })), response);
    };
    const client = connectInOrder({ byzantine: 2, fetch: delayedFetch });
    const watch = client.watch({ all: true });
    await watch.started;
    let highest = 0;
    const observing = setInterval(() => (highest = Math.max(highest, watch.resumeFrom)), 1);
    onTestFinished(() => clearInterval(observing));
    const changes = take(watch, 3);
    for (let at = 1; at <= 3; at++) await client.set("a", at);
    expect(await changes).toEqual(["1 set a", "2 set a", "3 set a"]);
    // A watch that resumes from there misses no change.
    expect(highest).toBeLessThanOrEqual(4);
  });
});

describe("the number of Byzantine replicas", () => {
  const forgeReads = (replica: FakeReplica): void => {
    replica.forgeAnswer = (_, answer) => ("outcome" in (answer as object) ? committed("false") : answer);
  };

  it("needs 2f + 1 URLs, and is read from the replicas by default", async () => {
    cluster = await FakeCluster.start(4);
    expect(() => connect(cluster.urls.slice(0, 2), { byzantine: 1 })).toThrow(/2f \+ 1 = 3 .* got 2/);
    for (const replica of cluster.replicas) replica.byzantine = 1;
    await expect(connect(cluster.urls.slice(0, 1)).get("a")).rejects.toThrow(/2f \+ 1 = 3 .* got 1/);
    const client = connect(cluster.urls, { ...OPTIONS, byzantine: "auto" });
    forgeReads(cluster.replicas[0]!);
    expect(await client.get("a")).toBeNull();
    expect(await connect(cluster.urls.slice(0, 1), { byzantine: 0 }).get("a")).toBe("false");
  });

  it("is not the number that a single replica reports", async () => {
    cluster = await FakeCluster.start(4);
    for (const replica of cluster.replicas) replica.byzantine = 1;
    forgeReads(cluster.replicas[0]!);
    for (const byzantine of [0, 2, 1000]) {
      cluster.replicas[0]!.byzantine = byzantine;
      expect(await connect(cluster.urls, { ...OPTIONS, byzantine: "auto" }).get("a")).toBeNull();
    }
    // Only two replicas answer, and they contradict each other.
    await cluster.replicas[2]!.stop();
    await cluster.replicas[3]!.stop();
    cluster.replicas[0]!.byzantine = 0;
    const client = connect(cluster.urls, { ...OPTIONS, timeoutMs: 500, byzantine: "auto" });
    await expect(client.get("a")).rejects.toThrow(/report different numbers/);
  });
});

describe("signed commands", () => {
  it("have the encoding of the core", async () => {
    const text = fc.string({ unit: "grapheme", maxLength: 12 });
    const word = fc.oneof(text, fc.uint8Array({ maxLength: 300 }), fc.integer());
    await fc.assert(
      fc.property(
        fc.array(word, { minLength: 1, maxLength: 200 }),
        fc.record({
          notAfter: fc.maxSafeNat(),
          session: text,
          seq: fc.maxSafeNat(),
          ack: fc.maxSafeNat(),
          user: text,
        }),
        (words, { notAfter, session, seq, ack, user }) => {
          const encoded = encodeCommand({
            words: words.map((it) => (it instanceof Uint8Array ? it : new TextEncoder().encode(String(it)))),
            notAfter,
            session: { id: session, sequence: seq, acknowledgedUpTo: ack },
            user,
            clientSignature: undefined,
          });
          expect(Buffer.compare(signedBytes({ words, notAfter, session, seq, ack, user }), encoded)).toBe(0);
        },
      ),
    );
  });

  it("need the name of the user when the client has a token", async () => {
    cluster = await FakeCluster.start(3);
    expect(() => connect(cluster.urls, { byzantine: 1, token: "secret" })).toThrow(/pass `user`/);
    const requests: CommandRequest[] = [];
    for (const replica of cluster.replicas) {
      replica.forgeCommand = (request) => {
        requests.push(request);
        return request;
      };
    }
    await connect(cluster.urls, OPTIONS).set("a", 1);
    const [write] = requests.filter(({ session }) => session !== undefined);
    expect(write).toMatchObject({ seq: 1, ack: 0, signature: expect.any(String), notAfter: expect.any(Number) });
  });
});

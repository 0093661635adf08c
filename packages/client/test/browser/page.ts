// The script of the test page. It runs one scenario in the browser, and reports what happened. The test checks the report.
import { type Change, check, cmd, connect, IndeterminateError, LeaseError, QuorateError } from "../../src/index.ts";
import type { PageOptions } from "./site.ts";

const { scenario, urls } = (await (await fetch("/options")).json()) as PageOptions;

/** Calls a function in the Node.js process of the test from the browser page, for example to kill a replica. */
async function callTest(service: string, url = ""): Promise<unknown> {
  const response = await fetch("/call", { method: "POST", body: JSON.stringify({ service, url }) });
  if (!response.ok) throw new Error(`${service}: ${await response.text()}`);
  return await response.json();
}

const requests: { readonly origin: string; readonly path: string; readonly body: string }[] = [];
const recordingFetch: typeof fetch = (input, init) => {
  const { origin, pathname } = new URL(String(input));
  requests.push({ origin, path: pathname, body: String(init?.body ?? "") });
  return fetch(input, init);
};

async function errorOf(promise: Promise<unknown>): Promise<string> {
  return await promise.then(
    (value) => `no error: ${JSON.stringify(value)}`,
    (error: unknown) => (error instanceof QuorateError ? `${error.name} ${error.code}` : String(error)),
  );
}

async function runCommands() {
  const client = connect(urls);
  const set = await client.set("greeting", "grüß dich", { ttlMs: 60_000 });
  await client.bytes.set("picture", Uint8Array.of(0x00, 0xff, 0x80));
  await client.hset("user:1", { name: "Ada", age: 36 });
  await client.zadd("board", { ada: 10, bob: 7 });
  const replies = {
    set,
    get: await client.get("greeting"),
    ttlMs: await client.pttl("greeting"),
    bytes: Array.from((await client.bytes.get("picture")) ?? []),
    incr: await client.incr("visits"),
    hash: await client.hgetall("user:1"),
    board: await client.zrangeWithScores("board", 0, 2, { reverse: true }),
    pipeline: await client.pipeline([cmd.incr("visits"), cmd.get("visits")]),
    error: await errorOf(client.lpush("greeting", "x")),
    fault: (await client.status()).cluster.fault,
  };
  await client.close();
  return replies;
}

async function runTransactions() {
  const client = connect(urls);
  await client.set("stock", 1);
  const order = () =>
    client.transaction({
      if: [check.value("stock", ">", "0")],
      do: [cmd.decr("stock"), cmd.rpush("orders", "Ada")],
      else: [cmd.get("stock")],
    });
  const first = await order();
  const second = await order();
  const add = () => client.update(["sum"], async (view) => [cmd.set("sum", Number((await view.get("sum")) ?? 0) + 1)]);
  await Promise.all(Array.from({ length: 5 }, add));
  const result = { first, second, orders: await client.lrange("orders", 0, -1), sum: await client.get("sum") };
  await client.close();
  return result;
}

async function watchDuringCrash() {
  const resumed: { readonly url: string; readonly revision: number }[] = [];
  const client = connect(urls, {
    fetch: recordingFetch,
    log: (event) => event.kind === "watch-resumed" && resumed.push({ url: event.url, revision: event.revision }),
  });
  const watch = client.watch({ prefix: "watched:" });
  await watch.started;
  const write = async (from: number, to: number): Promise<void> => {
    for (let at = from; at < to; at++) await client.set(`watched:${at}`, at);
  };
  const changes: { readonly revision: number; readonly key: unknown }[] = [];
  let killed = "";
  await write(0, 5);
  for await (const { revision, key } of watch) {
    changes.push({ revision, key });
    if (changes.length === 5) {
      killed = requests.findLast(({ path }) => path === "/v1/watch")!.origin;
      await callTest("kill", killed);
      await write(5, 15);
    }
    if (changes.length === 15) break;
  }
  await client.close();
  return { changes, killed, resumed };
}

async function writeDuringCrash() {
  const client = connect(urls, { fetch: recordingFetch });
  const replies = [await client.incr("once"), await client.incr("once")];
  const before = requests.length;
  // The replica that gets the next write applies it, and is killed before the browser has the response.
  await callTest("kill-on-next-response");
  for (let at = 0; at < 5; at++) replies.push(await client.incr("once"));
  // The client also asks for the members.
  const sent = requests.slice(before).filter(({ path }) => path === "/v1/commands");
  const writes = sent.map(({ origin, body }) => {
    const { session, seq } = JSON.parse(body) as { readonly session: string; readonly seq: number };
    return { origin, id: `${session} ${seq}` };
  });
  const result = { replies, writes, value: await client.get("once"), killed: await callTest("killed") };
  await client.close();
  return result;
}

export type UnansweredWrite = Awaited<ReturnType<typeof writeDuring>>;
async function writeDuring(fault: string) {
  const key = `during ${fault}`;
  const client = connect(urls, { timeoutMs: 1_000, attemptMs: 500 });
  const patient = connect(urls);
  // Also opens the client's session.
  await client.incr(key);
  await callTest(fault);
  const outcome = await client.try(cmd.incr(key));
  await callTest("heal");
  const error = outcome.kind === "indeterminate" ? outcome.error : undefined;
  let resolved = await error?.resolve();
  while (resolved?.kind === "indeterminate") resolved = await resolved.error.resolve();
  const value = await patient.get(key);
  await Promise.all([client.close(), patient.close()]);
  return {
    kind: outcome.kind,
    isTyped: error instanceof IndeterminateError,
    resolved: resolved?.kind,
    reply: resolved?.kind === "committed" ? resolved.value : undefined,
    value,
  };
}

async function passLock() {
  const one = connect(urls);
  const two = connect(urls);
  const first = await one.lock("server", { leaseMs: 8_000, marginMs: 500, autoExtend: false });
  const waiting = two.lock("server");
  const isWritten = await first.fenced.set("room", "first");
  await new Promise((resolve) => first.signal.addEventListener("abort", resolve));
  const holders = (await one.lockHolder("server"))?.holders.map(({ token }) => token) ?? [];
  const reason: unknown = first.signal.reason;
  const second = await waiting;
  const lateWrite = await errorOf(one.fence("server", first.token, cmd.set("room", "late")));
  await second.fenced.set("room", "second");
  const room = await one.get("room");
  const isReleased = await second.release();
  await Promise.all([one.close(), two.close()]);
  const lost = reason instanceof LeaseError ? reason.code : String(reason);
  return { tokens: [first.token, second.token], isWritten, holders, lost, lateWrite, room, isReleased };
}

/**
 * The total number of watches that the page opens, spread over two replicas. Each watch occupies a connection, and a browser
 * opens at most six connections to an address. So ten watches leave one connection per replica free for commands.
 */
const WATCHES_AT_TWO = 10;

async function openManyWatches(two: readonly string[]) {
  // One attempt at one replica: a command that gets no connection fails.
  const client = connect(two, { timeoutMs: 20_000, attemptMs: 20_000, byzantine: 0 });
  const nexts: Promise<IteratorResult<Change>>[] = [];
  for (let at = 0; at < WATCHES_AT_TWO; at++) {
    const watch = client.watch({ key: `many:${at}` });
    await watch.started;
    nexts.push(watch.next());
    await client.set(`many:${at}`, at);
  }
  const results = await Promise.all(nexts);
  await client.close();
  return results.map(({ value }) => (value as Change).key);
}

export type AllowedOrigin = Awaited<ReturnType<typeof fromAllowedOrigin>>;
async function fromAllowedOrigin() {
  const watched = await watchDuringCrash();
  const restarted = callTest("start", watched.killed);
  const up = urls.filter((url) => url !== watched.killed);
  const withTwoReplicas = {
    commands: await runCommands(),
    transactions: await runTransactions(),
    lock: await passLock(),
    manyWatches: await openManyWatches(up),
    socket: await openSocket(up[0]!),
  };
  await restarted;
  return {
    ...withTwoReplicas,
    watched,
    exactlyOnce: await writeDuringCrash(),
    responseLost: await writeDuring("lose-responses"),
    connectionRefused: await writeDuring("refuse"),
  };
}

/**
 * The results that the test page reports when it is loaded from an origin that the replicas do not allow. They are the outcomes
 * of the page's attempts to reach a replica: a write through the client library, a read over a WebSocket, and four `fetch` calls.
 * These calls include requests that a browser sends without a CORS preflight.
 */
export type OtherOrigin = Awaited<ReturnType<typeof fromOtherOrigin>>;
async function fromOtherOrigin() {
  const [url] = urls as [string];
  const outcome = await connect(urls, { timeoutMs: 1_000 }).try(cmd.set("foreign", 1));
  const body = JSON.stringify({ words: ["SET", "foreign", "1"] });
  const simple = { method: "POST", mode: "no-cors", headers: { "content-type": "text/plain" }, body } as const;
  const attempts = {
    read: fetch(`${url}/v1/kv/secret`),
    write: fetch(`${url}/v1/commands`, { ...simple, mode: "cors", headers: { "content-type": "application/json" } }),
    simpleRead: fetch(`${url}/v1/kv/secret`, { mode: "no-cors" }),
    simpleWrite: fetch(`${url}/v1/commands`, simple),
  };
  const errors = await Promise.all(
    Object.entries(attempts).map(async ([name, attempt]) => [name, await attempt.then(() => "answered", String)]),
  );
  return {
    outcome: { kind: outcome.kind, message: outcome.kind === "committed" ? "" : outcome.error.message },
    errors: Object.fromEntries(errors) as Record<keyof typeof attempts, string>,
    socket: await openSocket(url),
  };
}

/** Sends a read over a WebSocket. Resolves with its outcome, or with `closed` if the socket closes first. */
function openSocket(url: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`${url.replace("http:", "ws:")}/v1/ws`);
    socket.onopen = () => socket.send(JSON.stringify({ id: 1, kind: "command", words: ["EXISTS", "secret"] }));
    socket.onmessage = ({ data }) => resolve((JSON.parse(String(data)) as { readonly outcome: string }).outcome);
    socket.onclose = () => resolve("closed");
  });
}

/** The results that the test page reports after it has used the client against a cluster whose first replica is Byzantine. */
export type WithByzantine = Awaited<ReturnType<typeof withByzantine>>;
async function withByzantine() {
  const [byzantine, second, third] = urls as [string, string, string];
  const client = connect(urls, { byzantine: 1, fetch: recordingFetch });
  const watch = client.watch({ prefix: "fact" });
  await watch.started;
  await client.set("fact", "truth");
  const { value: change } = await watch.next();
  await watch.return();
  const lease = await client.lock("server");
  const counted = await lease.fenced.incr("counted");
  await lease.release();
  await client.close();
  const isSigned = requests.some(({ body }) => body.includes('"signature"'));
  const trustingRead = await connect(byzantine, { byzantine: 0 }).get("fact");
  const options = { byzantine: 1, fetch: recordingFetch, timeoutMs: 2_000 };
  // The order of replicas is random. Repeat until the Byzantine replica was asked.
  const reads: unknown[] = [];
  let isAsked = false;
  while (!isAsked && reads.length < 60) {
    const before = requests.length;
    reads.push(await connect([byzantine, second, third], options).get("fact"));
    isAsked = requests.slice(before).some(({ origin }) => origin === byzantine);
  }
  await callTest("refuse", second);
  const withoutSecond = await errorOf(connect([byzantine, second, third], options).get("fact"));
  return { trustingRead, reads, isAsked, withoutSecond, token: lease.token, counted, event: change?.event, isSigned };
}

const scenarios: Readonly<Record<string, () => Promise<unknown>>> = {
  "allowed origin": fromAllowedOrigin,
  "other origin": fromOtherOrigin,
  byzantine: withByzantine,
};
const result = await scenarios[scenario]!();
await fetch("/report", { method: "POST", body: JSON.stringify({ result }) });

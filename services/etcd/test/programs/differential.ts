// Sends the same random requests to Quorate and to etcd, and compares the responses and the events. Left out are the ids of
// clusters and members, terms, remaining times, and the order of lists that etcd does not define.
//
// The rounds take turns between the members, and between gRPC and the JSON gateway. Some rounds follow a restart, and some end with
// a burst. The last ones use a large store. Watches and `RangeStream` always use gRPC.
import { isDeepStrictEqual } from "node:util";
import { SEED } from "@quorate/test-kit";
import * as fc from "fast-check";
import { EVERYTHING, type Json, postToGateway, TestClient } from "../client.ts";
import { type Members, startEtcd, startQuorate } from "./clusters.ts";
import type { Suite } from "./suite.ts";

/**
 * The number of random requests in one round of the comparison of Quorate with etcd. The watch events of both systems are
 * compared after each round.
 */
const ROUND = 100;
/**
 * The comparison with etcd sends its requests in rounds. These are the number of rounds between two bursts of writes, and between
 * two restarts. The rounds cycle through the nine combinations of three members and three ways to send a request. Both numbers
 * are coprime to nine, so bursts and restarts occur with every combination.
 */
const BURST_PERIOD = 11;
const RESTART_PERIOD = 46;
const BURST_WRITES = 40;
const BURST_BYTES = 256 * 1024;
const TRANSPORTS = ["grpc", "strings", "numbers"] as const;
const LARGE_KEYS = 30_000;
const LARGE_SPAN = 4000;
const REQUESTS_PER_LARGE_ROUND = 5000;

/**
 * The keys that the random requests use. There are at most twelve, because with more keys etcd's sort is not stable, and the
 * order of equal items in its responses could not be compared with Quorate's.
 */
const KEYS = ["\0", "a", "a\0", "aa", "ab", "b", "b/1", "b/2", "c", "\xff", "\xff\xff"];
const rarely = <T>(rare: T, usual: fc.Arbitrary<T>): fc.Arbitrary<T> =>
  fc.oneof({ weight: 1, arbitrary: fc.constant(rare) }, { weight: 60, arbitrary: usual });
const sometimes = <T>(value: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.oneof({ weight: 3, arbitrary: fc.constant(undefined) }, { weight: 1, arbitrary: value });

const key = rarely("", fc.constantFrom(...KEYS));
const keys = { key, range_end: fc.option(fc.constantFrom(...KEYS, "b0", "\0", "z"), { freq: 2, nil: undefined }) };
const value = fc.constantFrom("", "1", "2", "10", "\xff\0");
const lease = fc.constantFrom("1", "2", "-3", "9223372036854775807");
const flag = sometimes(fc.constant(true));
/**
 * Generates the field `revision` for a random request. A number is sent as it is. A bigint is relative, and is later replaced by
 * the revision that lies this far behind the current one.
 */
const revision = rarely<bigint | number>(-2, fc.bigInt({ min: -1n, max: 14n }));

const range = fc.record({
  ...{ ...keys, limit: sometimes(fc.integer({ min: -1, max: 4 })), revision: sometimes(revision) },
  ...{
    sort_order: sometimes(rarely(3, fc.nat(2))),
    sort_target: sometimes(fc.nat(4)),
    keys_only: flag,
    count_only: sometimes(flag),
  },
  ...{ min_mod_revision: sometimes(sometimes(revision)), max_mod_revision: sometimes(sometimes(revision)) },
  ...{ min_create_revision: sometimes(sometimes(revision)), max_create_revision: sometimes(sometimes(revision)) },
});
const put = fc.record({
  key,
  value,
  lease: sometimes(lease),
  prev_kv: flag,
  ignore_value: sometimes(flag),
  ignore_lease: sometimes(flag),
});
const deletion = fc.record({ key, range_end: sometimes(keys.range_end), prev_kv: flag });
const operands: readonly (readonly [string, string, fc.Arbitrary<unknown>])[] = [
  ["VERSION", "version", fc.nat(3)],
  ["CREATE", "create_revision", fc.oneof(revision, fc.constant(0))],
  ["MOD", "mod_revision", revision],
  ["VALUE", "value", value],
  ["LEASE", "lease", fc.oneof(lease, fc.constant("0"))],
];
const comparison = fc.oneof(
  ...operands.map(([target, field, operand]) =>
    fc.record({ ...keys, target: fc.constant(target), result: fc.nat(3), [field]: operand }),
  ),
);

function txn(depth: number): fc.Arbitrary<Json> {
  const kinds = Object.entries({
    request_range: range,
    request_put: put,
    request_delete_range: deletion,
    ...(depth > 0 && { request_txn: txn(depth - 1) }),
  });
  const operations = fc.array(
    fc.oneof(...kinds.map(([name, request]) => fc.record({ [name]: request as fc.Arbitrary<Json> }))),
    { maxLength: 3 },
  );
  return fc.record({ compare: fc.array(comparison, { maxLength: 2 }), success: operations, failure: operations });
}

const WEIGHTS: readonly (readonly [method: string, weight: number, request: fc.Arbitrary<Json>])[] = [
  ["Range", 25, range],
  ["Put", 30, put],
  ["DeleteRange", 5, deletion],
  ["Txn", 30, txn(2)],
  // With a target but no order, etcd sorts each part of the stream on its own and so loses keys. Quorate refuses that request.
  ["RangeStream", 3, range.filter(({ sort_order, sort_target }) => Boolean(sort_order) || !sort_target)],
  ["LeaseGrant", 3, fc.record({ ID: lease, TTL: rarely("9000000001", fc.constantFrom("100000", "9000000000")) })],
  ["LeaseRevoke", 1, fc.record({ ID: lease })],
  ["LeaseTimeToLive", 1, fc.record({ ID: lease, keys: fc.boolean() })],
  ["LeaseKeepAlive", 1, fc.record({ ID: lease })],
  ["LeaseLeases", 1, fc.constant({})],
];
const request = fc.oneof(
  ...WEIGHTS.map(([method, weight, each]) => ({ weight, arbitrary: each.map((json) => [method, json] as const) })),
);
const watch = fc.record({
  ...keys,
  start_revision: sometimes(revision),
  prev_kv: flag,
  filters: fc.array(fc.nat(1), { maxLength: 1 }),
});
const round = fc.record({
  watches: fc.array(watch, { minLength: 3, maxLength: 3 }),
  requests: fc.array(request, { minLength: ROUND - 1, maxLength: ROUND - 1 }),
  compaction: fc.record({ revision }),
});

const largeKey = (at: number): string => `large/${String(at).padStart(6, "0")}`;

/**
 * Returns the etcd transactions that write `count` numbered keys, starting at number `first`, for the comparisons on a large data
 * set. Each key has a different value, because etcd's sort by value is not stable, and so the order of equal values could not be
 * compared.
 */
function fill(first: number, count: number, more: Json = {}): (readonly [string, Json])[] {
  const puts = Array.from({ length: count }, (_, at) => ({
    request_put: { key: largeKey(first + at), value: String(((first + at) * 7919) % 100_003).padEnd(100), ...more },
  }));
  return Array.from({ length: Math.ceil(count / 128) }, (_, at) => [
    "Txn",
    { success: puts.slice(128 * at, 128 * (at + 1)) },
  ]);
}

/**
 * Generates one round of random etcd requests for the comparison on a large data set. The requests concern overlapping ranges of
 * keys. The ranges are so large that Quorate must split a read or a deletion into several parts.
 */
const largeRound = fc.noBias(fc.nat(LARGE_KEYS - LARGE_SPAN)).chain((first) => {
  const place = fc.noBias(fc.integer({ min: first, max: first + LARGE_SPAN }));
  const span = fc.tuple(place, place).map(([one, other]) => ({
    key: largeKey(Math.min(one, other)),
    range_end: largeKey(Math.max(one, other) + 1),
  }));
  const within = (keys: fc.Arbitrary<Json>, options: Record<string, fc.Arbitrary<unknown>>): fc.Arbitrary<Json> =>
    fc.tuple(keys, fc.record(options)).map(([one, other]) => ({ ...one, ...other }));
  const whole = fc.constant({ key: "large/", range_end: "large0" });
  const common = { revision: sometimes(revision), keys_only: flag, count_only: sometimes(flag) };
  const order = {
    sort_order: fc.nat(2),
    sort_target: fc.constantFrom("KEY", "VALUE"),
    min_mod_revision: sometimes(revision),
    max_create_revision: sometimes(revision),
  };
  const list = fc.oneof(
    within(span, { ...common, ...order, limit: fc.constantFrom(0, 1, 500) }),
    within(whole, { ...common, ...order, limit: fc.constantFrom(1, 500) }),
  );
  const removal = within(span, { prev_kv: flag });
  const of = (method: string, json: fc.Arbitrary<Json>) => json.map((each) => [[method, each] as const]);
  const step = fc.oneof(
    { weight: 6, arbitrary: of("Range", list) },
    of("RangeStream", within(span, common)),
    { weight: 2, arbitrary: of("DeleteRange", removal) },
    { weight: 2, arbitrary: place.map((at) => fill(at, 1)) },
    place.map((at) => fill(at, 500)),
    of(
      "Txn",
      fc.record({
        success: fc.tuple(fc.record({ request_delete_range: removal }), fc.record({ request_range: list })),
      }),
    ),
    of("LeaseTimeToLive", fc.constant({ ID: "7", keys: true })),
    of("LeaseRevoke", fc.constant({ ID: "7" })),
  );
  const start = [["LeaseGrant", { ID: "7", TTL: "100000" }], ...fill(first, LARGE_SPAN, { lease: "7" })];
  return fc.record({
    watches: fc.tuple(within(span, { prev_kv: flag, start_revision: sometimes(revision) })),
    requests: fc.array(step, { minLength: 25, maxLength: 25 }).map((steps) => [...start, ...steps.flat()]),
    compaction: fc.record({ revision }),
  });
});

/**
 * Sorts the events of each revision by key, so that they can be compared. If a client writes a key during a large deletion, the
 * events of that deletion do not arrive in key order.
 */
const inOrderOfKeys = ({ events, ...rest }: Json): Json => ({
  ...rest,
  revisions: events.map(({ kv }: Json) => kv.mod_revision),
  events: events.toSorted(
    ({ kv: one }: Json, { kv: other }: Json) =>
      one.mod_revision - other.mod_revision || Number(one.key > other.key) - Number(one.key < other.key),
  ),
});

const withRevision = (json: Json, present: number): Json =>
  JSON.parse(JSON.stringify(json, (_, each) => (typeof each === "bigint" ? present - Number(each) : each)));

function comparable(method: string, response: Json): Json {
  const { cluster_id, member_id, raft_term, ...header } = response.header ?? {};
  const sorted = { keys: response.keys?.toSorted(), leases: response.leases?.map(({ ID }: Json) => ID).sort() };
  const left = method === "LeaseTimeToLive" ? { TTL: Math.sign(response.TTL) } : {};
  return { ...response, header, ...sorted, ...left };
}

/**
 * A client of one of the two compared systems, Quorate or etcd. The comparison sends its requests in rounds. All requests of a
 * round go to the same member, because etcd answers some requests from that member's own state, which may lag behind that of the
 * others.
 */
class Side {
  readonly #members: Members;
  #client!: TestClient;
  #url = "";
  #transport: (typeof TRANSPORTS)[number] = "grpc";

  constructor(members: Members) {
    this.#members = members;
  }

  /**
   * Prepares the round of requests with this number: connects to the member whose turn it is, and selects gRPC or the JSON
   * gateway for the requests. Resolves with the current revision.
   */
  async begin(number: number): Promise<number> {
    const { urls } = this.#members;
    this.#url = urls[number % urls.length]!;
    this.#transport = TRANSPORTS[Math.floor(number / urls.length) % TRANSPORTS.length]!;
    this.#client?.raw.close();
    this.#client = await TestClient.connect(this.#url);
    return Number((await this.#client.call("Range", { key: "a" })).header.revision);
  }

  /**
   * Restarts members before the round of requests with this number. Successive restarts cycle through three kinds: killing the
   * member that this round will use, killing all members, and stopping that one member gracefully.
   */
  async restart(number: number): Promise<void> {
    const members = this.#members;
    const kind = Math.floor(number / RESTART_PERIOD) % 3;
    const victims = kind === 1 ? [...members.urls.keys()] : [number % members.urls.length];
    await Promise.all(victims.map((index) => (kind === 2 ? members.stop(index) : members.kill(index))));
    await Promise.all(victims.map((index) => members.start(index)));
  }

  /**
   * Sends many large writes concurrently, and returns their sorted responses. The writes are identical, so their order does not
   * matter.
   */
  async burst(): Promise<Json> {
    const write = { key: "burst", value: "x".repeat(BURST_BYTES) };
    const responses = await Promise.all(Array.from({ length: BURST_WRITES }, () => this.run("Put", write)));
    return responses.map((each) => JSON.stringify(each)).sort();
  }

  async run(method: string, json: Json): Promise<Json> {
    const transport = this.#transport;
    if (method !== "RangeStream") {
      const isGrpc = transport === "grpc";
      return comparable(
        method,
        await (isGrpc ? this.#client.attempt(method, json) : postToGateway(this.#url, method, json, transport)),
      );
    }
    const stream = this.#client.open(method, json, true);
    const kvs = [] as Json[];
    try {
      let last: Json;
      for (let part = await stream.next(); part !== undefined; part = await stream.next())
        kvs.push(...((last = part.range_response).kvs ?? []));
      return comparable(method, { ...last, kvs });
    } catch (error) {
      const { code, message } = error as Json;
      return { code, message };
    }
  }

  /**
   * Opens an etcd watch with the request `create`. Once the watch has begun, resolves with a function that reads its responses up
   * to the revision `last`.
   */
  async watch(create: Json): Promise<(last: number) => Promise<Json>> {
    const stream = this.#client.open("Watch", { create_request: create });
    const result = { created: comparable("Watch", await stream.next()), events: [] as Json[], end: undefined as Json };
    return async (last) => {
      // etcd ignores a request for progress while the watch is behind.
      const asking = setInterval(() => stream.send({ progress_request: {} }), 5);
      for (let isDone = result.created.canceled === true || create.start_revision > last; !isDone;) {
        const { events = [], ...response } = await stream.next();
        result.events.push(...events);
        if (response.canceled === true) result.end = comparable("Watch", response);
        isDone = response.canceled === true || (response.watch_id === "-1" && Number(response.header.revision) >= last);
      }
      clearInterval(asking);
      stream.cancel();
      return result;
    };
  }
}

/** Returns an excerpt of both responses around their first difference, because whole responses can have megabytes. */
function firstDifference(ours: Json, theirs: Json): string {
  const [one = "", other = ""] = [ours, theirs].map((each) => JSON.stringify(each));
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  const around = (text: string): string => text.slice(Math.max(0, at - 300), at + 300);
  return `  Quorate: ${around(one)}\n  etcd:    ${around(other)}`;
}

class Comparison {
  readonly counts = { requests: 0, errors: 0, events: 0, bursts: 0, restarts: 0 };
  readonly #sides: readonly Side[];
  #rounds = 0;
  #present = 0;

  constructor(sides: readonly Side[]) {
    this.#sides = sides;
  }

  /**
   * Runs one batch of random requests from `arbitrary` on both Quorate and etcd, and throws at the first difference in their
   * responses or watch events.
   */
  async round(arbitrary: fc.Arbitrary<Json>, comparableEvents = (result: Json): Json => result): Promise<void> {
    const number = this.#rounds++;
    const sides = this.#sides;
    const [{ compaction, requests, watches }] = await fc.sample(arbitrary, {
      numRuns: 1,
      seed: 1_000_000 * SEED + number,
    });
    if (number % RESTART_PERIOD === RESTART_PERIOD - 1) await this.#restart(number);
    this.#present = await this.#compare("the revision", (side) => side.begin(number));
    const creations: Json[] = withRevision([...watches, EVERYTHING], this.#present);
    const ends = await Promise.all(creations.map((create) => Promise.all(sides.map((side) => side.watch(create)))));
    for (const [method, json] of requests) await this.send(method, json);
    if (number % BURST_PERIOD === BURST_PERIOD - 1) {
      await this.#compare("a burst", (side) => side.burst());
      await this.send("DeleteRange", { key: "burst" });
      this.counts.bursts++;
    }
    const results = await Promise.all(
      ends.map((end, at) =>
        this.#compare(creations[at], (_, side) => end[side]!(this.#present).then(comparableEvents)),
      ),
    );
    for (const { events } of results) this.counts.events += events.length;
    await this.send("Compact", compaction);
  }

  async #restart(number: number): Promise<void> {
    await Promise.all(this.#sides.map((side) => side.restart(number)));
    this.counts.restarts++;
  }

  async send(method: string, json: Json): Promise<void> {
    const sent = withRevision(json, this.#present);
    const { code, header } = await this.#compare([method, sent], (side) => side.run(method, sent));
    this.#present = Math.max(this.#present, Number(header?.revision ?? 0));
    this.counts.requests++;
    if (code !== undefined) this.counts.errors++;
  }

  async #compare(what: Json, ask: (side: Side, at: number) => Promise<Json>): Promise<Json> {
    const [ours, theirs] = JSON.parse(JSON.stringify(await Promise.all(this.#sides.map(ask))));
    if (isDeepStrictEqual(ours, theirs)) return theirs;
    const request = JSON.stringify(what).slice(0, 600);
    throw new Error(`round ${this.#rounds - 1} differs: ${request}\n${firstDifference(ours, theirs)}`);
  }
}

export async function differentialSuite(suite: Suite, requests: number): Promise<void> {
  const comparison = new Comparison((await Promise.all([startQuorate(), startEtcd()])).map((each) => new Side(each)));
  const { counts } = comparison;
  const report = (store: string): void => {
    const { bursts, errors, events, restarts } = counts;
    const found = `${counts.requests} requests, of which ${errors} fail, and ${events} events are the same as in etcd`;
    suite.count(`${store}, ${bursts} bursts and ${restarts} restarts: ${found}`, true);
    Object.assign(counts, { requests: 0, errors: 0, events: 0, bursts: 0, restarts: 0 });
  };
  while (counts.requests < requests) await comparison.round(round);
  report("a few keys");
  for (const [method, json] of fill(0, LARGE_KEYS)) await comparison.send(method, json);
  for (let done = 0; done < requests; done += REQUESTS_PER_LARGE_ROUND)
    await comparison.round(largeRound, inOrderOfKeys);
  report(`${LARGE_KEYS} keys`);
}

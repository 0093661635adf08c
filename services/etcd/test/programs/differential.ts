// Sends the same random requests to Quorate and to etcd, and compares the responses and the events. Left out are the ids of
// clusters and members, terms, remaining times, and the order of lists that etcd does not define.
import { isDeepStrictEqual } from "node:util";
import { SEED } from "@quorate/test-kit";
import fc from "fast-check";
import { EVERYTHING, type Json, TestClient } from "../client.ts";
import { type Members, startEtcd, startQuorate } from "./clusters.ts";
import type { Suite } from "./suite.ts";

/** Requests between two comparisons of the events. */
const ROUND = 100;

/** With more than twelve keys, etcd's sort does not keep the order of equal ones. */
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
/** A bigint stands for the revision that lies so far behind the present one. */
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

const withRevision = (json: Json, present: number): Json =>
  JSON.parse(JSON.stringify(json, (_, each) => (typeof each === "bigint" ? present - Number(each) : each)));

function comparable(method: string, response: Json): Json {
  const { cluster_id, member_id, raft_term, ...header } = response.header ?? {};
  const sorted = { keys: response.keys?.toSorted(), leases: response.leases?.map(({ ID }: Json) => ID).sort() };
  const left = method === "LeaseTimeToLive" ? { TTL: Math.sign(response.TTL) } : {};
  return { ...response, header, ...sorted, ...left };
}

/** One system. Each round uses one member, because etcd answers some requests from a member's own state. */
class Side {
  #client!: TestClient;
  #clients: readonly TestClient[] = [];

  async connect({ urls }: Members): Promise<void> {
    this.#clients = await Promise.all(urls.map((url) => TestClient.connect(url)));
  }

  /** Resolves with the revision. */
  async begin(number: number): Promise<number> {
    this.#client = this.#clients[number % this.#clients.length]!;
    return Number((await this.#client.call("Range", { key: "a" })).header.revision);
  }

  async run(method: string, json: Json): Promise<Json> {
    if (method !== "RangeStream") return comparable(method, await this.#client.attempt(method, json));
    const [stream, kvs] = [this.#client.open(method, json, true), [] as Json[]];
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

  /** Resolves when the watch has begun, with a function that reads its responses up to a revision. */
  async watch(create: Json): Promise<(last: number) => Promise<Json>> {
    const stream = this.#client.open("Watch", { create_request: create });
    const result = { created: comparable("Watch", await stream.next()), events: [] as Json[], end: undefined as Json };
    return async (last) => {
      // etcd ignores a request for progress while the watch is behind.
      const asking = setInterval(() => stream.send({ progress_request: {} }), 5);
      for (let isDone = result.created.canceled === true || create.start_revision > last; !isDone; ) {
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

export async function differentialSuite(suite: Suite, requests: number): Promise<void> {
  const sides = [new Side(), new Side()] as const;
  await Promise.all([startQuorate, startEtcd].map(async (start, at) => sides[at]!.connect(await start())));
  const counts = { requests: 0, errors: 0, events: 0 };
  const differences: string[] = [];
  const compare = async (what: Json, ask: (side: Side, at: number) => Promise<Json>): Promise<Json> => {
    const [ours, theirs] = JSON.parse(JSON.stringify(await Promise.all(sides.map(ask))));
    if (!isDeepStrictEqual(ours, theirs))
      differences.push(
        `${JSON.stringify(what)}\n  Quorate: ${JSON.stringify(ours)}\n  etcd:    ${JSON.stringify(theirs)}`,
      );
    return theirs;
  };
  for (let number = 0; counts.requests < requests && differences.length === 0; number++) {
    const [{ compaction, requests: all, watches }] = fc.sample(round, {
      numRuns: 1,
      seed: 1_000_000 * SEED + number,
    }) as [Json];
    let present: number = await compare("the revision", (side) => side.begin(number));
    const creations = withRevision([...watches, EVERYTHING], present);
    const ends = await Promise.all(
      creations.map((create: Json) => Promise.all(sides.map((side) => side.watch(create)))),
    );
    const send = async (method: string, json: Json): Promise<void> => {
      const sent = withRevision(json, present);
      const { code, header } = await compare([method, sent], (side) => side.run(method, sent));
      present = Math.max(present, Number(header?.revision ?? 0));
      counts.requests++;
      if (code !== undefined) counts.errors++;
    };
    for (const [method, json] of all) if (differences.length === 0) await send(method, json);
    if (differences.length > 0) break;
    const results = await Promise.all(ends.map((end, at) => compare(creations[at], (_, side) => end[side](present))));
    for (const { events } of results) counts.events += events.length;
    await send("Compact", compaction);
  }
  const claim = `${counts.requests} requests, of which ${counts.errors} fail, and ${counts.events} events are the same as in etcd`;
  suite.count(claim, differences.length === 0, differences[0]);
}

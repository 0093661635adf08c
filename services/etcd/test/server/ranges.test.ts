// Long and sorted ranges, which the server reads in slices.
import { once } from "node:events";
import { connect } from "node:http2";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { atEnd, scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { itemsIn } from "../../src/replies.ts";
import { frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { EVERYTHING, type Json } from "../client.ts";
import { putsOf, txnOf } from "../model.ts";
import { openServer } from "./open-server.ts";

const LIMIT_BYTES = 4_000_000;
const nameOf = (at: number): string => `k${String(at).padStart(5, "0")}`;

/** Starts a server with 60 keys whose values total 6 MB. */
async function withLongList() {
  const opened = await openServer({ clientMemoryBytes: LIMIT_BYTES });
  for (let at = 0; at < 60; at++) await opened.run(["ETCD.PUT", nameOf(at), String(at % 10).repeat(100_000)]);
  return opened;
}

const summaryOf = ({ count, kvs, more }: Json) => [
  count,
  more,
  kvs.map(({ key, value }: Json) => key + value.length + value[0]),
];
const expected = (count: number) => Array.from({ length: count }, (_, at) => `${nameOf(at)}100000${at % 10}`);

it("a list that is larger than the memory for all clients arrives whole, through gRPC and the gateway", async () => {
  const { client, metric, url } = await withLongList();
  expect(summaryOf(await client.call("Range", EVERYTHING))).toEqual(["60", undefined, expected(60)]);
  const response = await fetch(`${url}/v3/kv/range`, {
    method: "POST",
    body: '{"key":"AA==","range_end":"AA==","limit":50}',
  });
  const json: Json = await response.json();
  const kvs = json.kvs.map(({ key, value }: Json) => ({ key: atob(key), value: atob(value) }));
  expect(summaryOf({ ...json, kvs })).toEqual(["60", true, expected(50)]);
  await expect.poll(() => metric("client_memory_bytes")).toBe(0);
});

it.each([
  ["has the keys of its revision", false],
  ["ends with an error if a compaction passes its revision", true],
])("a long list waits for its client, and then %s", async (_, compacts) => {
  const { client, metric, url } = await withLongList();
  const session = connect(url);
  const { path, request, response } = METHODS.get("Range")!;
  atEnd(() => session.destroy());
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
  const bytes = request.encode({ key: Buffer.of(0), rangeEnd: Buffer.of(0) }).finish();
  const trailers = once(stream, "trailers");
  await once(stream.end(Buffer.concat([frameHead(bytes.length), bytes])), "response");
  const { header } = await client.call("DeleteRange", EVERYTHING);
  if (compacts) await client.call("Compact", { revision: header.revision });
  expect(await metric("client_memory_bytes")).toBeLessThan(LIMIT_BYTES / 2);
  const message = Buffer.concat(await stream.toArray());
  const isWhole = message.readUInt32BE(1) === message.length - 5;
  expect([(await trailers)[0]["grpc-status"], isWhole]).toEqual(compacts ? ["11", false] : ["0", true]);
  if (isWhole) expect((response.decode(message.subarray(5)) as Json).kvs).toHaveLength(60);
});

it("lists keep no slice in memory while they wait for their next turn", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const { client, replica, run } = await openServer();
  await Promise.all(putsOf("k", 2000).map(run));
  const slices: WeakRef<object>[] = [];
  const readStale = replica.readStale.bind(replica);
  replica.readStale = (words, user) => {
    const outcome = readStale(words, user);
    const keys = outcome.kind === "reply" ? itemsIn(outcome.reply)[3] : undefined;
    if (keys?.kind === "array") slices.push(new WeakRef(keys));
    return outcome;
  };
  const lists = Array.from({ length: 10 }, () => client.call("Range", { ...EVERYTHING, serializable: true }));
  while (slices.length < 2 * lists.length) await setImmediate();
  collect();
  const kept = slices.filter((slice) => slice.deref() !== undefined).length;
  await Promise.all(lists);
  expect(kept).toBeLessThan(lists.length / 2);
});

it("a sorted or filtered range in slices equals the same range in a transaction", async () => {
  const { client, run } = await openServer();
  await run("ETCD.GRANT 1000 ID 7");
  await Promise.all(putsOf("k", 900, "v", "LEASE", "7").map(run));
  for (let step = 3; step < 8; step++)
    await run(txnOf(Array.from({ length: 100 }, (_, at) => ["PUT", nameOf(step * at + 200), String((at * 7) % 13)])));
  await run("ETCD.DELETE k00100 END k00200");
  const bound = fc.oneof(fc.constant(0), fc.constant(0), fc.integer({ min: 1, max: 16 }));
  const options = fc.record({
    sort_target: fc.constantFrom("KEY", "VERSION", "CREATE", "MOD", "VALUE"),
    sort_order: fc.constantFrom("NONE", "ASCEND", "DESCEND"),
    limit: fc.constantFrom(0, 1, 3, 400, 799, 800, -1),
    revision: fc.constantFrom(0, 0, 12),
    keys_only: fc.boolean(),
    count_only: fc.constantFrom(false, false, false, true),
    min_mod_revision: bound,
    max_create_revision: bound,
  });
  await fc.assert(
    fc.property(options, async (chosen) => {
      const request = { ...EVERYTHING, ...chosen };
      const { responses } = await client.call("Txn", { success: [{ request_range: request }] });
      const own = await client.call("Range", request);
      const whole = responses[0].response_range;
      const textOf = ({ count, kvs, more }: Json): string => JSON.stringify([count, more, kvs]);
      expect(textOf(own)).toBe(textOf(whole));
    }),
    { numRuns: scaled({ small: 15, all: 150, long: 5000 }) },
  );
});

it("a range of one key equals the range in slices that ends behind that key", async () => {
  const { client, run } = await openServer();
  for (const line of ["PUT a 1", "PUT b 2", "PUT a 3", "DELETE b", "COMPACT 3"]) await run(`ETCD.${line}`);
  const requests = fc.record({
    key: fc.constantFrom("a", "a", "b", "c", "k".repeat(2000)),
    sort_target: fc.constantFrom("KEY", "MOD", "VALUE"),
    sort_order: fc.constantFrom("NONE", "DESCEND"),
    limit: fc.constantFrom(0, 1, -1, "9223372036854775807"),
    revision: fc.constantFrom(0, 0, -1, 2, 3, 6),
    keys_only: fc.boolean(),
    count_only: fc.boolean(),
    serializable: fc.boolean(),
    min_mod_revision: fc.constantFrom(0, 3, 5),
  });
  await fc.assert(
    fc.property(requests, async (request) => {
      const inSlices = await client.attempt("Range", { ...request, range_end: `${request.key}\0` });
      expect(await client.attempt("Range", request)).toEqual(inSlices);
    }),
    { numRuns: scaled({ small: 40, all: 400, long: 5000 }) },
  );
});

it("a sorted range needs no more steps at once than a slice", async () => {
  const { client, run } = await openServer({ config: { stepsPerQuery: 30_000 } });
  await Promise.all(putsOf("k", 4000).map(run));
  const request = { ...EVERYTHING, limit: 1, sort_order: "DESCEND" };
  expect(await client.attempt("Txn", { success: [{ request_range: request }] })).toMatchObject({
    message: expect.stringContaining("limit"),
  });
  expect(await client.call("Range", request)).toMatchObject({ count: "4000", more: true, kvs: [{ key: "k03999" }] });
  expect((await client.call("Range", { ...request, sort_target: "MOD" })).kvs).toMatchObject([{ key: "k03900" }]);
});

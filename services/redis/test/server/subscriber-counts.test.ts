import { tenantPrefix } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { expect, it } from "vitest";
import { SubscriberCounts } from "../../src/server/subscriber-counts.ts";

const [NOISY, QUIET] = [16, 17];
const replica = { peers: { request: async () => undefined }, epoch: { members: [1, 2, 3] } };
const open = (bytesMax: number) => new SubscriberCounts(replica as unknown as RunningReplica, bytesMax);

it("the subscriptions of one tenant at another replica leave room for those of another tenant", () => {
  const counts = open(300_000);
  counts.up(1);
  const names = [...Array.from({ length: 500 }, (_, at) => tenantPrefix(NOISY) + at), `${tenantPrefix(QUIET)}news`];
  counts.receive(1, { isFirst: false, counts: names.map((name) => ["channel", name, 1]) });
  expect(counts.receivers(names.at(-1)!, false)).toBe(1);
});

it("a tenant lists its channels although another tenant has more than it may compare", () => {
  const counts = open(Infinity);
  for (let at = 0; at <= 100_000; at++) counts.set("channel", tenantPrefix(NOISY) + at, 1);
  counts.set("channel", `${tenantPrefix(QUIET)}news`, 1);
  expect(counts.names("channel", QUIET)).toEqual(["news"]);
});

import { setTimeout as sleep } from "node:timers/promises";
import { waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { hubOf } from "./rosters.ts";

async function setUp(members: number, noticeMs: number) {
  const hub = hubOf(members, { noticeMs });
  const reported: string[][] = Array.from({ length: members }, () => []);
  const transports = Array.from({ length: members }, (_, member) => hub.transport(member));
  for (const [member, transport] of transports.entries()) {
    await transport.open({
      up: (peer) => reported[member]!.push(`up ${peer}`),
      down: (peer) => reported[member]!.push(`down ${peer}`),
      frame: (from, bytes) => reported[member]!.push(`${from} ${bytes[0]}`),
    });
  }
  await waitUntil(() => reported.every((events) => events.length === members - 1));
  for (const events of reported) events.length = 0;
  return { hub, transports, reported };
}

it("MemoryHub delivers all frames in order if a cut is healed before both ends notice it", async () => {
  const { reported, hub, transports } = await setUp(2, 10_000);
  const [one, other] = transports;
  one!.send(1, "blocks", Uint8Array.of(1));
  hub.cut({ from: 0, to: 1 });
  one!.send(1, "bulk", Uint8Array.of(2));
  other!.send(0, "blocks", Uint8Array.of(9));
  await sleep(5);
  one!.send(1, "blocks", Uint8Array.of(3));
  await sleep(5);
  expect(reported).toEqual([["1 9"], []]);
  one!.send(1, "blocks", Uint8Array.of(4));
  hub.heal({ from: 0, to: 1 });
  one!.send(1, "blocks", Uint8Array.of(5));
  await sleep(5);
  expect(reported).toEqual([["1 9"], ["0 1", "0 2", "0 3", "0 4", "0 5"]]);
});

it("MemoryHub drops frames in flight when a link ends", async () => {
  const { reported, hub, transports } = await setUp(2, 1);
  hub.cut({ from: 0, to: 1 });
  transports[0]!.send(1, "blocks", Uint8Array.of(1));
  await sleep(30);
  hub.heal({ from: 0, to: 1 });
  await sleep(30);
  transports[0]!.send(1, "blocks", Uint8Array.of(2));
  await sleep(5);
  expect(reported).toEqual([
    ["down 1", "up 1"],
    ["down 0", "up 0", "0 2"],
  ]);
});

it("MemoryHub.isolate cuts only the links of that member", async () => {
  const { reported, hub } = await setUp(4, 1);
  hub.isolate(2);
  await waitUntil(() => reported.flat().length >= 6);
  expect(reported.map((events) => events.toSorted())).toEqual([
    ["down 2"],
    ["down 2"],
    ["down 0", "down 1", "down 3"],
    ["down 2"],
  ]);
  hub.rejoin(2);
  await waitUntil(() => reported.flat().length >= 12);
  expect(reported[2]!.slice(3).toSorted()).toEqual(["up 0", "up 1", "up 3"]);
  expect(reported[0]).toEqual(["down 2", "up 2"]);
});

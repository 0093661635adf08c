import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { BreakableTransport, NO_LINK_FAULTS } from "../../src/transport/breakable-transport.ts";
import type { TransportEvents } from "../../src/transport/transport.ts";
import { hubOf, rosterOf } from "./rosters.ts";

function recorder(): { readonly seen: string[]; readonly events: TransportEvents } {
  const seen: string[] = [];
  return {
    seen,
    events: {
      up: (peer) => void seen.push(`up ${peer}`),
      down: (peer) => void seen.push(`down ${peer}`),
      frame: (from, bytes) => void seen.push(`frame ${bytes[0]} from ${from}`),
    },
  };
}

it("both ends notice a cut, and frames arrive again after it, in order when they are slow", async () => {
  const hub = hubOf(2, { noticeMs: 1 });
  const near = recorder();
  const far = recorder();
  const breakable = new BreakableTransport(() => hub.transport(0), NO_LINK_FAULTS);
  breakable.setPeers(rosterOf(hub.keys, 0));
  const other = hub.transport(1);
  onTestFinished(async () => {
    await Promise.all([breakable.close(), other.close()]);
  });
  await Promise.all([breakable.open(near.events), other.open(far.events)]);
  await waitUntil(() => far.seen.length === 1 && near.seen.length === 1);
  await breakable.set({ ...NO_LINK_FAULTS, isCut: true });
  await waitUntil(() => far.seen.length === 2);
  other.send(0, "blocks", Uint8Array.of(1));
  breakable.send(1, "blocks", Uint8Array.of(1));
  await breakable.set({ ...NO_LINK_FAULTS, isSlow: true });
  await waitUntil(() => far.seen.length === 3);
  other.send(0, "blocks", Uint8Array.of(2));
  other.send(0, "blocks", Uint8Array.of(3));
  await waitUntil(() => near.seen.length === 5);
  expect(far.seen).toEqual(["up 0", "down 0", "up 0"]);
  expect(near.seen).toEqual(["up 1", "down 1", "up 1", "frame 2 from 1", "frame 3 from 1"]);
});

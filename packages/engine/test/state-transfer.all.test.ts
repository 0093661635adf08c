// Tests how much a Byzantine source of a state transfer can cost the member that copies the state.
import { createMachine, MemoryStore } from "@quorate/machine";
import { World } from "@quorate/sim";
import { expect, it } from "vitest";
import { committeeOf } from "./committee.ts";

/** Yields snapshot pieces forever, and calls `sent` for each piece. */
function* endlessPieces(sent: () => void): Generator<Uint8Array> {
  for (;;) {
    sent();
    yield Uint8Array.of(1, 1, 0);
  }
}

it("a source that sends pieces for ever does not prevent the recovery of a lost disk", () => {
  let created = 0;
  let pieces = 0;
  const world = new World({
    seed: 1,
    committee: committeeOf(4, 0, 1),
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    tuning: { chunkBytes: 16 },
    delays: { kind: "constant", ms: 50 },
    createMachine: () => {
      const machine = createMachine({ store: new MemoryStore() });
      const { snapshot } = machine;
      // Each replica creates one when it is made, and one when it starts.
      if (created++ % 4 === 2)
        machine.snapshot = () => ({ ...snapshot.call(machine), piecesFrom: () => endlessPieces(() => pieces++) });
      return machine;
    },
  });
  const [lost, present] = world.replicas;
  let written = 0;
  const write = () => {
    if (written++ < 100) present!.submit(new Uint8Array(8), write);
  };
  world.events.runUntil(200);
  write();
  world.events.runUntil(60_000, () => written > 100);
  lost!.crash();
  lost!.disk.replace();
  lost!.start();
  world.events.runUntil(1_000_000, () => lost!.runtime!.availability === "ready");
  expect(pieces).toBeGreaterThan(100);
  // The recovered member is the first to apply the commit with the id of its new log.
  world.events.runUntil(world.now + 1_000);
  expect(lost!.index).toBe(present!.index);
});

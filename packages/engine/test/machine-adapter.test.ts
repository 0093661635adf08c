import { createMachine, MemoryStore, type Reply } from "@quorate/machine";
import { expect, it } from "vitest";
import { MachineAdapter, type MachineHooks } from "../src/machine-adapter.ts";

const FULL = new Error("the disk is full");
const fail = (): never => {
  throw FULL;
};

const adapterWith = (hooks: Partial<MachineHooks<Reply>>): MachineAdapter<Reply> =>
  new MachineAdapter(createMachine({ store: new MemoryStore() }), { now: () => 0, ...hooks });

/** Restores the state machine behind `target` from a snapshot of a state with one commit. Returns whether the restore succeeded. */
function restore(target: MachineAdapter<Reply>): boolean {
  const source = adapterWith({});
  source.apply({ index: 1, time: 1, digest: "00", endsEpoch: false, blocks: [] });
  const restoring = target.restore();
  for (const piece of source.snapshot().pieces) restoring.write(piece);
  return restoring.finish(1, source.digest());
}

it("a restore without room fails at its end and keeps the state", () => {
  const causes: unknown[] = [];
  const target = adapterWith({ checkRoom: fail, restoreFailed: (_, cause) => causes.push(cause) });
  expect([restore(target), target.index, causes]).toEqual([false, 0, [FULL]]);
});

it("a restore throws when the new state cannot be made durable, because the old state is gone", () => {
  expect(() => restore(adapterWith({ restored: fail }))).toThrow(FULL);
});

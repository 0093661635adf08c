// Skips and retries work on one state machine, as the members and an administrator would.
import type { Driver } from "@quorate/test-kit/driver";
import type { World } from "./world.ts";

/** Runs `act`, and skips each unit for which `isFatal` is true, as the members would. Returns the number of skips. */
export function skipping({ machine }: Driver, isFatal: (kind: string) => boolean, act: () => unknown): number {
  const { applyInSteps, stats } = machine;
  machine.applyInSteps = (context, groups) => {
    const skips: { place: number; isRest: boolean }[] = [];
    machine.observer.begun = (place, kind) => void (isFatal(kind) && skips.push({ place, isRest: false }));
    return applyInSteps.call(machine, { ...context, skips }, groups);
  };
  act();
  machine.applyInSteps = applyInSteps;
  machine.observer.begun = undefined;
  return machine.stats.skips.count - stats.skips.count;
}

export const skipKind = (driver: Driver, kind: string, act: () => unknown): number =>
  skipping(driver, (each) => each === kind, act);

export function retryAll(world: World): void {
  const numbers = [...world.read("root", "WORK.LIST").matchAll(/"number"\s.*?\(integer\) (\d+)/gs)];
  world.must("root", `WORK.RETRY ${numbers.map(([, number]) => number).join(" ")}`);
}

// A canary is a rule that is broken on purpose, with a scenario that reveals it. An undetected canary shows a gap in the
// simulator. With the rule intact, the same scenario must hold.
import { type Outcome, runScenario } from "../src/run/run-scenario.ts";
import type { Scenario } from "../src/scenario/scenario.ts";

export interface Canary {
  readonly name: string;
  readonly about: string;
  readonly scenario: (seed: number) => Scenario;
  /** The fields of the scenario that are overridden to introduce this canary's defect. */
  readonly broken?: Partial<Scenario>;
  /**
   * A function that introduces this canary's defect by replacing methods of the engine. The replacements last until the search
   * for a seed that detects the canary ends.
   */
  readonly sabotage?: () => void;
  /**
   * The verdict with which a simulated run must end to count as detecting this canary. Default: "safety", which means that a
   * safety guarantee was violated.
   */
  readonly verdict?: Outcome["verdict"];
  /** A pattern that the report of a failed run must match, to prove that the intended checker has detected this canary. */
  readonly report: RegExp;
}

const replaced: (() => void)[] = [];

/**
 * Replaces a method or a getter of `owner`, to introduce the defect of a canary. The original is put back when `detect`, which
 * runs the simulations with that defect, returns.
 */
export function replace<Owner extends object, Name extends keyof Owner>(
  owner: Owner,
  name: Name,
  value: Owner[Name] & ThisType<Owner>,
): void {
  const original = Object.getOwnPropertyDescriptor(owner, name)!;
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
  replaced.push(() => Object.defineProperty(owner, name, original));
}

/** Replaces a getter of `owner` by one that computes its value, for as long as `replace` does. */
export function replaceGetter<Owner extends object, Name extends keyof Owner>(
  owner: Owner,
  name: Name,
  read: (instance: Owner) => Owner[Name],
): void {
  const original = Object.getOwnPropertyDescriptor(owner, name)!;
  Object.defineProperty(owner, name, {
    get(this: Owner) {
      return read(this);
    },
  });
  replaced.push(() => Object.defineProperty(owner, name, original));
}

/** Returns the first seed whose run detects the canary; undefined if none does. */
export function detect(
  { broken, report, sabotage, scenario, verdict: expected = "safety" }: Canary,
  seedsMax: number,
  first = 0,
): number | undefined {
  try {
    sabotage?.();
    for (let seed = first; seed < seedsMax; seed++) {
      const { reasons, verdict } = runScenario({ ...scenario(seed), ...broken }, { seed });
      if (verdict === expected && report.test(reasons.join("\n"))) return seed;
    }
    return undefined;
  } finally {
    for (const restore of replaced.splice(0).reverse()) restore();
  }
}

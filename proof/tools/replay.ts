// Replays runs of the engine in the model. The results of the simulator's own checkers play no part.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Sources } from "./bundle.ts";
import { BUILD } from "./coq.ts";

export interface Run {
  /** `graphs`, or the name of a scenario of the simulator. */
  readonly source: string;
  readonly seed: number;
}

export type Outcome =
  | { readonly kind: "allowed"; readonly counts: readonly (readonly [what: string, count: number])[] }
  /** The model does not allow an event. */
  | { readonly kind: "refused"; readonly reason: string }
  /** The engine or the driver has not reached the end of the run, or the trace lacks events. */
  | { readonly kind: "not replayed"; readonly reason: string };

const TIMEOUT_MS = 600_000;

/** Parses `SOURCE`, `SOURCE:SEED` or `SOURCE:FIRST..LAST`. Returns no runs for any other text. */
export function runsOf(text: string): readonly Run[] {
  const [, source, first = "1", last = first] = /^([\w-]+)(?::(\d+)(?:\.\.(\d+))?)?$/.exec(text) ?? [];
  if (source === undefined) return [];
  return Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => ({ source, seed: Number(first) + at }));
}

export function replay(sources: Pick<Sources, "record">, driver: string, { seed, source }: Run): Outcome {
  const { commits, failure, text } = sources.record(source, seed);
  const { error, status, stderr, stdout } = spawnSync(driver, { encoding: "utf8", input: text, timeout: TIMEOUT_MS });
  if (status !== 0) writeFileSync(join(BUILD, "failed.trace"), text);
  if (status === 1) return { kind: "refused", reason: stdout.trim() };
  if (status !== 0) return { kind: "not replayed", reason: `the driver has failed: ${stderr.trim() || error}` };
  if (failure !== undefined) return { kind: "not replayed", reason: `the engine has stopped: ${failure}` };
  const counts = [...stdout.matchAll(/^(\d+) (.*)$/gm)].map(([, count, what]) => [what!, Number(count)] as const);
  const { "blocks accepted": blocks = 0, commits: replayed = 0 } = Object.fromEntries(counts);
  if (blocks === 0 || replayed < commits)
    return { kind: "not replayed", reason: `the trace has ${blocks} blocks, and ${replayed} of ${commits} commits` };
  return { kind: "allowed", counts };
}

// Helpers for the scripts and checks of scenarios.
import { type AuthorIndex, encodeCommand, type Round } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";
import type { TimedFault } from "../../fault/fault.ts";
import { wordsOf } from "../../machine/words.ts";
import type { RunEvent } from "../../run/event-counts.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import type { Violation } from "../scenario.ts";

export function expectThat(condition: boolean, kind: Violation["kind"], text: string): readonly Violation[] {
  return condition ? [] : [{ kind, text }];
}

/**
 * Returns a violation if the scenario did not record the measurement `name` with `ScenarioRun.note`, or if the value is below
 * `least` or above `most`.
 */
export function expectNote(
  run: Pick<ScenarioRun, "notes">,
  name: string,
  {
    least = Number.NEGATIVE_INFINITY,
    most = Number.POSITIVE_INFINITY,
  }: { readonly least?: number; readonly most?: number },
): readonly Violation[] {
  const value = run.notes.get(name);
  if (value === undefined) return [{ kind: "no-progress", text: `${name}: missing` }];
  return expectThat(value >= least && value <= most, "no-progress", `${name}: ${value}, expected ${least} to ${most}`);
}

export function expectEvents(
  { recorder }: ScenarioRun,
  name: RunEvent,
  least: number,
  most: number = Number.POSITIVE_INFINITY,
): readonly Violation[] {
  return expectNote({ notes: new Map([[name, 0], ...recorder.traceEvents.counts]) }, name, { least, most });
}

/** Calls `then` as soon as the condition is true. Polls the condition once per millisecond. */
export function when(run: Pick<ScenarioRun, "after">, condition: () => boolean, then: () => void): void {
  if (condition()) then();
  else run.after(1, () => when(run, condition, then));
}

/** Returns the oldest round in which the member has not yet committed or skipped every slot. Returns 0 if the member is down. */
export function undecidedRoundOf({ world }: ScenarioRun, member: AuthorIndex): Round {
  return world.replicas[member]!.runtime?.status().undecidedRound ?? 0;
}

/** Submits a write to a member, and records the time until the reply as the measurement `name`, for the scenario's check. */
export function noteWrite(run: ScenarioRun, member: AuthorIndex, name: string): void {
  const since = run.now;
  run.submit(member, ["SET", name, 1], () => run.note(name, run.now - since));
}

/** Starts one client for each of these members, which writes without a pause. Returns a function that stops the clients. */
export function keepWriting(run: ScenarioRun, members: readonly AuthorIndex[]): () => void {
  let isWriting = true;
  const write = (member: AuthorIndex): void => {
    if (!isWriting || !run.open) return;
    const words = wordsOf(["SET", "load", run.clients.unique()]);
    const command = { words, notAfter: Number.MAX_SAFE_INTEGER, user: "" };
    const bytes = encodeCommand({ ...command, session: undefined, clientSignature: undefined });
    run.world.replicas[member]!.submit(bytes, ({ kind }) => run.after(kind === "reply" ? 0 : 20, () => write(member)));
  };
  for (const member of members) write(member);
  return () => {
    isWriting = false;
  };
}

/** Returns a fault that restarts the first replica to reach the trace event, at the moment of the event. */
export const rebootAt = (event: TraceEvent): TimedFault => ({
  at: 0,
  fault: { verb: "aim", event, times: 1, faults: [{ at: 0, fault: { verb: "reboot", member: 0 } }] },
});

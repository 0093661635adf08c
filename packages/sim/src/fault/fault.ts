// The faults of a scenario, as data.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";

export const CHANGES = ["add", "add", "replace", "replace", "remove", "stake", "rotate", "model"] as const;

/** `feed` adds an observer that up to two other ones feed. */
export const OBSERVER_CHANGES = ["observe", "feed", "feed", "unobserve"] as const;

export type Fault =
  /** Members of different groups cannot reach each other. Members in no group reach all others. */
  | { readonly verb: "partition"; readonly groups: readonly (readonly AuthorIndex[])[] }
  /** Ends all partitions. */
  | { readonly verb: "heal" }
  /** Delays all frames that these members send, until `release`. No member notices. */
  | { readonly verb: "hold"; readonly from: readonly AuthorIndex[] }
  | { readonly verb: "release"; readonly from: readonly AuthorIndex[] }
  /** Delays the frames of a member until it has passed so many rounds since its newest block, and `afterMs` more. */
  | { readonly verb: "outlast"; readonly member: AuthorIndex; readonly rounds: number; readonly afterMs: Millis }
  /** For a while, this share of all frames is lost. Each loss breaks a link. */
  | { readonly verb: "lose"; readonly share: number; readonly forMs: Millis }
  /** The process crashes. `power`: its links stay open until its peers notice. */
  | { readonly verb: "crash"; readonly member: AuthorIndex; readonly power: boolean }
  /**
   * The process crashes between two actions, and restarts later. `action`: number of the action from now: a write, a sync, a frame or a
   * commit.
   */
  | { readonly verb: "crash-at"; readonly member: AuthorIndex; readonly action: number; readonly restartMs: Millis }
  | { readonly verb: "restart"; readonly member: AuthorIndex }
  /** The process stops in order, so that its log keeps all records, and starts again. */
  | { readonly verb: "reboot"; readonly member: AuthorIndex }
  /** All processes lose power at the same moment. */
  | { readonly verb: "blackout"; readonly restartMs: Millis }
  | { readonly verb: "pause"; readonly member: AuthorIndex }
  | { readonly verb: "resume"; readonly member: AuthorIndex }
  /** The process crashes, and the end of its log is lost although it was synced. */
  | { readonly verb: "truncate"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** The process crashes, and its disk is replaced by an empty one. */
  | { readonly verb: "wipe"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** The process crashes, and its state is corrupt. It restarts with its log and an empty state. */
  | { readonly verb: "corrupt"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** The disk is full. The process stops at the next write, and restarts when there is space. */
  | { readonly verb: "fill"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** Changes the speed of the clocks. */
  | { readonly verb: "skew"; readonly member: AuthorIndex; readonly rate: number }
  /** Moves the wall clock. */
  | { readonly verb: "jump"; readonly member: AuthorIndex; readonly by: Millis }
  /** For a while, multiplies the delay of its frames, and adds a duration to each iteration of its process and to each sync. */
  | {
      readonly verb: "slow";
      readonly member: AuthorIndex;
      readonly factor: number;
      readonly iterationMs: Millis;
      readonly syncMs: Millis;
      readonly forMs: Millis;
    }
  /** The operator changes the members, or the fault model, if the new committee tolerates the lost disks. Another member stands in for one that has left. */
  | {
      readonly verb: "change";
      readonly change: (typeof CHANGES | typeof OBSERVER_CHANGES)[number] | "spare";
      readonly member: AuthorIndex;
    }
  /**
   * These faults follow each of the next `times` trace events of an honest replica. Their times count from that
   * moment, and their members from that replica: member 0 is the replica itself.
   */
  | {
      readonly verb: "aim";
      readonly event: TraceEvent;
      readonly times: number;
      readonly faults: readonly TimedFault[];
    };

export type FaultVerb = Fault["verb"];

export interface TimedFault {
  /** Virtual milliseconds after the start of the clients. */
  readonly at: Millis;
  readonly fault: Fault;
}

/** The same fault for the members that lie `by` places further in a committee of this size. */
export function shiftFault(fault: Fault, by: number, members: number): Fault {
  const shift = (member: AuthorIndex): AuthorIndex => (member + by) % members;
  if ("member" in fault) return { ...fault, member: shift(fault.member) };
  if ("from" in fault) return { ...fault, from: fault.from.map(shift) };
  return "groups" in fault ? { ...fault, groups: fault.groups.map((group) => group.map(shift)) } : fault;
}

/** A fault as one line of text. */
export function printFault(fault: Fault): string {
  const { verb, ...rest } = fault;
  const facts = Object.entries(rest).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return [verb, ...facts].join(" ");
}

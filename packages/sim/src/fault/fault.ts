// The faults of a scenario, as data.
import type { AuthorIndex, Millis, Round } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";

export const CHANGES = ["add", "add", "replace", "replace", "remove", "stake", "rotate", "model"] as const;

/**
 * The kinds of membership change with which a scenario adds or removes an observer. `observe` adds one that follows the members,
 * `feed` adds one that follows up to two other observers, and `unobserve` removes one.
 */
export const OBSERVER_CHANGES = ["observe", "feed", "feed", "unobserve"] as const;

export type Fault =
  /** Partitions the network. Members of different groups cannot reach each other. Members in no group reach all others. */
  | { readonly verb: "partition"; readonly groups: readonly (readonly AuthorIndex[])[] }
  /**
   * Cuts the link between two members for good, unless the cluster would then lack a quorum at one of its ends. If `isOneWay` is
   * true, only the frames from the first end to the second are lost at first.
   */
  | { readonly verb: "cut"; readonly ends: readonly [AuthorIndex, AuthorIndex]; readonly isOneWay: boolean }
  /** Ends all partitions. */
  | { readonly verb: "heal" }
  /**
   * A fault that holds back all frames that these members send, until a `release` fault. The links stay up, so no member sees a
   * failure.
   */
  | { readonly verb: "hold"; readonly from: readonly AuthorIndex[] }
  | { readonly verb: "release"; readonly from: readonly AuthorIndex[] }
  /**
   * A fault that holds back the frames that a member sends, so that the others continue without its blocks. The member still
   * receives their blocks, and so keeps deciding slots. Once its first undecided round is `rounds` rounds above its own newest
   * block, the fault waits for `afterMs`, and then releases the frames.
   */
  | { readonly verb: "outlast"; readonly member: AuthorIndex; readonly rounds: number; readonly afterMs: Millis }
  /** Drops the fraction `share` of all frames for `forMs`. Each lost frame breaks its link. */
  | { readonly verb: "lose"; readonly share: number; readonly forMs: Millis }
  /**
   * A fault that crashes a member's process. If `power` is true, the crash is a power loss: the links stay open until the peers
   * notice the failure.
   */
  | { readonly verb: "crash"; readonly member: AuthorIndex; readonly power: boolean }
  /**
   * A fault that crashes a member's process between two actions, and restarts it after `restartMs`. An action is a disk write, a
   * disk sync, the sending of a frame, or a commit. `action` is the number of the action at which the process crashes, counted
   * from now.
   */
  | { readonly verb: "crash-at"; readonly member: AuthorIndex; readonly action: number; readonly restartMs: Millis }
  | { readonly verb: "restart"; readonly member: AuthorIndex }
  /** A fault that shuts a member's process down gracefully, so that its block log keeps all records, and starts it again. */
  | { readonly verb: "reboot"; readonly member: AuthorIndex }
  /** A fault in which all honest replicas lose power at the same moment, and restart after `restartMs`. */
  | { readonly verb: "blackout"; readonly restartMs: Millis }
  | { readonly verb: "pause"; readonly member: AuthorIndex }
  | { readonly verb: "resume"; readonly member: AuthorIndex }
  /** A fault that crashes a member's process, and cuts off the end of its block log, although that part was synced. */
  | { readonly verb: "truncate"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** A fault that crashes a member's process, and replaces its disk by an empty one. */
  | { readonly verb: "wipe"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /**
   * A fault that crashes a member's process and destroys its stored state. The member restarts with its block log and an empty
   * state.
   */
  | { readonly verb: "corrupt"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /**
   * A fault that fills a member's disk. The process stops at its next write, and restarts after `restartMs`, when there is space
   * again.
   */
  | { readonly verb: "fill"; readonly member: AuthorIndex; readonly restartMs: Millis }
  /** Changes the speed of the member's clocks. */
  | { readonly verb: "skew"; readonly member: AuthorIndex; readonly rate: number }
  /** Makes the member's wall clock jump. */
  | { readonly verb: "jump"; readonly member: AuthorIndex; readonly by: Millis }
  /**
   * A fault that slows a member down for `forMs`. It multiplies the delay of the member's frames by `factor`, adds `iterationMs`
   * to each iteration of its event loop, `syncMs` to each disk sync, and `commitMs` to each commit.
   */
  | {
      readonly verb: "slow";
      readonly member: AuthorIndex;
      readonly factor: number;
      readonly iterationMs: Millis;
      readonly syncMs: Millis;
      readonly commitMs?: Millis;
      readonly forMs: Millis;
    }
  /**
   * A fault with which the simulated operator changes the members, or switches between crash mode and Byzantine mode. The change
   * is made only if the new committee would tolerate the members that have already lost data. If `member` has left the cluster,
   * the change applies to another member.
   */
  | {
      readonly verb: "change";
      readonly change: (typeof CHANGES | typeof OBSERVER_CHANGES)[number] | "spare";
      readonly member: AuthorIndex;
    }
  /** A fault with which the simulated operator sets the window of open rounds, if the committee allows that. */
  | { readonly verb: "window"; readonly rounds: Round }
  /**
   * A fault that triggers other `faults` each time an honest replica reaches the trace event `event`, for the next `times`
   * occurrences. The times of these faults are relative to the event. Their member numbers are relative to that replica: member 0
   * is the replica itself.
   */
  | {
      readonly verb: "aim";
      readonly event: TraceEvent;
      readonly times: number;
      readonly faults: readonly TimedFault[];
    };

export type FaultVerb = Fault["verb"];

export interface TimedFault {
  /** The time of the fault, in virtual milliseconds after the start of the clients. */
  readonly at: Millis;
  readonly fault: Fault;
}

/** Returns a copy of the fault in which each member number is increased by `by`, modulo the committee size `members`. */
export function shiftFault(fault: Fault, by: number, members: number): Fault {
  const shift = (member: AuthorIndex): AuthorIndex => (member + by) % members;
  if ("member" in fault) return { ...fault, member: shift(fault.member) };
  if ("from" in fault) return { ...fault, from: fault.from.map(shift) };
  if ("ends" in fault) return { ...fault, ends: [shift(fault.ends[0]), shift(fault.ends[1])] };
  return "groups" in fault ? { ...fault, groups: fault.groups.map((group) => group.map(shift)) } : fault;
}

/** Formats a fault as one line of text. */
export function printFault(fault: Fault): string {
  const { verb, ...rest } = fault;
  const facts = Object.entries(rest).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return [verb, ...facts].join(" ");
}

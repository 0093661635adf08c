// How the faults of a scenario end. Some members stay faulty, and the other members must make progress without them.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { RacePlan } from "../adversary/racer.ts";
import type { TimedFault } from "./fault.ts";

/**
 * The states in which a member can be left when the faults of a scenario end:
 * - `down`: the member crashes and never restarts.
 * - `empty`: it starts with an empty disk.
 * - `stateless`: it starts with its log, and without its state.
 * - `silent`: it is Byzantine from now on. Its links stay up, and none of its frames arrives.
 * - `racing`: it is Byzantine from now on. It follows the protocol, and chooses when its frames arrive.
 */
export const FATES = ["down", "empty", "stateless", "silent", "racing"] as const;
export type Fate = (typeof FATES)[number];

export interface Ending {
  /**
   * The members that stay faulty after the other faults have ended, each with its fate, such as `down` or `silent`. The fates are
   * applied in this order. A fate that would exceed the cluster's fault tolerance (f and c) has no effect.
   */
  readonly fates: readonly { readonly member: AuthorIndex; readonly fate: Fate }[];
  /**
   * The time for which the clients pause before the scenario's faults end. If it is defined, all replicas lose power after this
   * pause. The members in `fates` then become faulty, and the others restart.
   */
  readonly idleMs?: Millis | undefined;
  /**
   * The extra delay before the restart of the replicas that are already down when the scenario's faults end. The other replicas
   * run again immediately. Default: 0.
   */
  readonly lateMs?: Millis | undefined;
  /**
   * Additional faults shortly before or after the moment at which the scenario's other faults end. Their times are relative to
   * that moment, and may be negative. Each of these faults must end by itself.
   */
  readonly faults?: readonly TimedFault[];
  /**
   * The plan by which a member delays its frames, if the scenario makes that member Byzantine with the fate `racing` when the
   * other faults end. By default, each such member gets a random plan.
   */
  readonly race?: RacePlan;
  /**
   * An optional time limit for progress after the scenario's faults have ended. Within it, each remaining member and observer
   * must commit a write and serve a linearizable read.
   */
  readonly progressMs?: Millis | undefined;
  /** The time from the end of the faults until `progressMs` begins. Default: 0. */
  readonly probesAfterMs?: Millis;
}

export function staysDown(...members: readonly AuthorIndex[]): Ending {
  return { fates: members.map((member) => ({ member, fate: "down" })) };
}

// How the faults of a scenario end. Some members stay faulty, and the other members must make progress without them.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { RacePlan } from "../adversary/racer.ts";
import type { TimedFault } from "./fault.ts";

/**
 * - `down`: the member crashes for good.
 * - `empty`: it starts with an empty disk.
 * - `stateless`: it starts with its log, and without its state.
 * - `silent`: it is Byzantine from now on. Its links stay up, and none of its frames arrives.
 * - `racing`: it is Byzantine from now on. It follows the protocol, and chooses when its frames arrive.
 */
export const FATES = ["down", "empty", "stateless", "silent", "racing"] as const;
export type Fate = (typeof FATES)[number];

export interface Ending {
  /** The fates apply in this order. One that would exceed the fault bounds has no effect. */
  readonly fates: readonly { readonly member: AuthorIndex; readonly fate: Fate }[];
  /** If defined, the clients pause for this time, and then all replicas lose power. The fates follow. */
  readonly idleMs?: Millis | undefined;
  /** Replicas that were down before the ending start this much later than the other ones. Default: 0. */
  readonly lateMs?: Millis | undefined;
  /** Faults around the ending. Their times count from its beginning, and may be negative. Each of them must end by itself. */
  readonly faults?: readonly TimedFault[];
  /** What racing members do. Default: each one draws its plan. */
  readonly race?: RacePlan;
  /** If defined, each remaining member and observer must commit a write and serve a linearizable read within this time. */
  readonly progressMs?: Millis | undefined;
}

export function staysDown(...members: readonly AuthorIndex[]): Ending {
  return { fates: members.map((member) => ({ member, fate: "down" })) };
}

// The members of one epoch, their stake and the thresholds that follow. `createCommittee` validates all of it.
import type { Millis, Round } from "../ids.ts";
import { ConfigurationError, type FaultBounds, type Thresholds, thresholds } from "./quorum.ts";

/** A replica that counts for the quorum, as a genesis or an epoch lists it. */
export interface Member {
  readonly name: string;
  /** The member's weight in quorums, a positive integer. */
  readonly stake: number;
  /** The member's Ed25519 public key. Empty in simulations and tests that run in crash mode. */
  readonly publicKey: Uint8Array;
}

export interface Committee {
  readonly epoch: number;
  readonly members: readonly Member[];
  /** The stake of each member, in the order of `members`. */
  readonly stakes: readonly number[];
  readonly fault: FaultBounds;
  readonly thresholds: Thresholds;
  /** The number K of open rounds: a block needs parents of a quorum from the K rounds before its own. */
  readonly window: Round;
}

export interface CommitteeOptions {
  readonly members: readonly Member[];
  readonly fault: FaultBounds;
  /** The number of the committee's epoch. Default: 0. */
  readonly epoch?: number;
  /** The number of open rounds. Default: 1. */
  readonly window?: Round | undefined;
}

/**
 * The maximum number of members in a committee. It is limited because each block references the blocks of the other members, so
 * the metadata of a round grows with the square of the number of members.
 */
export const MEMBERS_MAX: number = 100;

/** With a window above 1, the time between two rounds of a busy cluster. */
export const ROUND_MS: Millis = 10;
/** The largest window. It covers a message delay of 300 ms, which is more than any link on earth has. */
export const WINDOW_MAX: Round = 32;
/**
 * The maximum number of members with a window above 1. Each member then makes a hundred blocks a second, and each replica keeps those
 * of most of a minute in memory.
 */
export const WINDOW_MEMBERS_MAX: number = 16;

/**
 * Creates a committee and computes its thresholds. Throws a `ConfigurationError` if the members, the fault bounds or the window are
 * invalid.
 */
export function createCommittee(options: CommitteeOptions): Committee {
  const { members, fault, epoch = 0, window = 1 } = options;
  checkMembers(members);
  checkWindow(window, options);
  if (!Number.isSafeInteger(epoch) || epoch < 0) {
    throw new ConfigurationError(`epoch is ${epoch}`, ["give a whole number from 0"]);
  }
  const stakes = members.map(({ stake }) => stake);
  return {
    epoch,
    members,
    stakes,
    fault: { crash: fault.crash, byzantine: fault.byzantine },
    thresholds: thresholds(stakes, fault),
    window,
  };
}

function checkWindow(window: Round, { fault, members }: CommitteeOptions): void {
  if (!Number.isInteger(window) || window < 1 || window > WINDOW_MAX)
    throw new ConfigurationError(`the window is ${window}`, [`give a whole number from 1 to ${WINDOW_MAX}`]);
  if (window === 1) return;
  if (fault.byzantine > 0)
    throw new ConfigurationError(`Byzantine mode has no window, but the window is ${window}`, ["set the window to 1"]);
  if (members.length > WINDOW_MEMBERS_MAX)
    throw new ConfigurationError(`${members.length} members are too many for a window of ${window}`, [
      `name at most ${WINDOW_MEMBERS_MAX}`,
      "set the window to 1",
    ]);
}

function checkMembers(members: readonly Member[]): void {
  if (members.length > MEMBERS_MAX) {
    throw new ConfigurationError(`${members.length} members are too many`, [
      `name at most ${MEMBERS_MAX} and give more stake to some`,
    ]);
  }
  // An array instead of a hash table, because clients choose the names.
  const names: string[] = [];
  const keys = new Set<string>();
  for (const { name, publicKey } of members) {
    if (name === "") throw new ConfigurationError("a member has no name", ["name it"]);
    if (names.includes(name)) throw new ConfigurationError(`two members are called ${name}`, ["rename one"]);
    names.push(name);
    // With one key for two members, one replica could vote twice.
    const key = publicKey.join(" ");
    if (key !== "" && keys.has(key)) {
      throw new ConfigurationError(`${name} has the public key of another member`, ["make a key for each member"]);
    }
    keys.add(key);
  }
}

import { expect, it } from "vitest";
import { headerBytesMax, writeHeader } from "../src/dag/block.ts";
import { addMember, type Mask, makeMask } from "../src/dag/mask.ts";
import { DEFAULT_RULES } from "../src/options.ts";
import type { LogRecord } from "../src/ports.ts";
import { ManualReplica } from "./manual-replica.ts";

const MEMBERS = 3;
/** The round of a block that member 2 made just before it went offline, and that no other member has received. */
const UNSENT_ROUND = 3;

function maskOf(members: readonly number[]): Mask {
  const mask = makeMask(MEMBERS);
  for (const member of members) addMember(mask, member);
  return mask;
}

/**
 * Returns the records of a block log for three members, up to `lastRound`. Member 2 is offline at first, and its blocks appear
 * only from `returnRound` on.
 */
function logOf(returnRound: number, lastRound: number): readonly LogRecord[] {
  const authorsOf = (round: number): readonly number[] => (round < 1 ? [] : round < returnRound ? [0, 1] : [0, 1, 2]);
  const records: LogRecord[] = [];
  for (let round = 1; round <= lastRound; round++)
    for (const author of authorsOf(round)) {
      const bytes = new Uint8Array(headerBytesMax(MEMBERS));
      const previous = author === 2 && round === returnRound ? UNSENT_ROUND : round - 1;
      const header = { author, epoch: 0, round, previous, time: round, commands: 0, recovered: false, tick: true };
      const parents = {
        strongParents: maskOf(authorsOf(round - 1)),
        sameRoundVotes: maskOf([author]),
        weakParents: [],
      };
      const start = writeHeader(bytes, bytes.length, { ...header, ...parents }, MEMBERS);
      records.push({ position: records.length + 1, round, bytes: bytes.subarray(start) });
    }
  return records;
}

it.each([20, 300])(
  "a start replays the %i rounds that follow a block whose parent was missing, but just below the horizon",
  (rounds) => {
    const returnRound = UNSENT_ROUND + DEFAULT_RULES.gcDepth + 5;
    const replica = new ManualReplica(0, MEMBERS, { records: logOf(returnRound, returnRound + rounds) });
    replica.finishSync();
    expect(replica.runtime.status().undecidedRound).toBeGreaterThanOrEqual(returnRound + rounds - 1);
  },
);

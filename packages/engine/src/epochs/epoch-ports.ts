// The ports of one epoch's runtime. They turn author indexes into member numbers, and rounds into those of the shared block log.

import {
  type CommitIndex,
  type Epoch,
  type EpochMember,
  type Millis,
  type Round,
  type Skips,
  skipsCounters,
} from "@quorate/core";
import type { EngineCommit } from "../order/commit.ts";
import type { Agreement, BlockLog, Commit, Crypto, Links, LogRecord, Loop, StateMachine, Ticket } from "../ports.ts";
import { FOREIGN_RECORD } from "../record-kinds.ts";
import type { Keys, SupervisedMachine } from "../supervisor-interface.ts";
import type { EpochCommit, EpochPoint, History } from "./history.ts";

/** What a runtime needs to know of the agreement on skips (`skips/agreement.ts`). */
interface SkipGate extends Agreement {
  skipsOf(index: CommitIndex): Skips;
  mayApply(commit: Commit, skips: Skips): boolean;
}

const EPOCH_ROUNDS = 2 ** 31;
const FOREIGN = Uint8Array.of(FOREIGN_RECORD);

/** Returns the records that belong to this epoch, out of the block log that all epochs share. */
export function recordsOf({ epoch }: Epoch, records: readonly LogRecord[]): readonly LogRecord[] {
  const base = epoch * EPOCH_ROUNDS;
  return records.filter(({ round }) => round > base && round < base + EPOCH_ROUNDS);
}

export function recordsAfter({ epoch }: Epoch, records: readonly LogRecord[]): readonly LogRecord[] {
  return records.filter(({ round }) => round > (epoch + 1) * EPOCH_ROUNDS);
}

/**
 * Whether any of these records of the block log was written by the runtime of an epoch after `epoch`, which shows that this
 * replica has already taken part in a later epoch.
 */
export function hasRunAfter(epoch: Epoch, records: readonly LogRecord[]): boolean {
  return recordsAfter(epoch, records).some(({ round }) => round % EPOCH_ROUNDS > 0);
}

/**
 * Returns the first of the round numbers that belong to an epoch in the block log. All epochs share that log, and each has its
 * own range of round numbers. This number is below the rounds of all the epoch's blocks, and the supervisor stores its own record
 * for the epoch under it.
 */
export function firstRoundOf({ epoch }: Pick<Epoch, "epoch">): Round {
  return epoch * EPOCH_ROUNDS;
}

export function loopOf(loop: Loop, wakeAt: Loop["wakeAt"]): Loop {
  return {
    now: loop.now.bind(loop),
    wall: loop.wall.bind(loop),
    defer: loop.defer.bind(loop),
    yieldProcessor: () => loop.yieldProcessor?.(),
    wakeAt,
  };
}

export function blockLogOf({ epoch }: Epoch, blockLog: BlockLog, appended: (bytes: number) => void): BlockLog {
  const base: Round = epoch * EPOCH_ROUNDS;
  const own = (record: LogRecord): LogRecord => (record.round > base ? record : { ...record, bytes: FOREIGN });
  return {
    append(round, bytes) {
      appended(bytes.length);
      return blockLog.append(base + round, bytes);
    },
    sync: (done) => blockLog.sync(done),
    find: (above) => blockLog.find(base + above),
    read: (position, bytesMax, done) => blockLog.read(position, bytesMax, (records) => done(records.map(own))),
    forget: (round) => blockLog.forget(base + round),
  };
}

/**
 * Returns the links for the runtime of one epoch. They drop all frames once `isCurrent` returns false, because peers would
 * mistake the frames of a stopped runtime for those of the next epoch.
 */
export function linksOf({ members }: Epoch, links: Links, isCurrent: () => boolean): Links {
  return {
    send(to, channel, frame) {
      if (isCurrent()) links.send(members[to]!.number, channel, frame);
    },
    flush: links.flush.bind(links),
  };
}

export function cryptoOf({ members }: Epoch, self: EpochMember, keys: Keys): Crypto {
  return {
    hash: keys.hash,
    sign: (digest) => keys.sign(self.publicKey, digest),
    verify: (member, digest, signature) =>
      members[member] !== undefined && keys.verify(members[member].publicKey, digest, signature),
  };
}

/**
 * Converts a commit of the engine to an `EpochCommit`, which names authors by their permanent member numbers instead of their
 * positions in the committee. The result has no references to blocks of the DAG, so it does not keep them in memory.
 */
export function commitOf<T extends Ticket>(
  { epoch, members }: Epoch,
  commit: EngineCommit,
  skips: Skips,
): EpochCommit<T> {
  const blocks = commit.blocks.map(({ aheadMs, commands, member, payload, round, tickets, time }) => ({
    author: members[member]!.number,
    round,
    time,
    aheadMs,
    commands,
    payload,
    tickets: tickets as readonly T[] | undefined,
  }));
  const { digest, endsEpoch, index, time } = commit;
  return { epoch, index, time, digest, endsEpoch, skips, blocks };
}

/**
 * Wraps the state machine in the interface that the runtime of one epoch uses. `applied` is called after each commit, with the
 * log time from before that commit. `isDurable` says whether the state on the disk includes a commit, and otherwise requests a flush.
 */
export function machineOf<T extends Ticket>(
  epoch: Epoch,
  machine: SupervisedMachine<T>,
  history: History<T>,
  skips: SkipGate,
  isDurable: (index: CommitIndex) => boolean,
  applied: (timeBefore: Millis, at: EpochPoint) => void,
): StateMachine<T> {
  return {
    get index() {
      return history.index;
    },
    get nextDeadline(): Millis {
      return machine.nextDeadline;
    },
    get lacksCounts() {
      return machine.lacksCounts === true && !skipsCounters(skips.skipsOf(history.index + 1));
    },
    get isUpgraded() {
      return machine.isUpgraded === true;
    },
    get counterDecidedAt() {
      return machine.counterDecidedAt ?? 0;
    },
    get bytesPerSecond() {
      return machine.bytesPerSecond;
    },
    get isSealed() {
      return history.membership.epoch > epoch.epoch;
    },
    agreement: skips,
    waitOf(commit) {
      if (machine.isLevelTooOld) return "old-level";
      // A restart must not need the earlier build for one commit and the later build for another, because neither could get through.
      if (!isDurable(machine.upgradeBeganAt)) return "upgrade-flush";
      return skips.mayApply(commit, skips.skipsOf(commit.index)) ? undefined : skips.wait;
    },
    apply(commit) {
      const made = commit as unknown as EngineCommit;
      const { time } = history;
      const progress = history.apply(history.partial ?? commitOf(epoch, made, skips.skipsOf(made.index)));
      if (progress === "done") applied(time, { epoch: epoch.epoch, point: made.point });
      return progress;
    },
    digest: () => history.digest(),
  };
}

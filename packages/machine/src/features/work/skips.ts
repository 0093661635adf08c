// Leaves out the work that the members have agreed to skip, because it ends replicas (docs/decisions/0043). A skipped command gets an
// error, which its session keeps. Other skipped work is suspended. A user whose work is skipped twice within a day is suspended.
// repeats.ts keeps equal work from ending the replicas again.
//
//   c commit     the skips of that commit
//   l            the number of skips so far, and the log time and the name of the last one
//   u id         the log time of the last skip of that user's work
import {
  COUNTERS,
  type CommitIndex,
  type Millis,
  NO_SKIPS,
  printSkip,
  Reader,
  readSkips,
  recordedSkips,
  type Skip,
  type Skips,
  Writer,
  writeSkips,
} from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import type { StoredUser } from "../../access/users.ts";
import { SUBJECTS } from "../../accounts/suspensions.ts";
import { byteString, bytesOf, utf8 } from "../../base/byte-string.ts";
import { errors } from "../../base/errors.ts";
import { readU48, Unpacker, u48, varint } from "../../base/packing.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";
import type { Runner } from "../../run/runner.ts";
import { keepingFailure } from "../../run/stages/after-limit.ts";
import type { Outcome } from "../../run/task.ts";
import { type Execute, refusal, type Stage, type Work } from "../../run/work.ts";
import { auditOf } from "../audit/audit.ts";
import { REPEAT_MS, suspendRepeats, suspensionError } from "./repeats.ts";

export interface SkipStats {
  /** The number of skips since the cluster began. */
  readonly count: number;
  readonly last?: { readonly name: string; readonly time: Millis };
}

const SKIPS: RecordKind = { name: "kernel.skips" };
const LAST_KEY = "l";

/** Refuses skipped work and its repeats. It follows the stages that find the user and the session, so that the session keeps the error. */
export const skip: Stage<Runner> = (work, context, next) => {
  const { place, skips } = context;
  if ((skips.length === 0 && context.meta.suspendedCount === 0) || !context.isOutermost) return next(work);
  const own = skips.find((each) => !each.isRest && each.place === place);
  if (own !== undefined) reportUnit(context, work, own);
  if (own !== undefined || (work.logged !== undefined && isInRest(skips, place)))
    return refuse(context, work, errors.skipped.reply(), next);
  const error = suspensionError(context, work);
  return error === undefined ? next(work) : refuse(context, work, error, next);
};

/** Refuses work. Like a session, `ONCE` returns the reply that it has stored, or else stores the error. */
function refuse(context: Runner, work: Work, error: ErrorReply, next: Execute): Outcome {
  const keeping = keepingFailure(context, work, error);
  return keeping === undefined ? refusal(error) : next(keeping);
}

/**
 * Refuses a command before all other stages, if it has ended the replicas although all commands were skipped. The defect is then in
 * one of the stages before `skip`.
 */
export const repeatedSkip: Stage<Runner> = (work, context, next) => {
  const { place, skips } = context;
  if (skips.length < 2 || !context.isOutermost || work.logged === undefined) return next(work);
  const last = skips.findLastIndex((each) => !each.isRest && each.place === place);
  return isInRest(skips.slice(0, Math.max(0, last)), place) ? refusal(errors.skipped.reply()) : next(work);
};

const isInRest = (skips: Skips, place: number): boolean => skips.some((each) => each.isRest && each.place <= place);

/** Suspends the repeats of a skipped unit, audits it, and counts it against its user. */
function reportUnit(context: Runner, work: Work, skipped: Skip): void {
  context.savepoints.mark();
  // This is no unit of work, because a large transaction could exceed the limits of one.
  suspendRepeats(context, work);
  context.runTask({
    kind: "skip",
    database: 0,
    run() {
      const user = userOf(context, work);
      const name = work.command?.entry?.name ?? work.kind;
      auditOf(context).noteOfCluster(
        "WORK.SKIPPED",
        [printSkip(context.index, skipped), name],
        user?.name ?? SYSTEM,
        work,
      );
      // The commands of a vote run inside the deciding ballot, but another user has chosen them.
      if (user !== undefined && name.toUpperCase() !== "VOTE.CAST") countAgainst(context, user, work);
    },
  });
}

/** Records a skip of a user's work, and suspends the user at the second one within a day. */
function countAgainst(context: Runner, { id, name, tenant }: StoredUser, work: Work): void {
  const { index, suspensions, time } = context;
  const records = context.records(SKIPS);
  const key = `u${u48(id)}`;
  const before = records.peek(key);
  records.put(key, u48(time));
  if (before === undefined || time - readU48(before, 0) >= REPEAT_MS) return;
  suspensions.add({
    subject: SUBJECTS.user(id),
    kind: `user ${name}`,
    tenant,
    commit: index,
    error: errors.skipped.reply(),
  });
  auditOf(context).noteOfCluster("USER.SUSPENDED", [name], SYSTEM, work);
}

/** Returns the user that has sent a command, or that owns a timer or other stored work. */
function userOf({ config, users }: KernelContext, { owner, user }: Work): StoredUser | undefined {
  if (owner === undefined) return user === SYSTEM ? undefined : users.read(utf8(user));
  return users.list(config.usersMax).find(({ id }) => id === owner);
}

/**
 * Writes the skips of the running commit to the state. Call it after all work of the commit, if it has skips. A skip of the counters
 * is no incident, so it is neither audited nor counted.
 */
export function keepSkips(context: Runner, decided: Skips): void {
  const recorded = recordedSkips(decided);
  if (recorded.length === 0) return;
  const { index, skips, time } = context;
  const records = context.records(SKIPS);
  const writer = new Writer(16);
  context.savepoints.mark();
  for (const each of skips.filter(({ isRest, place }) => isRest || place > context.place))
    auditOf(context).noteOfCluster("WORK.SKIPPED", [printSkip(index, each)]);
  writeSkips(writer, recorded);
  records.put(`c${u48(index)}`, byteString(writer.finish()));
  if (recorded.some(({ isRest, place }) => isRest && place === COUNTERS))
    context.levels.forgetCounts(context.members.roster);
  if (skips.length === 0) return;
  const count = skipStats(context).count + skips.length;
  records.put(LAST_KEY, varint(count) + varint(time) + printSkip(index, skips.at(-1)!));
}

export function skipsOf(context: KernelContext, index: CommitIndex): Skips {
  const record = context.records(SKIPS).peek(`c${u48(index)}`);
  return record === undefined ? NO_SKIPS : readSkips(new Reader(bytesOf(record)));
}

export function skipStats(context: KernelContext): SkipStats {
  const record = context.records(SKIPS).peek(LAST_KEY);
  if (record === undefined) return { count: 0 };
  const from = new Unpacker(record);
  return { count: from.varint(), last: { time: from.varint(), name: from.rest() } };
}

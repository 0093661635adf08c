// Commands for the feature level. Their replies never depend on the build that runs them.

import { fromHex, isCounts, memberStatement, OPERATORS_PANEL, SIGNATURE_BYTES, supportStatement } from "@quorate/core";
import { SIGNATURE_STEPS } from "../../accounts/budget.ts";
import { rangedInteger } from "../../base/arguments.ts";
import { utf8 } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { type DeclaredErrors, declareErrors } from "../../base/command-error.ts";
import { shown, syntaxError } from "../../base/errors.ts";
import { bulk, integer, OK, type Reply } from "../../base/reply.ts";
import { commonLevel, nextSupport, supportOf } from "../../cluster/levels.ts";
import { presentObservers } from "../../cluster/members.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";

const WORDS = {
  levelLower: "ERR the cluster has level {0}, and a level cannot be lowered",
  levelLacking: "ERR not all members have reported support for level {0}; first upgrade and start {1}",
  levelEpochEnds: "ERR the members change in this commit; raise the level with a later command",
  levelLearner: "ERR '{0}' is joining, and cannot report its level yet; wait for it, or end it with MEMBER.CANCEL",
  levelNeedsVote:
    "NOPERM in Byzantine mode, only a vote of the operators can raise the level; attach the command to a vote of the panel '{0}'",
  levelSignature: "NOPERM only a member or an observer can report its level, with a new signature of its own",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

const LEVEL_LIMIT = 1_000_000;

function raise(context: KernelContext, [word]: Arguments): Reply {
  const { isByzantine, levels, members } = context;
  if (isByzantine && !context.access.isApprovedBy(OPERATORS_PANEL)) throw errors.levelNeedsVote(OPERATORS_PANEL);
  const level = rangedInteger(word!, 1, LEVEL_LIMIT);
  const present = levels.record.level;
  if (level < present) throw errors.levelLower(present);
  if (level === present) return OK;
  // A member that leaves must still apply this commit, and sign the end of its epoch.
  if (members.roster.start === context.index) throw errors.levelEpochEnds();
  const lacking = levels.lacking(members.roster.members, level);
  if (lacking.length > 0) throw errors.levelLacking(level, shown(utf8(lacking.map(({ name }) => name).join(", "))));
  // A learner makes no blocks. Its promotion may be in progress, and would add a member that cannot run. A spare only takes the
  // seat of a member that does not run either.
  const learner = members.roster.learners.find(({ spareAfterMs }) => spareAfterMs === 0);
  if (learner !== undefined) throw errors.levelLearner(learner.name);
  levels.raise(level, members.roster.epoch);
  return OK;
}

/**
 * Runs LEVEL.SUPPORT, which records the feature level and the counts of a member's or observer's build. That replica must sign the
 * command. It is not enough that the command comes from the replica, because the replica also submits the commands of its
 * clients. A client could then report false support, and the cluster could be raised to a level that no member can run.
 */
function support({ author, budget, levels, members }: KernelContext, args: Arguments): Reply {
  const [word, counts = "", signature = "", observer, ...rest] = args;
  if (rest.length > 0 || !isCounts(counts)) throw syntaxError();
  const level = rangedInteger(word!, 1, LEVEL_LIMIT);
  const { cluster, roster } = members;
  const { record } = levels;
  const observers = presentObservers(roster);
  const signer =
    observer === undefined
      ? roster.members.find(({ number }) => number === author)
      : observers.find(({ name }) => name === observer);
  budget.step(SIGNATURE_STEPS + record.reports.size);
  if (!signer || signature.length !== 2 * SIGNATURE_BYTES || !/^[0-9a-f]+$/.test(signature))
    throw errors.levelSignature();
  const report = nextSupport(record, signer.number, { level, counts });
  const statement = memberStatement(cluster.id, supportStatement(signer.number, report));
  if (!cluster.verify(signer.publicKey, statement, fromHex(signature))) throw errors.levelSignature();
  // A member that has become a spare can return, and must then continue its count.
  const present = new Set([...roster.members, ...roster.learners, ...observers].map(({ number }) => number));
  const kept = [...record.reports].filter(([replica]) => present.has(replica));
  levels.setReports(new Map(kept).set(signer.number, report));
  return OK;
}

function get({ levels, members }: KernelContext): Reply {
  const { record } = levels;
  const { roster } = members;
  const reports = roster.members.map(
    ({ name, number }) => [bulk(utf8(name)), integer(supportOf(record, number))] as const,
  );
  return {
    kind: "map",
    entries: [
      [bulk("level"), integer(record.level)],
      [bulk("possible"), integer(commonLevel(record, roster.members))],
      [bulk("members"), { kind: "map", entries: reports }],
    ],
  };
}

const FLAGS = ["write", "admin", "changes-no-keys"] as const;

export const levelCommands: BuiltInFamily = {
  name: "level",
  title: "Feature level",
  commands: [
    {
      name: "LEVEL.GET",
      arity: 1,
      flags: ["readonly", "admin"],
      keys: NO_KEYS,
      summary:
        "Returns the feature level of the cluster, the highest level that all members support, and the level that each member has reported.",
      syntax: "LEVEL.GET",
      examples: [
        {
          run: "LEVEL.GET",
          reply:
            '1) "level"\n2) (integer) 1\n3) "possible"\n4) (integer) 1\n5) "members"\n6) 1) "r1"\n   2) (integer) 1',
        },
      ],
      run: get,
    },
    {
      name: "LEVEL.RAISE",
      arity: 2,
      flags: FLAGS,
      keys: NO_KEYS,
      summary:
        "Raises the feature level from the next commit on. It fails until each member has reported support, and while a joining member catches up. It cannot be undone. `quorate level raise` also checks that all members run, and that all observers support the level.",
      syntax: "LEVEL.RAISE level",
      examples: [
        { run: "LEVEL.RAISE 1", reply: "OK" },
        { run: "LEVEL.RAISE 99", reply: `(error) ${errors.levelLacking.reply(99, "r1").text}` },
      ],
      run: raise,
    },
    {
      name: "LEVEL.SUPPORT",
      arity: -4,
      flags: [...FLAGS, "no-multi", "overtakes"],
      keys: NO_KEYS,
      summary:
        "Records the highest level and the hash of the counts of the member that writes and signs the command, or of the observer that signs it. A replica sends it by itself after an upgrade or a rollback. Each signature counts once.",
      isInternal: true,
      syntax: "LEVEL.SUPPORT level counts signature [observer]",
      examples: [{ run: "LEVEL.SUPPORT 2 0123456789abcdef 00", reply: `(error) ${WORDS.levelSignature}` }],
      run: support,
    },
  ],
};

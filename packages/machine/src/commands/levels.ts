// Commands for the feature level. Their replies never depend on the build that runs them.
import { fromHex, memberStatement, OPERATORS_PANEL, SIGNATURE_BYTES } from "@quorate/core";
import { utf8 } from "../bytes/byte-string.ts";
import { isApprovedBy } from "../polls/authority.ts";
import { bulk, integer, OK, type Reply } from "../reply/reply.ts";
import { commonLevel, supportOf } from "../state/levels.ts";
import { rangedInteger } from "./arguments.ts";
import { type Arguments, type CommandContext, type CommandFamily, NO_KEYS } from "./command.ts";
import { type DeclaredErrors, declareErrors } from "./command-error.ts";
import { shown } from "./errors.ts";

const WORDS = {
  levelLower: "ERR the cluster has level {0}, and a level never falls",
  levelLacking: "ERR not all members have reported support for level {0}; first upgrade and start {1}",
  levelLearner: "ERR '{0}' is joining, and cannot report its level yet; wait for it, or end it with MEMBER.CANCEL",
  levelNeedsVote:
    "NOPERM in Byzantine mode, only a vote of the operators can raise the level; attach the command to a vote of the panel '{0}'",
  levelSignature: "NOPERM only a member can report its level, with its own signature",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

const LEVEL_LIMIT = 1_000_000;
const SIGNATURE_STEPS = 300;

function raise(context: CommandContext, [word]: Arguments): Reply {
  const { isByzantine, levels, members } = context.state;
  if (isByzantine && !isApprovedBy(context, OPERATORS_PANEL)) throw errors.levelNeedsVote(OPERATORS_PANEL);
  const [level, present] = [rangedInteger(word!, 1, LEVEL_LIMIT), levels.record.level];
  if (level < present) throw errors.levelLower(present);
  if (level === present) return OK;
  const lacking = levels.lacking(members.roster.members, level);
  if (lacking.length > 0) throw errors.levelLacking(level, shown(utf8(lacking.map(({ name }) => name).join(", "))));
  // A learner makes no blocks. Its promotion may be under way, and would add a member that cannot run. A spare only
  // takes the seat of a member that does not run either.
  const learner = members.roster.learners.find(({ spareAfterMs }) => spareAfterMs === 0);
  if (learner !== undefined) throw errors.levelLearner(learner.name);
  levels.update({ level });
  return OK;
}

/** Clients also write into a member's blocks. Without the signature, they could raise the level above that of all builds. */
function support({ author, state: { budget, levels, members } }: CommandContext, [word, signature]: Arguments): Reply {
  const level = rangedInteger(word!, 1, LEVEL_LIMIT);
  const { cluster, roster } = members;
  const key = roster.members.find(({ number }) => number === author)?.publicKey;
  const isHex = signature!.length === 2 * SIGNATURE_BYTES && /^[0-9a-f]+$/.test(signature!);
  budget.step(SIGNATURE_STEPS);
  if (!key || !isHex || !cluster.verify(key, memberStatement(cluster.id, ["level", word!]), fromHex(signature!)))
    throw errors.levelSignature();
  const kept = [...levels.record.reports].filter(([member]) => roster.members.some(({ number }) => number === member));
  levels.update({ reports: new Map(kept).set(author, level) });
  return OK;
}

function get({ state: { levels, members } }: CommandContext): Reply {
  const [{ record }, { roster }] = [levels, members];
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

const FLAGS = ["write", "admin", "no-script", "changes-no-keys"] as const;
const CATEGORIES = ["admin", "member"];

export const levelCommands: CommandFamily = {
  name: "level",
  title: "Feature level",
  commands: [
    {
      name: "LEVEL.GET",
      arity: 1,
      flags: ["readonly", "admin"],
      categories: CATEGORIES,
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
      categories: CATEGORIES,
      keys: NO_KEYS,
      summary:
        "Raises the feature level from the next commit on. It fails until each member has reported support, and while a learner catches up. It cannot be undone. `quorate level raise` also checks that all members run.",
      syntax: "LEVEL.RAISE level",
      examples: [
        { run: "LEVEL.RAISE 1", reply: "OK" },
        { run: "LEVEL.RAISE 99", reply: `(error) ${errors.levelLacking.reply(99, "r1").text}` },
      ],
      run: raise,
    },
    {
      name: "LEVEL.SUPPORT",
      arity: 3,
      flags: [...FLAGS, "no-multi", "overtakes"],
      keys: NO_KEYS,
      summary:
        "Records the highest level of the member that writes and signs the command. A member writes it by itself after an upgrade or a rollback.",
      syntax: "LEVEL.SUPPORT level signature",
      examples: [{ run: "LEVEL.SUPPORT 2 00", reply: `(error) ${WORDS.levelSignature}` }],
      run: support,
    },
  ],
};

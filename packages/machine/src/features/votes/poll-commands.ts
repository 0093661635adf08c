// Vote commands.
import type { Millis } from "@quorate/core";
import { doubleArgument, LISTED_MAX, rangedInteger, word } from "../../base/arguments.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { syntaxError } from "../../base/errors.ts";
import { U48_MAX } from "../../base/packing.ts";
import { array, integer, NULL, NULL_ARRAY, OK, simple } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { castBallot, checkOpen } from "./ballots.ts";
import { pollErrors } from "./errors.ts";
import { attachedCommands, openPoll } from "./open.ts";
import { isSystemPanel } from "./panels.ts";
import { changeName, closePoll, listPolls, type Poll, readPoll } from "./polls.ts";
import { ballotsReply, pollReply, resultReply, summaryReply } from "./replies.ts";

const idArgument = (arg: ByteString): number => rangedInteger(arg, 1, U48_MAX, pollErrors.voteId);

function existingPoll(context: KernelContext, id: ByteString): Poll {
  const poll = readPoll(context, idArgument(id));
  if (poll === undefined) throw pollErrors.noVote(id);
  return poll;
}

/** Returns the value of a command's only option `name`, or undefined if there are no arguments. Throws for any other arguments. */
function optionValue(name: string, args: Arguments): ByteString | undefined {
  if (args.length > 0 && (args.length !== 2 || word(args[0]) !== name)) throw syntaxError();
  return args[1];
}

function timeoutOf([, arg]: Arguments): Millis {
  const seconds = doubleArgument(arg!, pollErrors.waitTimeout);
  if (seconds < 0 || !Number.isFinite(seconds)) throw pollErrors.waitTimeout();
  return Math.ceil(seconds * 1000);
}

const PANEL = { run: "PANEL.SET ops VOTERS ann bob", reply: "(integer) 1" };
const OPEN = { run: "VOTE.OPEN ops release 60000 THEN 3 SET version 2", reply: "(integer) 1" };
const FIRST_BALLOT = { run: "VOTE.CAST 1 ann yes", reply: "open" };
const LAST_BALLOT = { run: "VOTE.CAST 1 bob yes", reply: "approved" };

export const pollCommands: BuiltInFamily = {
  name: "vote",
  title: "Votes",
  isForTenants: true,
  commands: [
    {
      name: "VOTE.BALLOTS",
      arity: 2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns each voter of a vote with weight, ballot and signature. The last two are null if there is none.",
      syntax: "VOTE.BALLOTS id",
      examples: [
        PANEL,
        OPEN,
        FIRST_BALLOT,
        {
          run: "VOTE.BALLOTS 1",
          reply:
            '1) 1) "ann"\n   2) (integer) 1\n   3) "yes"\n   4) (nil)\n2) 1) "bob"\n   2) (integer) 1\n   3) (nil)\n   4) (nil)',
        },
      ],
      run: (context, [id]) => ballotsReply(context, existingPoll(context, id!)),
    },
    {
      name: "VOTE.CANCEL",
      arity: 2,
      flags: ["write", "fast"],
      keys: NO_KEYS,
      summary: "Ends an open vote without running any of its commands. Only the user that opened it may.",
      syntax: "VOTE.CANCEL id",
      examples: [
        PANEL,
        OPEN,
        { run: "VOTE.CANCEL 1", reply: "OK" },
        { run: "VOTE.CAST 1 ann yes", reply: "(error) CLOSED vote 1 is cancelled; nothing was changed" },
      ],
      run(context, [id]) {
        const poll = existingPoll(context, id!);
        // A Byzantine member can name any user, and must not stop the vote that removes it.
        if (isSystemPanel(poll.panel)) throw pollErrors.systemVoteCancelled();
        if (!context.owners.is(poll.opener, context.user)) throw pollErrors.foreignVote();
        if (poll.state === "cancelled") return OK;
        checkOpen(context, poll);
        closePoll(context, poll, "cancelled", context.start);
        return OK;
      },
    },
    // VOTE.CAST cannot run inside another command. Otherwise the last voter could change keys for the attached commands and
    // change them back, and attached commands could vote for their opener.
    {
      name: "VOTE.CAST",
      arity: -4,
      flags: ["write", "no-multi"],
      keys: NO_KEYS,
      summary:
        "Casts a ballot, and returns the state of the vote. The value is `yes` or `no`, any value for `AGREE`, or numbers with commas for `MEDIAN`. The ballot of a key needs its signature. Repeating a ballot changes nothing.",
      syntax: "VOTE.CAST id voter value [SIGNATURE hex]",
      examples: [
        PANEL,
        OPEN,
        FIRST_BALLOT,
        {
          run: "VOTE.CAST 1 ann no",
          reply: "(error) VOTED 'ann' has already cast a different ballot; a ballot cannot be changed",
        },
        LAST_BALLOT,
        { run: "GET version", reply: '"2"' },
      ],
      run(context, [id, voter, value, ...rest]) {
        const signature = optionValue("signature", rest) ?? "";
        return simple(castBallot(context, existingPoll(context, id!), voter!, value!, signature));
      },
    },
    {
      name: "VOTE.GET",
      arity: 2,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns the fields of VOTE.LIST, the result, the error of a failed command, the attached commands, and the other terms that a signature covers. Null if there is no such vote.",
      syntax: "VOTE.GET id",
      examples: [{ run: "VOTE.GET 1", reply: "(nil)" }],
      run(context, [id]) {
        const poll = readPoll(context, idArgument(id!));
        return poll === undefined ? NULL : pollReply(context, poll);
      },
    },
    {
      name: "VOTE.LIST",
      arity: -1,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns up to 100 votes, newest first. `support` is the weight that counts towards the threshold, and `deadline` is a Unix time in milliseconds. `BEFORE` continues after a vote.",
      syntax: "VOTE.LIST [OPEN] [BEFORE id]",
      examples: [
        PANEL,
        OPEN,
        FIRST_BALLOT,
        {
          run: "VOTE.LIST OPEN",
          reply: [
            '1)  1) "id"\n    2) (integer) 1\n    3) "state"\n    4) "open"\n    5) "subject"\n    6) "release"',
            '    7) "panel"\n    8) "ops"\n    9) "rule"\n   10) "approve"\n   11) "threshold"\n   12) (integer) 2',
            '   13) "support"\n   14) (integer) 1\n   15) "cast"\n   16) (integer) 1\n   17) "total"\n   18) (integer) 2',
            '   19) "deadline"\n   20) (integer) 1060000',
          ].join("\n"),
        },
      ],
      run(context, args) {
        const onlyOpen = word(args[0]) === "open";
        const before = optionValue("before", args.slice(onlyOpen ? 1 : 0));
        const polls = listPolls(context, onlyOpen, before === undefined ? U48_MAX : idArgument(before), LISTED_MAX);
        return array(polls.map((poll) => summaryReply(context, poll)));
      },
    },
    {
      name: "VOTE.OPEN",
      arity: -4,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      summary:
        "Opens a vote and returns its id. A threshold is `MAJORITY`, `TWOTHIRDS`, `ALL` or a weight. The commands after THEN run on approval, those after ELSE on rejection or expiry: once, and all or none. After its end, the vote is kept for `KEEP`, by default one day.",
      syntax:
        "VOTE.OPEN panel subject milliseconds [AGREE | MEDIAN tolerated-weight [LENGTH numbers]] [THRESHOLD threshold] [KEEP milliseconds] [THEN words command [argument ...] ...] [ELSE words command [argument ...] ...]",
      examples: [
        { run: "PANEL.SET sensors VOTERS a b c", reply: "(integer) 1" },
        { run: "VOTE.OPEN sensors weather 60000 MEDIAN 1 LENGTH 2 THEN 2 INCR readings", reply: "(integer) 1" },
        { run: "VOTE.CAST 1 a 20.5,61", reply: "open" },
        { run: "VOTE.CAST 1 b 999,0", reply: "open" },
        { run: "VOTE.CAST 1 c 21,60", reply: "approved" },
        { run: "VOTE.RESULT 1", reply: '1) "approved"\n2) "21,60"' },
      ],
      // A Byzantine member can set the memory limit, so the limit must not stop a vote of a `system:` panel.
      ignoresMemoryLimit: ([panel]) => isSystemPanel(panel!),
      within: (args) => attachedCommands(args).whenFalse,
      delegates: (args) => attachedCommands(args).whenTrue,
      run: (context, args) => integer(openPoll(context, args)),
    },
    {
      name: "VOTE.RESULT",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the state of a vote: `open`, `approved`, `failed`, `rejected`, `expired` or `cancelled`. Then the agreed value or the median, or null.",
      syntax: "VOTE.RESULT id",
      examples: [
        PANEL,
        { run: "VOTE.OPEN ops checksum 60000 AGREE", reply: "(integer) 1" },
        { run: "VOTE.CAST 1 ann 9f2c", reply: "open" },
        { run: "VOTE.CAST 1 bob 9f2c", reply: "approved" },
        { run: "VOTE.RESULT 1", reply: '1) "approved"\n2) "9f2c"' },
      ],
      run: (context, [id]) => resultReply(context, existingPoll(context, id!)),
    },
    {
      name: "VOTE.WAIT",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Waits until a vote has ended, and replies like VOTE.RESULT. Null after the timeout; 0 waits without limit. In a transaction or a script it does not wait.",
      syntax: "VOTE.WAIT id timeout-seconds",
      examples: [PANEL, OPEN, FIRST_BALLOT, LAST_BALLOT, { run: "VOTE.WAIT 1 0", reply: '1) "approved"\n2) (nil)' }],
      blocks: timeoutOf,
      waitsForEvent: ([id]) => changeName(id!),
      run(context, args) {
        timeoutOf(args);
        const poll = existingPoll(context, args[0]!);
        return poll.state === "open" ? NULL_ARRAY : resultReply(context, poll);
      },
    },
  ],
};

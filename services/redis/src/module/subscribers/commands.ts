// The commands with which servers keep their numbers of subscribers in the state. `pubsub/subscriber-reports.ts` sends them.
import {
  array,
  bulk,
  type CommandFamily,
  integer,
  NO_KEYS,
  NULL,
  OK,
  rangedInteger,
  syntaxError,
} from "@quorate/machine";
import {
  applyReport,
  type Count,
  doubt,
  HOLD_ACTIONS,
  HOLDER_BYTES,
  type HoldChange,
  hasEnded,
  type Report,
  readShares,
} from "./shares.ts";
import { KINDS } from "./totals.ts";

const SERIES_BYTES_MAX = 16;
const NUMBER_MAX = 2 ** 48;
const COUNT_MAX = 2 ** 24;

function parseEntries(args: readonly string[]): Pick<Report, "counts" | "holds"> {
  const counts: Count[] = [];
  const holds: HoldChange[] = [];
  for (let at = 0; at < args.length;) {
    const [kindWord, name, third, holder] = args.slice(at, at + 4);
    const kind = KINDS.find((each) => each === kindWord);
    if (kind === undefined || name === undefined || third === undefined) throw syntaxError();
    const action = HOLD_ACTIONS.find((each) => each === third);
    if (action === undefined) counts.push([kind, name, rangedInteger(third, 0, COUNT_MAX)]);
    else if (holder?.length === HOLDER_BYTES) holds.push({ kind, name, action, holder });
    else throw syntaxError();
    at += action === undefined ? 3 : 4;
  }
  return { counts, holds };
}

export const subscriberCommands: CommandFamily = {
  name: "subscribers",
  title: "Numbers of subscribers",
  commands: [
    {
      name: "SUBSCRIBERS.REPORT",
      arity: -5,
      flags: ["write", "admin", "changes-no-keys"],
      keys: NO_KEYS,
      summary:
        "Sets numbers of subscribers of an observer, or of the submitting member if the name is empty. `base` is the last applied report of the series, or 0. A `holder` names a link of a proxy. Returns null if the series lacks that report, has a later one, or has ended.",
      isInternal: true,
      syntax:
        "SUBSCRIBERS.REPORT observer series number base [<channel | pattern | shard> name <count | <hold | release | end> holder> ...]",
      examples: [
        { run: 'SUBSCRIBERS.REPORT "" a 1 0 channel news 2', reply: "OK" },
        { run: 'SUBSCRIBERS.REPORT "" a 1 0 channel news 3', reply: "(nil)" },
      ],
      run(context, [observer, series, number, base, ...args]) {
        if (series!.length > SERIES_BYTES_MAX) throw syntaxError();
        const entries = parseEntries(args);
        const numbers = { number: rangedInteger(number!, 1, NUMBER_MAX), base: rangedInteger(base!, 0, NUMBER_MAX) };
        // A member speaks for itself, and for the observers whose commands it forwards.
        const isOfObserver = observer !== "";
        const { observers } = context.membership.roster;
        const replica = isOfObserver
          ? observers.find(({ name, removedAt }) => name === observer && removedAt === 0)?.number
          : context.author;
        if (replica === undefined || replica < 0) return NULL;
        return applyReport(context, { ...numbers, ...entries, isOfObserver, replica, series: series! }) ? OK : NULL;
      },
    },
    {
      name: "SUBSCRIBERS.DOUBT",
      arity: 3,
      flags: ["write", "admin", "changes-no-keys"],
      keys: NO_KEYS,
      summary: "Ends the numbers of subscribers of a series, unless the series gets a report within about 4 s.",
      isInternal: true,
      syntax: "SUBSCRIBERS.DOUBT replica series",
      examples: [{ run: "SUBSCRIBERS.DOUBT 0 a", reply: "OK" }],
      run(context, [replica, series]) {
        doubt(context, rangedInteger(replica!, 0, NUMBER_MAX), series!);
        return OK;
      },
    },
    {
      name: "SUBSCRIBERS.LIST",
      arity: 1,
      flags: ["readonly", "admin"],
      keys: NO_KEYS,
      summary:
        "Returns each series of reports that counts: the number of its replica, its name, its last report, and 1 if it is doubted.",
      isInternal: true,
      syntax: "SUBSCRIBERS.LIST",
      examples: [{ run: "SUBSCRIBERS.LIST", reply: "(empty array)" }],
      run: (context) =>
        array(
          readShares(context)
            .filter((share) => !hasEnded(share))
            .map(({ misses, number, replica, series }) =>
              array([integer(replica), bulk(series), integer(number), integer(Math.sign(misses))]),
            ),
        ),
    },
  ],
};

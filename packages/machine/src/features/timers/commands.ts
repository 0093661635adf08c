// Timer commands.

import type { Millis } from "@quorate/core";
import { userNameOf } from "../../access/principals.ts";
import { DEADLINE_MAX } from "../../accounts/records.ts";
import { afterArgument, LISTED_MAX, rangedInteger } from "../../base/arguments.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import { FIRST_KEY, NO_KEYS } from "../../base/command.ts";
import { locatedWords, withoutLocation } from "../../base/database-names.ts";
import { errors } from "../../base/errors.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { cancelTimer, listTimers, readTimer, setTimer, TIMERS } from "./timers.ts";

/**
 * Returns the name of the user that owns a timer, or undefined if there is no such timer. Throws if the running command's user
 * may not change the timer.
 */
function ownerOf(context: KernelContext, name: ByteString): string | undefined {
  const owner = readTimer(context, name)?.owner;
  if (owner === undefined || context.owners.is(owner, context.user) || context.access.isAdministrator)
    return owner?.name;
  throw errors.foreignTimer();
}

/** Sets a timer. Its command is validated now, so that the client gets any error immediately, and not only when the timer runs. */
function startTimer(context: KernelContext, name: ByteString, at: Millis, words: readonly ByteString[]): Reply {
  if (name === "" || name.length > context.config.keyBytesMax) throw errors.timerName(context.config.keyBytesMax);
  context.keys.checkName(name);
  context.check(words);
  const { config, user } = context;
  if (
    ownerOf(context, name) !== user &&
    context.records(TIMERS).usageOf(context.owners.idOf(user)).count >= config.timersPerUserMax
  )
    throw errors.tooManyTimers(config.timersPerUserMax);
  setTimer(context, name, {
    at,
    owner: context.owners.of(user),
    words: locatedWords(context.meta.database, words),
  });
  return OK;
}

export const timerCommands: BuiltInFamily = {
  name: "timer",
  title: "Timers",
  isForTenants: true,
  commands: [
    {
      name: "TIMER.AT",
      arity: -4,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      targets: FIRST_KEY,
      summary:
        "Runs a command once, at a Unix time. A time in the past counts as now. Replaces a timer with the same name.",
      syntax: "TIMER.AT name unix-time-milliseconds command [argument ...]",
      examples: [
        { run: "TIMER.AT party 4102444800000 SET year 2100", reply: "OK" },
        { run: "TIMER.CANCEL party", reply: "(integer) 1" },
      ],
      within: ([, , ...words]) => [words],
      run(context, [name, time, ...words]) {
        const at = rangedInteger(time!, 0, TIME_MAX, errors.timerTime);
        // Timers that set themselves again for a past time would stay ahead of all other deadlines.
        return startTimer(context, name!, Math.max(context.time, Math.min(at + context.aheadMs, DEADLINE_MAX)), words);
      },
    },
    {
      name: "TIMER.CANCEL",
      arity: 2,
      flags: ["write", "fast"],
      keys: NO_KEYS,
      summary:
        "Removes a timer. Returns 0 if there is none, for example because it has already run. Only administrators may remove or replace the timers of other users.",
      syntax: "TIMER.CANCEL name",
      examples: [
        { run: "TIMER.SET cleanup 60000 DEL cache", reply: "OK" },
        { run: "TIMER.CANCEL cleanup", reply: "(integer) 1" },
        { run: "TIMER.CANCEL cleanup", reply: "(integer) 0" },
      ],
      run: (context, [name]) => integer(ownerOf(context, name!) !== undefined && cancelTimer(context, name!) ? 1 : 0),
    },
    {
      name: "TIMER.GET",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the estimated milliseconds until a timer runs, and its command. Null if there is none.",
      syntax: "TIMER.GET name",
      examples: [
        { run: "TIMER.GET cleanup", reply: "(nil)" },
        { run: "TIMER.SET cleanup 60000 DEL cache", reply: "OK" },
        { run: "TIMER.GET cleanup", reply: '1) (integer) 60000\n2) 1) "DEL"\n   2) "cache"' },
      ],
      run(context, [name]) {
        const { now } = context;
        const timer = readTimer(context, name!);
        if (timer === undefined) return NULL;
        // A user with restricted keys sees only its own timers, because a timer's command can contain any keys and values.
        if (context.access.keyFilter !== undefined && !context.owners.is(timer.owner, context.user))
          throw errors.foreignTimer();
        const words = Array.from(timer.words, (word) => {
          context.budget.unpack();
          return word;
        });
        return array([integer(Math.max(1, timer.at - now)), array(withoutLocation(words).map(bulk))]);
      },
    },
    {
      name: "TIMER.LIST",
      arity: -1,
      flags: ["readonly"],
      keys: NO_KEYS,
      summary:
        "Returns up to 100 timers in order of their names, with the milliseconds until they run, and their users. `AFTER` continues after a timer.",
      syntax: "TIMER.LIST [AFTER name]",
      examples: [
        { run: "TIMER.SET cleanup 60000 DEL cache", reply: "OK" },
        { run: "TIMER.LIST", reply: '1) 1) "cleanup"\n   2) (integer) 60000\n   3) ""' },
      ],
      run(context, args) {
        const { now } = context;
        const timers = listTimers(context, afterArgument(args), LISTED_MAX);
        return array(
          timers.map(([name, { at, owner }]) =>
            array([bulk(name), integer(Math.max(1, at - now)), bulk(utf8(userNameOf(owner.name)))]),
          ),
        );
      },
    },
    {
      name: "TIMER.SET",
      arity: -4,
      flags: ["write", "grows"],
      keys: NO_KEYS,
      targets: FIRST_KEY,
      summary:
        "Runs a command once, after a delay in log time. Replaces a timer with the same name. The change log reports the outcome as the event `timer`, as `timer_rejected` if the command has failed without an effect, or as `timer_error` if it has failed after one.",
      syntax: "TIMER.SET name milliseconds command [argument ...]",
      examples: [
        { run: "TIMER.SET cleanup 60000 DEL cache", reply: "OK" },
        { run: "TIMER.GET cleanup", reply: '1) (integer) 60000\n2) 1) "DEL"\n   2) "cache"' },
      ],
      within: ([, , ...words]) => [words],
      run(context, [name, delay, ...words]) {
        const ms = rangedInteger(delay!, 1, DELAY_MS_MAX, errors.timerDelay);
        return startTimer(context, name!, context.start + ms, words);
      },
    },
  ],
};

const TIME_MAX = 2 ** 48 - 1;
const DELAY_MS_MAX = 100 * 366 * 24 * 3_600_000;

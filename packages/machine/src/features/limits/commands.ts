// Rate limits and bounded counters.

import { INT64_MAX, INT64_MIN, int64, rangedInteger, word } from "../../base/arguments.ts";
import { type Arguments, FIRST_KEY } from "../../base/command.ts";
import { errors, syntaxError } from "../../base/errors.ts";
import { Unpacker, varint } from "../../base/packing.ts";
import { array, integer, NULL } from "../../base/reply.ts";
import type { BuiltInFamily } from "../../run/kernel-context.ts";

export const limitCommands: BuiltInFamily = {
  name: "limits",
  category: "limit",
  title: "Limits and counters",
  isForTenants: true,
  commands: [
    {
      name: "COUNTER.ADD",
      arity: -3,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary: "Adds to a number if the sum is within the bounds. Returns the sum, or null if nothing was added.",
      syntax: "COUNTER.ADD key amount [MIN bound] [MAX bound]",
      examples: [
        { run: "COUNTER.ADD stock 2", reply: "(integer) 2" },
        { run: "COUNTER.ADD stock -2 MIN 0", reply: "(integer) 0" },
        { run: "COUNTER.ADD stock -1 MIN 0", reply: "(nil)" },
        { run: "GET stock", reply: '"0"' },
      ],
      run({ keys }, [key, amount, ...rest]) {
        const { min, max } = boundsOf(rest);
        const entry = keys.readAs(key!, "string");
        const sum = int64(entry?.body ?? "0") + int64(amount!);
        if (sum < min || sum > max) return NULL;
        keys.writeString(key!, String(sum), "incrby", entry?.expireAt);
        return integer(sum);
      },
    },
    // The generic cell rate algorithm. The only state is the log time at which the full limit is available again, so a key has
    // the same size for every limit. The key expires at that time.
    {
      name: "RATE.TAKE",
      arity: -4,
      flags: ["write", "grows", "fast"],
      keys: FIRST_KEY,
      summary:
        "Takes `count` units (default 1) from a rate limit. Returns 1 if they were available, otherwise 0; the units left; the milliseconds until a retry can succeed; and the milliseconds until the full limit is available. Each call is rounded up to a microsecond of the window, so a limit above 1,000 units a second can grant slightly fewer units.",
      syntax: "RATE.TAKE key limit window-milliseconds [COUNT count]",
      examples: [
        {
          run: "RATE.TAKE login 2 60000",
          reply: "1) (integer) 1\n2) (integer) 1\n3) (integer) 0\n4) (integer) 30000",
        },
        {
          run: "RATE.TAKE login 2 60000 COUNT 2",
          reply: "1) (integer) 0\n2) (integer) 1\n3) (integer) 30000\n4) (integer) 30000",
        },
      ],
      run({ keys, start }, [key, ...args]) {
        const limit = rangedInteger(args[0]!, 1, LIMIT_MAX, () => errors.rateLimitRange(LIMIT_MAX));
        const windowMs = rangedInteger(args[1]!, 1, WINDOW_MS_MAX, errors.rateWindowRange);
        const count = countOf(args.slice(2), limit);
        const entry = keys.readAs(key!, "rate");
        // All times are microseconds, relative to the start of this command. Each take is rounded up to a whole one. So the cost of a
        // unit is rounded first, if that changes it by at most a thousandth; otherwise the last unit of a burst would not fit.
        const exactCost = (windowMs * 1000) / limit;
        const cost = exactCost >= 1000 ? Math.ceil(exactCost) : exactCost;
        const window = Math.ceil(cost * limit);
        const unusedAt = entry === undefined ? 0 : new Unpacker(entry.body).varint();
        const used = Math.max(0, unusedAt - start * 1000);
        const after = used + Math.ceil(count * cost);
        const allowed = after <= window;
        if (allowed && count > 0) {
          const at = start * 1000 + after;
          keys.write(
            key!,
            { type: "rate", body: varint(at), trees: undefined, expireAt: Math.ceil(at / 1000) },
            "rate",
          );
        }
        const now = allowed ? after : used;
        const left = Math.max(0, Math.floor((window - now) / cost));
        return array([
          integer(allowed ? 1 : 0),
          integer(left),
          integer(allowed ? 0 : Math.ceil((after - window) / 1000)),
          integer(Math.ceil(now / 1000)),
        ]);
      },
    },
  ],
};

function boundsOf(args: Arguments): { readonly min: bigint; readonly max: bigint } {
  let min = INT64_MIN;
  let max = INT64_MAX;
  for (let at = 0; at < args.length; at += 2) {
    const bound = args[at + 1];
    if (bound === undefined) throw syntaxError();
    if (word(args[at]) === "min") min = int64(bound);
    else if (word(args[at]) === "max") max = int64(bound);
    else throw syntaxError();
  }
  return { min, max };
}

const LIMIT_MAX = 1_000_000;
const WINDOW_MS_MAX = 366 * 24 * 3_600_000;

function countOf(args: readonly string[], limit: number): number {
  if (args.length === 0) return 1;
  if (args.length !== 2 || word(args[0]) !== "count") throw syntaxError();
  return rangedInteger(args[1]!, 0, limit, errors.rateCountRange);
}

// Limits: a stock that must not be oversold (COUNTER.ADD with a minimum), and a rate limit (RATE.TAKE).
import type { Millis } from "@quorate/core";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, numberOf, replyValue } from "../words.ts";

const STOCK = 20;
const RATE = "rate";
const LIMIT = 5;
const WINDOW_MS = 400;

interface Stock {
  readonly key: string;
  /**
   * For each confirmed sale, the number of items that were left in this stock afterwards, as `COUNTER.ADD` replied. If a number
   * occurs twice, an item was sold twice.
   */
  readonly left: number[];
  begun: number;
  unknown: number;
}

export function limits(context: ExerciseContext): Exercise {
  const stocks: Stock[] = [{ key: "stock:0", left: [], begun: 0, unknown: 0 }];
  const counts = { sales: 0, "sold out": 0, "takes allowed": 0, "takes refused": 0 };

  function* run(client: MachineClient): Step {
    yield* client.rng.chance(0.5) ? sell(client) : take(client);
  }

  function* sell(client: MachineClient): Step {
    const stock = stocks.at(-1)!;
    const { key, left } = stock;
    if (left.length === 0) {
      const filled = yield* client.command(["SET", key, STOCK, "NX"]);
      if (filled.kind !== "reply") return;
    }
    stock.begun += 1;
    const result = yield* client.command(["COUNTER.ADD", key, -1, "MIN", 0]);
    if (result.kind === "unknown") stock.unknown += 1;
    if (result.kind !== "reply") return;
    const remaining = numberOf(result.reply);
    if (remaining !== undefined) {
      counts.sales += 1;
      left.push(remaining);
      return;
    }
    counts["sold out"] += 1;
    if (stock.begun <= STOCK) context.fail(`${key} is sold out after at most ${stock.begun - 1} of ${STOCK} sales`);
    if (stock === stocks.at(-1)) stocks.push({ key: `stock:${stocks.length}`, left: [], begun: 0, unknown: 0 });
  }

  function* take(client: MachineClient): Step {
    const result = yield* client.command(["RATE.TAKE", RATE, LIMIT, WINDOW_MS]);
    if (result.kind !== "reply") return;
    const [allowed] = listOf(result.reply);
    counts[allowed === 1 ? "takes allowed" : "takes refused"] += 1;
  }

  function check({ fail, log, query }: ExerciseEnd): void {
    for (const { key, left, unknown } of stocks) {
      if (new Set(left).size !== left.length) fail(`a piece of ${key} was sold twice: ${left.join(", ")}`);
      const rest = replyValue(query("GET", key));
      if (rest === null) continue;
      const sold = STOCK - Number(rest);
      if (Number(rest) < 0 || sold < left.length || sold > left.length + unknown)
        fail(`${key} has ${rest} left of ${STOCK} after ${left.length} confirmed and ${unknown} unknown sales`);
    }
    const taken = log.commands
      .filter(({ reply, words }) => words[0] === "RATE.TAKE" && listOf(reply)[0] === 1)
      .map(({ start }) => start)
      .sort((left, right) => left - right);
    const excess = firstExcess(taken);
    if (excess !== undefined) fail(excess);
  }

  return { run, check, counts };
}

/**
 * Takes the sorted times of the `RATE.TAKE` commands that were allowed. Returns a message about the first interval in which they
 * exceed the rate limit, or undefined if there is none. The limit allows a burst of `LIMIT` commands, and then `LIMIT` more in
 * every `WINDOW_MS`.
 */
function firstExcess(taken: readonly Millis[]): string | undefined {
  for (let from = 0; from < taken.length; from++) {
    for (let to = from + LIMIT; to < taken.length; to++) {
      const lasts = taken[to]! - taken[from]!;
      // Allow one more take for rounding.
      const most = LIMIT + (lasts * LIMIT) / WINDOW_MS + 1;
      if (to - from + 1 > most)
        return `${to - from + 1} were taken within ${lasts} ms; the limit is ${LIMIT} per ${WINDOW_MS} ms`;
      if (lasts > WINDOW_MS * 4) break;
    }
  }
  return undefined;
}

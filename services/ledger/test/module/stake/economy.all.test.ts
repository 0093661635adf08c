import { readFileSync } from "node:fs";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { artifactOf } from "../../../contracts/compile.ts";
import { STAKE_TOTAL, type StakeRule } from "../../../src/module/stake/selection.ts";
import type { WorldOptions } from "../contracts/world.ts";
import { simulateEconomy } from "./economy.ts";

const SEEDS = scaled({ small: 2, all: 4, long: 2000 });
const SLICE = Math.min(SEEDS, 50);
const CANARY_SEEDS = 200;

it.each(Array.from({ length: SEEDS / SLICE }, (_, at) => SEED + at * SLICE))(
  `stake and bridge keep their guarantees in ${SLICE} random programs from seed %i`,
  { timeout: 3_600_000 },
  async (first) => {
    const seen = new Set<string>();
    for (let seed = first; seed < first + SLICE; seed++) {
      const actions = await simulateEconomy(seed).catch((cause) =>
        Promise.reject(new Error(`seed ${seed}`, { cause })),
      );
      for (const action of actions) seen.add(action);
    }
    const rare = SLICE < 50 ? [] : ["cover", "resend", "Refunded"];
    expect([...seen]).toEqual(expect.arrayContaining(["Paid", "restore", "move", "equivocate", "vote", ...rare]));
  },
);

/** Returns the Solidity source of a contract with the given replacements, each a pair of an old text and a new text. */
function changed(name: string, ...changes: readonly (readonly [string, string])[]): string {
  let source = readFileSync(new URL(`../../../contracts/${name}.sol`, import.meta.url), "utf8");
  for (const [before, after] of changes) {
    expect(source).toContain(before);
    source = source.replace(before, () => after);
  }
  return source;
}

/**
 * A deliberately wrong rule for dividing the stake among the seats of a committee, which the tests must detect. It always caps
 * the stake of a seat at 300,000, and gives all the stake that the cap cuts off to the lighter seats. `seats` is sorted by
 * weight, heaviest first.
 */
const capped: StakeRule = (seats) => {
  let left = STAKE_TOTAL;
  let total = seats.reduce((sum, { weight }) => sum + Number(weight), 0);
  return seats.map(({ weight }, at) => {
    const stake = Math.min(Math.ceil((left * Number(weight)) / total), 300_000, left - (seats.length - 1 - at));
    [left, total] = [left - stake, total - Number(weight)];
    return stake;
  });
};

function withPools(...changes: readonly (readonly [string, string])[]): WorldOptions {
  const pools = changed("Pools", ...changes, ["// SPDX", "//"]).replace(/import \{Checkpoints.*/, "");
  const source = changed("Validators", ['import {Pools} from "./Pools.sol";', pools]);
  return { stake: { code: artifactOf("Validators", source).deployedBytecode } };
}

const withGateway = (change: readonly [string, string]): WorldOptions => ({
  gateway: artifactOf("Gateway", changed("Gateway", change)),
});

const CANARIES: Record<string, [() => WorldOptions, RegExp]> = {
  "the cap always holds": [() => ({ rule: capped }), /a quarter of the weight has a third/],
  "a gateway ignores a restore": [
    () => withGateway([" && LEDGER.cluster() == cluster", ""]),
    /a restored ledger has (paid|sent)/,
  ],
  "a lost deployment opens a gateway": [
    () => withGateway(["require(cluster_ == LEDGER.cluster(), WrongCluster());", "cluster_ = LEDGER.cluster();"]),
    /a restored ledger has (paid|sent)/,
  ],
  "an offence replaces the earlier ones": [
    () =>
      withPools(["if (amount > liable) liable = amount;", "liable = uint128(Math.max(amount, 20 * position.burned));"]),
    /does not lose 5 %/,
  ],
  "votes follow the current weights": [
    () => withPools(["_votes[holder].upperLookupRecent(_past(time))", "_votes[holder].latest()"]),
    /votes are not the weights of the snapshot/,
  ],
  "fees follow the current weights": [
    () =>
      withPools(
        ["_weights[candidate].upperLookupRecent(_countedRevision())", "_weights[candidate].latest()"],
        ["sums.push(_countedRevision(),", "sums.push(revision,"],
      ),
    /fees do not follow/,
  ],
};

it.each(Object.keys(CANARIES))("random programs find the canary: %s", { timeout: 3_600_000 }, async (name) => {
  const [enable, reason] = CANARIES[name]!;
  const options = enable();
  const find = async (): Promise<void> => {
    for (let seed = 1; seed <= CANARY_SEEDS; seed++) await simulateEconomy(seed, options);
  };
  await expect(find()).rejects.toThrow(reason);
});

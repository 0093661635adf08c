// Member 0 is Byzantine: it sends the transactions of others first, wraps them in other commands, and uses up its steps. A second
// replica applies the same commits, but restarts, and answers queries between the commands.
import { MemoryStore, POSTPONED, type Reply } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { clusterOf, encoded } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../../../../packages/evm/test/chance.ts";
import { COUNTER, FUNDS, LOGGER, REVERTER, SLOWEST, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const SEEDS = scaled({ small: 3, all: 3, long: 300 });
const TRANSACTIONS = 20;
const FEES = `0x${"0".repeat(40)}`;
const OPTIONS = { cluster: clusterOf(4, 1), config: { stepsPerSecond: 20_000, stepsPerCommit: 2000 } };

type Words = readonly string[];

/**
 * A command with which a Byzantine member wastes steps. `RESUME` runs even if its author has used up its rate limit, and the many
 * empty arguments make it expensive.
 */
const WASTE: Words = ["RESUME", ...new Array<string>(3500).fill("")];

function attack(chance: Chance, raw: string): Words {
  const send = ["ETH.SEND", raw, ...(chance.once(4) ? [] : ["PARK"])];
  const queued = [String(send.length), ...send];
  return chance.pick([
    send,
    send,
    ["TXN", "THEN", ...queued, "2", "INCR", "text"],
    ["TXN.EXEC", "0", ...queued, ...queued, "3", "ETH.CALL", COUNTER, "0x"],
    ["EVAL", "redis.pcall(unpack(ARGV)) error('late')", "0", ...send],
    ["TIMER.SET", `t${chance.below(4)}`, String(1 + chance.below(500)), ...send],
    ["ETH.FOLLOW", chance.pick([COUNTER, LOGGER]), "*", chance.pick(["text", "one", "two"])],
    ["SETTING.SET", "memory-limit", chance.pick(["0", "1"]), chance.pick(["noeviction", "allkeys-random"])],
    chance.pick([["FLUSHALL"], ["SET", "text", "a"], ["SWAPDB", "0", "1"]]),
  ]);
}

function run(seed: string): void {
  const chance = new Chance(seed);
  const settings = chance.pick([{}, { historyBytes: 4000 }, { emptyBlockSeconds: 1 }]);
  const ledger = new LedgerDriver(settings, OPTIONS);
  const store = new MemoryStore();
  let twin = new LedgerDriver(settings, { ...OPTIONS, store });
  const { alice, bob } = ledger;
  const holders = [alice.address, bob.address, COUNTER, LOGGER, REVERTER, SLOWEST, FEES];
  const sumIn = (driver: LedgerDriver) => holders.reduce((sum, address) => sum + driver.balance(address), 0n);

  const commit = (author: number, ms: number, commands: readonly Words[]): readonly Reply[] => {
    if (chance.once(10)) twin = new LedgerDriver(settings, { ...OPTIONS, store: twin.store });
    twin.paused = () => void (chance.once(8) && expect(sumIn(twin), seed).toBe(2n * FUNDS));
    const time = ledger.time + ms;
    const [replies, others] = [ledger, twin].map((driver) => {
      Object.assign(driver, { author, time });
      const group = { author, timestamp: time, payload: [["RESUME"], ...commands].map((words) => encoded(words)) };
      const steps = driver.machine.applyInSteps({ index: driver.machine.index + 1, time, chainDigest: seed }, [group]);
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done === true) return step.value.replies[0]!.slice(1);
        driver.paused?.();
      }
    });
    expect(others, seed).toEqual(replies);
    return replies!;
  };

  const waiting = Array.from({ length: TRANSACTIONS }, () => {
    const to = chance.pick([COUNTER, LOGGER, REVERTER, SLOWEST]);
    return chance
      .pick([alice, bob])
      .sign({ to, data: word(3), value: 7, price: 1, gas: to === SLOWEST ? 28_000 : 99_000 });
  });
  while (waiting.length > 0) {
    const at = chance.below(waiting.length);
    const { raw } = waiting[at]!;
    const attacks = waiting.length > TRANSACTIONS / 3 ? chance.some(4, () => attack(chance, raw)) : [WASTE];
    commit(0, chance.below(300), attacks);
    const [reply] = commit(1 + chance.below(3), chance.below(300), [["ETH.SEND", raw, "PARK"]]);
    if (reply === POSTPONED) continue;
    if (reply!.kind === "error") expect(reply!.text, seed).toContain("nonce too low");
    waiting.splice(at, 1);
  }
  for (let round = 0; round < 20; round++) commit(0, 500, [WASTE]);

  // Each transaction that an honest member has accepted has run.
  for (const { address, nonce } of [alice, bob])
    expect(Number(ledger.rpc("eth_getTransactionCount", address)), seed).toBe(nonce);
  expect(sumIn(ledger), seed).toBe(2n * FUNDS);
  expect(
    ledger.keys.filter((key) => /^[pqmO]/.test(key)),
    seed,
  ).toEqual([]);
  expect(twin.machine.digest, seed).toBe(ledger.machine.digest);
}

it(`a Byzantine member loses no transaction and no wei, and splits no replicas, in ${SEEDS} seeds`, {
  timeout: 3_600_000,
}, () => {
  for (let seed = 0; seed < SEEDS; seed++) run(`${SEED}/${seed}`);
});

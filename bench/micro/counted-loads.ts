// Loads for the state machine alone. `counters.ts` bundles this file twice: as counted code, and as plain code.
import { Driver, encoded } from "@quorate/test-kit/driver";
import { LedgerDriver } from "../../services/ledger/test/module/driver.ts";
import { word } from "../../services/ledger/test/wallet.ts";

const CONTRACT = `0x${"c9".repeat(20)}` as const;
/** EVM bytecode that does the work of an ERC-20 transfer: it changes two balances and logs an event. */
const TOKEN_CODE =
  "0x335f5260405f208054602435900390556004355f5260405f2080546024350190556024355f5260043533600160205fa300";
const COUNTDOWN_CODE = "0x620100005b600190038060045700";
const JOB = `local id = redis.call('INCR', KEYS[1]) local job = cjson.decode(ARGV[1])
  redis.call('HSET', 'job:' .. id % 1000, 'name', job.name, 'data', cjson.encode(job.data))
  redis.call('LPUSH', KEYS[2], id) redis.call('ZADD', KEYS[3], id, id % 1000) return redis.call('RPOP', KEYS[2])`;
const ARITHMETIC = "local t, s = {}, 0 for i = 1, 1e5 do t[i % 100 + 1] = i s = s + t[i % 100 + 1] * 2 end return s";

/**
 * A function that applies a fixed batch of commits to the state machine once, and returns the mean CPU time per command in
 * microseconds.
 */
export type Round = () => number;

function roundOf(driver: Driver, commits: number, commands: number, wordsOf: (at: number) => readonly string[]): Round {
  return () => {
    const payloads = Array.from({ length: commits }, (_, commit) =>
      Array.from({ length: commands }, (_, at) => encoded(wordsOf(commit * commands + at))),
    );
    const before = process.cpuUsage();
    for (const payload of payloads)
      if (driver.apply(payload)[0]!.kind === "error") throw new Error("a command of the load has failed");
    const { system, user } = process.cpuUsage(before);
    return (user + system) / (commits * commands);
  };
}

function contractRound(code: string, commits: number, commands: number, fieldsOf: (at: number) => object): Round {
  const driver = new LedgerDriver({ allocations: { [CONTRACT]: { code } } });
  return roundOf(driver, commits, commands, (at) => [
    "ETH.SEND",
    driver.alice.sign({ to: CONTRACT, ...fieldsOf(at) }).raw,
  ]);
}

export const LOADS: Readonly<Record<string, () => Round>> = {
  SET: () => roundOf(new Driver(), 200, 64, (at) => ["SET", `key${at % 5000}`, "v".repeat(100)]),
  "script of a job queue": () =>
    roundOf(new Driver(), 60, 16, () => [
      "EVAL",
      JOB,
      "3",
      "id",
      "wait",
      "due",
      '{"name":"mail","data":{"to":"ann","n":[1,2,3]}}',
    ]),
  "script that only computes": () => roundOf(new Driver(), 8, 1, () => ["EVAL", ARITHMETIC, "0"]),
  "ERC-20 transfer": () =>
    contractRound(TOKEN_CODE, 6, 16, (at) => ({ data: `0xa9059cbb${word(at + 1).slice(2)}${word(1).slice(2)}` })),
  "contract that only computes": () => contractRound(COUNTDOWN_CODE, 4, 1, () => ({ gas: 3_000_000 })),
};

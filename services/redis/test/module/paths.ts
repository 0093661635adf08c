// The paths on which a command can reach the machine: entrances, and commands that run others.
import { byteString, commandTable, defineModule, type Module, sha1, type TableEntry } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { type Driver, encoded } from "@quorate/test-kit/driver";
import type { Words } from "./legal-commands.ts";

export const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
export const SCRIPT = "return redis.call(unpack(ARGV))";
export const LIBRARY = `#!lua name=paths
local function run(_, args) return redis.call(unpack(args)) end
redis.register_function('write', run)
redis.register_function{function_name = 'read', callback = run, flags = {'no-writes'}}`;

export const forward: Module = defineModule({
  name: "module",
  commands: { call: (_, words, { call }) => call(...words) },
});
export const COMMANDS: readonly TableEntry[] = [...commandTable([redisModule]).values()];

let requests = 0;

/**
 * The commands that run another command, by name. Each function returns the arguments that come between the name of the outer
 * command and the inner command. `count` is the number of words of the inner command.
 */
const WRAPPERS: Readonly<Record<string, (count: string) => Words>> = {
  FENCE: () => ["lock", "1"],
  ONCE: () => [`id${++requests}`],
  "IMPORT.APPLY": (count) => ["", "", count],
  "RECEIPT.RUN": () => ["tag"],
  TXN: (count) => ["THEN", count],
  "TXN.EXEC": (count) => ["0", count],
  "TXN.EXEC_RO": (count) => ["0", count],
  "TIMER.SET": () => ["timer", "1"],
  "TIMER.AT": () => ["timer", "1"],
  "VOTE.OPEN": (count) => ["panel", "subject", "1", "ELSE", count],
  EVAL: () => [SCRIPT, "0"],
  EVAL_RO: () => [SCRIPT, "0"],
  EVALSHA: () => [sha1(SCRIPT), "0"],
  EVALSHA_RO: () => [sha1(SCRIPT), "0"],
  FCALL: () => ["write", "0"],
  FCALL_RO: () => ["read", "0"],
  "module.call": () => [],
};
export const NAMES: readonly string[] = Object.keys(WRAPPERS);

export function wrapped([name, ...path]: Words, words: Words): Words {
  if (name === undefined) return words;
  const inner = wrapped(path, words);
  return [name, ...WRAPPERS[name]!(String(inner.length)), ...inner];
}

function commitInSession(driver: Driver, words: Words): void {
  const [opened] = driver.apply([encoded(["SESSION.OPEN"])]);
  const session = { id: opened?.kind === "bulk" ? opened.value : "", sequence: 1, acknowledgedUpTo: 0 };
  driver.apply([encoded(words, { user: driver.user, session }), encoded(["SESSION.CLOSE", session.id])]);
}

/**
 * The ways in which a command can reach the state machine, such as in a commit, as a query, or in a session. Each function sends
 * a command in that way.
 */
export const ENTRANCES: Readonly<Record<string, (driver: Driver, words: Words) => unknown>> = {
  log: (driver, words) => driver.commit([words]),
  query: (driver, words) => driver.query(words),
  database: (driver, words) => driver.commit([["\0\x01", ...words]]),
  session: commitInSession,
  parts: (driver, words) =>
    driver.apply([encoded(["PART", "id", "0", "1", byteString(encoded(words, { user: driver.user }))])]),
  multi: (driver, words) => [["MULTI"], words, ["EXEC"]].map((each) => driver.connection(each)),
};

/**
 * Sends a command to the state machine in the way that `entrance` names, such as "log" or "query", and returns the result. It
 * then advances log time as long as a deadline is due within a millisecond, so that a timer which the command has set runs too.
 */
export function send(driver: Driver, entrance: string, words: Words): unknown {
  const result = ENTRANCES[entrance]!(driver, words);
  while (driver.nextDeadline !== undefined && driver.nextDeadline <= driver.time + 1) {
    driver.time += 1;
    driver.commit([]);
  }
  return result;
}

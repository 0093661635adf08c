// The commands of the random test of broken links.
import { splitLine } from "@quorate/test-kit/driver";
import { COMMANDS } from "../../../../packages/node/test/kernel/examples.ts";
import type { Chance } from "../module/compare/chance.ts";

export type Pipeline = readonly (readonly string[])[];

export const pipelineOf = (line: string): Pipeline => line.split("; ").map((command) => command.split(" "));

/** The step budget of a commit, and Lua code that exceeds it. A commit runs one such script, and postpones the second. */
export const STEPS_PER_COMMIT = 2000;
export const LARGE_LOOP = "for\ti=1,50000\tdo\tend\t";

/** Each # becomes a new number, and each ? one of two letters. */
const OF_DATA = [
  ...["INCR n", "GET n", "SET s? #", "APPEND s? #", "GET s?", "GET s?; SET s? #", "GETDEL s?", "KEYS n*", "PING"],
  ...[
    "RPUSH log #",
    "RPUSH log #; RPUSH log #",
    "RPUSH jobs #",
    "BLPOP jobs 0.001",
    "BLMOVE jobs log LEFT RIGHT 0.001",
  ],
  ...["EVAL return(redis.call('incr','n')) 0", "EVAL return{err='NOQUORUM\\32'..redis.call('incr','n')} 0"],
  `EVAL ${LARGE_LOOP}return(redis.call('incr','n')) 0`,
  ...["XADD x #-0 f v", "XREADGROUP GROUP g c COUNT 1 BLOCK 1 STREAMS x >", "XPENDING x g", "HSET h ? #", "HGETALL h"],
  ...["INCR log", "PUBLISH other #", "CLIENT SETNAME name#", "CLIENT GETNAME", "ACL WHOAMI", "CLIENT TRACKINGINFO"],
  ...["CONFIG SET maxmemory #gb import-mode no", "CONFIG GET maxmemory", "ACL SETUSER u?", "ACL DELUSER ua ub"],
];
const OF_CONNECTION = [
  ...["HELLO 2", "HELLO 3", "SELECT 0", "SELECT 1", "AUTH ann a", "HELLO 3 AUTH bob b", "AUTH bob wrong", "RESET"],
  ...["WATCH n", "WATCH s? h", "UNWATCH", "MULTI", "EXEC", "DISCARD", "NOSUCH", "SET n"],
  ...["CLIENT TRACKING ON NOLOOP", "CLIENT TRACKING ON BCAST PREFIX s?", "CLIENT TRACKING OFF"],
  ...["CLIENT REPLY SKIP; INCR n", "CLIENT REPLY OFF; RPUSH log #; GET n; INCR n; CLIENT REPLY ON"],
];
/** A subscriber in RESP2 may run only few commands, so only the last pipeline subscribes. */
export const SUBSCRIBING =
  "SUBSCRIBE a b; PSUBSCRIBE p; GET n; INCR n; UNSUBSCRIBE b a; PUNSUBSCRIBE; SSUBSCRIBE a; PING; SUNSUBSCRIBE";
const GROUP = "XGROUP CREATE x g 0 MKSTREAM";
export const SET_UP = `ACL SETUSER ann on >a ~* &* +@all; ACL SETUSER bob on >b ~* &* +@all -append; ${GROUP}; SELECT 1; ${GROUP}`;
export const DATA = "MGET n sa sb; LRANGE log 0 -1; LRANGE jobs 0 -1; HGETALL h; XRANGE x - +; XPENDING x g";

export function randomPipelines(chance: Chance): readonly string[] {
  let number = 0;
  const some = (max: number, make: () => string): string =>
    Array.from({ length: chance.between(1, max) }, make).join("; ");
  const one = (): string => chance.pick(chance.once(4) ? OF_CONNECTION : OF_DATA);
  const transaction = (): string => `${chance.once(2) ? `WATCH n; ${one()}; ` : ""}MULTI; ${some(4, one)}; EXEC`;
  return Array.from({ length: 20 }, () =>
    some(12, () => (chance.once(6) ? transaction() : one()))
      .concat("; DISCARD")
      .replaceAll("#", () => String(++number))
      .replaceAll("?", () => chance.pick(["a", "b"])),
  );
}

/** The number of consecutive seeds that together run the examples of all commands. */
const SEEDS_FOR_ALL = 10;

/** Returns the examples of some commands, as one pipeline for each command. */
export function examplePipelines(seed: number): readonly Pipeline[] {
  const chosen = [...COMMANDS.values()].filter((_, at) => at % SEEDS_FOR_ALL === seed % SEEDS_FOR_ALL);
  return chosen.map(({ examples }) => examples.map(({ run }) => splitLine(run)));
}

/** The commands whose replies name commits or sessions, of which the proxy causes more. Only their errors are compared. */
export const SHOWS_LOG: RegExp = /^(SESSION\.|AUDIT\.|CHANGES\.READ)/;

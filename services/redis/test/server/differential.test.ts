// Compares the server's own commands and its protocol errors with a real Redis server.
import { atEnd, atScale, encode, RespClient, SEED, type Wire } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { Chance } from "../module/compare/chance.ts";
import { hasReference, RedisServer } from "../module/compare/redis-server.ts";
import { openTestServer } from "./open-server.ts";

const isRedisInstalled = hasReference();
if (atScale("all") && !isRedisInstalled) console.warn("redis-server 7.4 is not installed; its comparison is skipped");

/** Returns the shape of a reply without its values: the types of the reply and of its items, and the keys of maps. */
function shape(wire: Wire): unknown {
  if (wire.value === null || typeof wire.value === "string") return wire.type;
  if (wire.type === "%") return wire.value.map((item, at) => (at % 2 === 0 ? item.value : shape(item)));
  return [wire.type, ...wire.value.map(shape)];
}

async function both() {
  const server = await RedisServer.start();
  atEnd(() => server.stop());
  const ours = await openTestServer();
  const pair = async () => {
    const clients = [await ours.connect(), await RespClient.connect(server.port)] as const;
    return clients;
  };
  return { pair };
}

describe.runIf(atScale("all") && isRedisInstalled)("Redis server compared with Redis", () => {
  it.runIf(hasReference())(
    "has all commands of Redis 7.4, except for MIGRATE and those that programs do not use",
    async () => {
      const { pair } = await both();
      const lists = await Promise.all((await pair()).map((client) => client.run("COMMAND", "LIST")));
      const [ours, theirs] = lists.map((list) => Array.from(list.matchAll(/"([\w-]+)"/g), ([, name]) => name));
      const missing = theirs!.filter((name) => !ours!.includes(name));
      expect(missing.sort()).toEqual(["lolwut", "migrate", "pfdebug", "pfselftest", "restore-asking"]);
    },
  );

  it("returns the same replies to connection commands", async () => {
    const { pair } = await both();
    const clients = await pair();
    const sessions: string[][][] = [
      [
        ["PING"],
        ["PING", "a"],
        ["PING", "a", "b"],
        ["ECHO"],
        ["ECHO", "x\r\n"],
        ["SELECT", "0"],
        ["SELECT", "1"],
        ["SELECT", "x"],
      ],
      [
        ["HELLO", "4"],
        ["HELLO", "x"],
        ["HELLO", "2", "NOPE"],
        ["HELLO", "2", "SETNAME", "a b"],
        ["HELLO", "2", "AUTH", "x", "y"],
      ],
      [["AUTH", "x"], ["AUTH", "default", "x"], ["AUTH", "a", "b"], ["AUTH", "a", "b", "c"], ["AUTH"]],
      [
        ["CLIENT", "GETNAME"],
        ["CLIENT", "SETNAME", "n"],
        ["CLIENT", "GETNAME"],
        ["CLIENT", "SETNAME", "a b"],
        ["CLIENT", "GETREDIR"],
      ],
      [
        ["CLIENT"],
        ["CLIENT", "NONE"],
        ["CLIENT", "KILL", "1.2.3.4:5"],
        ["CLIENT", "KILL", "ID", "0"],
        ["CLIENT", "KILL", "TYPE", "x"],
        ["CLIENT", "KILL", "NOPE", "x"],
      ],
      [
        ["CLIENT", "NO-EVICT", "on"],
        ["CLIENT", "NO-EVICT", "x"],
        ["CLIENT", "LIST", "TYPE", "x"],
        ["CLIENT", "LIST", "TYPE", "pubsub"],
        ["CLIENT", "UNBLOCK", "999"],
      ],
      [
        ["COMMAND", "NONE"],
        ["COMMAND", "COUNT", "x"],
        ["COMMAND", "INFO", "nonesuch"],
        ["COMMAND", "GETKEYS", "SET", "a", "b"],
        ["COMMAND", "GETKEYS", "MSET", "a", "1", "b", "2"],
      ],
      [
        ["COMMAND", "GETKEYS", "PING"],
        ["COMMAND", "GETKEYS", "NONE"],
        ["COMMAND", "GETKEYS", "GET"],
        ["COMMAND", "GETKEYS"],
        ["COMMAND", "LIST", "FILTERBY", "PATTERN", "hsetn*"],
      ],
      [
        ["CONFIG", "GET", "save"],
        ["CONFIG", "GET", "MAXMEMORY-POLIC?"],
        ["CONFIG", "GET"],
        ["CONFIG", "NONE"],
        ["CONFIG", "RESETSTAT"],
        ["CONFIG", "GET", "nonesuch"],
      ],
      [
        // Earlier commands may have been slow.
        ["CONFIG", "SET", "slowlog-log-slower-than", "10000000"],
        ["SLOWLOG", "RESET"],
        ["SLOWLOG", "LEN"],
        ["SLOWLOG", "GET"],
        ["LATENCY", "LATEST"],
        ["LATENCY", "RESET"],
        ["LATENCY", "HISTORY", "x"],
      ],
      [
        ["MEMORY", "USAGE", "none"],
        ["MEMORY", "NONE"],
        ["MEMORY", "USAGE"],
        ["CLUSTER", "INFO"],
        ["WAIT", "0", "0"],
        ["WAIT", "x", "0"],
        ["WAIT", "0", "x"],
        ["WAIT", "0", "-1"],
      ],
      [
        ["MULTI"],
        ["PING"],
        ["SET", "k", "v"],
        ["EXEC"],
        ["MULTI"],
        ["NONESUCH"],
        ["EXEC"],
        ["EXEC"],
        ["DISCARD"],
        ["MULTI"],
        ["MULTI"],
        ["RESET"],
        ["EXEC"],
      ],
      [["NONESUCH", "a", "b"], ["GET"], ["ACL", "WHOAMI"], ["READONLY", "x"]],
      [
        ["CONFIG", "SET", "hash-max-ziplist-value", "10"],
        ["CONFIG", "GET", "hash-max-listpack-value"],
        ["CONFIG", "SET", "maxmemory", "10mb", "hz", "x"],
        ["CONFIG", "GET", "maxmemory"],
        ["CONFIG", "SET", "maxmemory", "10mb"],
        ["CONFIG", "GET", "maxmemory"],
        ["CONFIG", "SET", "maxmemory", "0", "maxmemory", "1"],
        ["CONFIG", "SET", "maxmemory", "0"],
        ["CONFIG", "SET", "maxmemory"],
        ["CONFIG", "SET", "nonesuch", "1"],
        ["CONFIG", "SET", "daemonize", "yes"],
      ],
      [
        ["CLIENT", "TRACKING", "x"],
        ["CLIENT", "TRACKING", "ON", "PREFIX", "a"],
        ["CLIENT", "TRACKING", "ON", "REDIRECT", "999"],
        ["CLIENT", "TRACKING", "ON", "OPTIN", "OPTOUT"],
        ["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "ab", "PREFIX", "a"],
        ["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "ab", "NOLOOP"],
        ["CLIENT", "TRACKING", "ON"],
        ["CLIENT", "TRACKINGINFO"],
        ["CLIENT", "GETREDIR"],
        ["CLIENT", "CACHING", "YES"],
        ["CLIENT", "TRACKING", "OFF"],
        ["CLIENT", "CACHING", "YES"],
      ],
    ];
    for (const session of sessions) {
      for (const words of session) {
        const ours = await clients[0].run(...words);
        const theirs = await clients[1].run(...words);
        expect.soft(ours, words.join(" ")).toBe(theirs);
      }
    }
  });

  it("returns the same replies in all databases", async () => {
    const { pair } = await both();
    const clients = [await pair(), await pair()];
    const chance = new Chance(SEED);
    const key = (): string => chance.pick(["a", "b", "c"]);
    const index = (): string => chance.pick(["0", "1", "2", "2", "3", "15", "16", "-1", "x"]);
    const commands: (() => string[])[] = [
      () => ["SELECT", index()],
      () => ["SET", key(), String(chance.below(100))],
      () => ["RPUSH", key(), "x"],
      () => ["GET", key()],
      () => ["DEL", key()],
      () => ["MOVE", key(), index()],
      () => ["COPY", key(), key(), "DB", index(), ...(chance.below(2) === 0 ? ["REPLACE"] : [])],
      () => ["RENAME", key(), key()],
      () => ["TYPE", key()],
      () => ["DBSIZE"],
      () => chance.pick([["SWAPDB", index(), index()], ["FLUSHDB"], ["DBSIZE"], ["DBSIZE"]]),
      () => (chance.below(5) === 0 ? ["FLUSHALL"] : ["EXISTS", key()]),
      () => ["EVAL", "redis.call('SELECT', ARGV[1]); return redis.call('GET', KEYS[1])", "1", key(), index()],
      () => ["MULTI"],
      () => ["EXEC"],
    ];
    const isQueueing = [false, false];
    for (let step = 0; step < 3000; step++) {
      const who = chance.below(2);
      const words = chance.pick(commands)();
      // SELECT is refused in a transaction.
      if (words[0] === "SELECT" && isQueueing[who] === true) continue;
      if (words[0] === "MULTI") isQueueing[who] = true;
      if (words[0] === "EXEC") isQueueing[who] = false;
      const ours = await clients[who]![0].run(...words);
      const theirs = await clients[who]![1].run(...words);
      expect(ours, `${step}: ${words.join(" ")}`).toBe(theirs);
    }
  });

  it("returns replies of the same types to HELLO, COMMAND and others, in both protocols", async () => {
    const { pair } = await both();
    const [ours, theirs] = await pair();
    const ask = async (...words: string[]): Promise<[unknown, unknown]> => {
      ours.send(words);
      theirs.send(words);
      return [shape(await ours.wire()), shape(await theirs.wire())];
    };
    for (const protocol of ["2", "3"]) {
      for (const words of [
        ["HELLO", protocol],
        ["COMMAND", "COUNT"],
        ["COMMAND", "INFO", "get"],
        ["COMMAND", "INFO", "get", "nonesuch"],
        ["CLIENT", "TRACKINGINFO"],
        ["CLIENT", "INFO"],
        ["INFO", "server"],
        ["TIME"],
        ["LASTSAVE"],
        ["ROLE"],
        ["CONFIG", "GET", "maxmemory"],
      ]) {
        const [mine, redis] = await ask(...words);
        expect.soft(mine, words.join(" ")).toEqual(redis);
      }
      // Redis returns more fields, such as the complexity. Compare only the common ones.
      const mine = await ours.run("COMMAND", "DOCS", "get");
      const redis = await theirs.run("COMMAND", "DOCS", "get");
      const known = '"group" "string"';
      expect(mine).toContain(known);
      expect(redis).toContain(known);
      const argument =
        protocol === "3" ? '"arguments" [{"name" "key" "type" "key"' : '"arguments" [["name" "key" "type" "key"';
      expect(mine).toContain(argument);
      expect(redis).toContain(argument);
    }
  });

  it("closes the connection with the same protocol errors", async () => {
    const { pair } = await both();
    const streams = [
      "*1\r\n!1\r\n",
      "*x\r\n",
      "*01\r\n$4\r\nPING\r\n",
      "*1\r\n$-1\r\n",
      "*1\r\n$x\r\n",
      "*1\r\n$999999999999\r\n",
      "*99999999999\r\n",
      "*1\r\nPING\r\n",
      'SET a "b\r\n',
      "SET a 'b'c\r\n",
      `${encode(["SET", "a", "1"])}${encode(["GET", "a"])}*2\r\n$3\r\nGET\r\n:1\r\n`,
      "POST / HTTP/1.1\r\n",
      "Host: x\r\n",
      "x".repeat(70_000),
    ];
    for (const stream of streams) {
      const clients = await pair();
      for (const client of clients) client.write(stream);
      const ours = await clients[0].end();
      const theirs = await clients[1].end();
      expect(ours, JSON.stringify(stream.slice(0, 40))).toBe(theirs);
    }
  });

  it("accepts the same unusual requests", async () => {
    const { pair } = await both();
    const streams = [
      "\r\n\r\nPING\r\n",
      "*0\r\n*-5\r\nPING\n",
      "  PING   a  \n",
      '"PING" "\\x61\\n"\n',
      "ECHO 'a\\'b'\r\n",
      "*1\r\n$4\r\nping\r\n",
    ];
    for (const stream of streams) {
      const clients = await pair();
      for (const client of clients) client.write(stream);
      expect(await clients[0].reply(), JSON.stringify(stream)).toBe(await clients[1].reply());
    }
  });
});

// The flag "grows", compared with the commands that Redis rejects when it is out of memory, and "no-script".

import { type CommandDefinition, commandTable, defineModule, mayGrow } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { RespClient } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { exchange } from "./compare.ts";
import { hasReference, RedisServer } from "./redis-server.ts";
import type { Wire } from "./wire.ts";

const table = commandTable([redisModule]);
const grows = ({ flags }: CommandDefinition): boolean => flags.includes("grows");

/** Commands specific to Quorate that increase the size of the state. */
const OWN = [
  "COUNTER.ADD",
  "ELECTION.STAND",
  "FEED.CREATE",
  "FEED.RESTART",
  "LOCK.TRY",
  "LOCK.WAIT",
  "PANEL.SET",
  "RATE.TAKE",
  "SEMAPHORE.TRY",
  "SEMAPHORE.WAIT",
  "SESSION.OPEN",
  "TIMER.AT",
  "TIMER.SET",
  "VOTE.OPEN",
];

/**
 * The commands that run scripts. Quorate gives them the flag "grows", so that they are refused when the memory is full, but Redis
 * does not give them its equivalent flag `denyoom`. Redis can check each command that a script calls, whereas a Quorate server
 * must decide before the script enters the log.
 */
const SCRIPTS = ["EVAL", "EVALSHA", "FCALL"];

const FORBIDDEN = ["connection", "no-multi", "no-script"] as const;

describe.skipIf(!hasReference())('the flag "grows" of Redis\'s commands', () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await RedisServer.start();
  });

  it("is set exactly for commands that Redis rejects when it is out of memory", async () => {
    const client = await RespClient.connect(server.port);
    const names = [...table.keys()];
    const [infos] = await exchange(client, [["COMMAND", "INFO", ...names]]);
    client.close();
    let compared = 0;
    for (const [at, info] of itemsOf(infos!).entries()) {
      if (info.value === null) continue;
      // The subcommands of a command, such as XGROUP CREATE, have flags of their own.
      const flags = [info, ...itemsOf(itemsOf(info)[9]!)].flatMap((each) =>
        itemsOf(itemsOf(each)[2]!).map(({ value }) => value),
      );
      const command = table.get(names[at]!)!;
      expect(grows(command), `${command.name}: the flags in Redis are ${flags.join(" ")}`).toBe(
        flags.includes("denyoom") || SCRIPTS.includes(command.name),
      );
      const isForbidden = FORBIDDEN.some((flag) => command.flags.includes(flag));
      expect(isForbidden, `${command.name} in a script`).toBe(flags.includes("noscript"));
      compared++;
    }
    expect(compared).toBeGreaterThan(130);
  });
});

const itemsOf = ({ value }: Wire): readonly Wire[] => (Array.isArray(value) ? value : []);

describe('the flag "grows" of other commands', () => {
  it("is set for commands that add data", () => {
    const own = [...table.values()].filter(({ name }) => name.includes(".") && !name.startsWith("USER."));
    expect(
      own
        .filter(grows)
        .map(({ name }) => name)
        .sort(),
    ).toEqual(OWN);
  });

  it("is set for writes only", () => {
    for (const command of table.values()) if (grows(command)) expect(command.flags, command.name).toContain("write");
  });

  it("is set for all writes of a module that do not clear it", () => {
    const { families } = defineModule({
      name: "auction",
      commands: {
        bid: () => 1,
        close: { grows: false, run: () => 1 },
        best: { readonly: true, run: () => 1 },
      },
    });
    expect(families[0]!.commands.map(({ flags }) => flags)).toEqual([["write", "grows"], ["write"], ["readonly"]]);
  });
});

describe("mayGrow", () => {
  const may = (line: string): boolean => {
    const [name, ...args] = line.split(" ");
    return mayGrow(table, table.get(name!.toLowerCase())!, args);
  };

  it('returns true if a nested command has the flag "grows"', () => {
    expect(may("TXN.EXEC 0 2 DEL a 2 GET b")).toBe(false);
    expect(may("TXN.EXEC 0 2 DEL a 3 SET b 1")).toBe(true);
    expect(may("TXN THEN 2 DEL a ELSE 3 SET b 1")).toBe(true);
    expect(may("FENCE server 1 DEL a")).toBe(false);
    expect(may("FENCE server 1 FENCE server 1 LPUSH a x")).toBe(true);
    expect(may("TIMER.SET t 5 DEL a")).toBe(true);
  });
});

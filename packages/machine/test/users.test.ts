import { redisModule } from "@quorate/redis/module";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { rulesPermit } from "../src/access/permissions.ts";
import { commandTable, defineModule, type Reply, ruleNamesIn, userChanges } from "../src/index.ts";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
const TOKEN = "6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b";
const ROOT = `USER.SET root HASH ${HASH} +@all`;

describe("a user", () => {
  it("rejects plain secrets", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    for (const option of ["PASSWORD", "TOKEN"]) {
      expect(driver.cli(`USER.SET ann ${option} swordfish`)).toMatch(/^\(error\) ERR plain secrets are not allowed/);
    }
    expect(driver.cli("USER.LIST")).toBe('1) "root"');
    expect(driver.entries().some(([, record]) => record.includes("swordfish"))).toBe(false);
  });

  it("is not part of the change log", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    driver.cli("USER.SET ann +@read");
    expect(driver.cli("CHANGES.READ 1")).not.toMatch(/root|ann/);
  });

  it("survives FLUSHALL", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    driver.cli("FLUSHALL");
    expect(driver.cli("USER.LIST")).toBe('1) "root"');
  });

  it("cannot be changed by a nested command", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    for (const line of [
      "TXN THEN 3 USER.SET root +@all",
      "TIMER.SET t 1000 USER.DROP root",
      "TXN.EXEC 0 2 USER.DROP root",
    ])
      expect(driver.cli(line)).toMatch(/cannot be run inside of another command/);
    driver.cli("LOCK.TRY server me 1000");
    expect(driver.cli("FENCE server 1 USER.GET root")).toMatch(/cannot be run inside of another command/);
  });

  it("does not share tokens with other users", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    driver.cli(`USER.SET ann TOKENHASH ${TOKEN}`);
    expect(driver.cli(`USER.SET bob TOKENHASH ${TOKEN}`)).toMatch(/the token belongs to another user/);
    expect(driver.cli(`USER.OF ${TOKEN}`)).toBe('"ann"');
    expect(driver.cli(`USER.SET ann REVOKE ${TOKEN}`)).toBe("OK");
    expect(driver.cli(`USER.OF ${TOKEN}`)).toBe("(nil)");
    driver.cli(`USER.SET ann TOKENHASH ${TOKEN}`);
    driver.cli("USER.DROP ann");
    expect(driver.cli(`USER.OF ${TOKEN}`)).toBe("(nil)");
    expect(driver.cli(`USER.SET bob TOKENHASH ${TOKEN}`)).toBe("OK");
  });

  it("rejects an unknown category", () => {
    const driver = new Driver();
    driver.cli(ROOT);
    expect(driver.cli("USER.SET ann -@wirte")).toMatch(/Unknown command or category name/);
    const bid = defineModule({ name: "auction", commands: { bid: () => "ok" } });
    const withModule = new Driver({ modules: [bid] });
    withModule.cli(ROOT);
    expect(withModule.cli("USER.SET ann +@auction")).toBe("OK");
  });

  it("is rejected if the maximum number of users is reached", () => {
    const driver = new Driver({ config: { usersMax: 2 } });
    driver.cli(ROOT);
    expect(driver.cli("USER.SET ann +@read")).toBe("OK");
    expect(driver.cli("USER.SET bob +@read")).toMatch(/the maximum of 2 users is reached/);
    expect(driver.cli("USER.SET ann -@read")).toBe("OK");
  });

  it("increases the revision with every successful change", () => {
    const driver = new Driver();
    expect(driver.cli("USER.REVISION")).toBe("(integer) 0");
    driver.cli(ROOT);
    driver.cli("USER.DROP root");
    driver.cli("USER.DROP carol");
    expect(driver.cli("USER.REVISION")).toBe("(integer) 1");
  });
});

describe("the set of users", () => {
  const name = fc.constantFrom("ann", "bob", "root");
  const option = fc.constantFrom(
    "RESET",
    "ON",
    "OFF",
    "NOPASSWORDS",
    "NOTOKENS",
    `HASH ${HASH}`,
    "+@all",
    "+@admin",
    "-@admin",
    "+@read",
    "-@all",
  );
  const set = fc
    .tuple(name, fc.array(option, { maxLength: 4 }))
    .map(([who, all]) => `USER.SET ${who} ${all.join(" ")}`);
  const drop = name.map((who) => `USER.DROP ${who}`);

  it("always includes one that can sign in and administer users", async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(set, drop), { maxLength: 40 }), (lines) => {
        const driver = new Driver();
        let closed = false;
        for (const line of lines) {
          driver.cli(line);
          const users = namesOf(driver).map((who) => userOf(driver, who));
          closed ||= users.length > 0;
          expect(driver.cli("USER.REVISION") === "(integer) 0").toBe(!closed);
          const administrators = users.filter(
            (user) =>
              user.state === "on" &&
              user.secrets > 0 &&
              user.rules.findLast((rule) => /^.@(all|admin|dangerous)$/.test(rule))?.[0] === "+",
          );
          expect(administrators.length > 0).toBe(closed);
        }
      }),
    );
  });
});

describe("categories", () => {
  const table = commandTable([redisModule]);

  it("include every command, and `admin` exactly the administrative ones", () => {
    const administrative =
      /^(USER|TENANT)\.|^SESSION\.(LIST|END)$|^SETTING\.SET$|^PANEL\.(GRANT|REVOKE)$|^EVICTION\.TOUCH$|^(MEMBER|LEVEL|AUDIT|WORK|SUBSCRIBERS)\.|^BACKUP\.DUE$|^PART$|^RESUME$|^SYNC\.(OPEN|READ)$/;
    for (const command of table.values()) {
      const categories = command.categories;
      expect(categories.length, command.name).toBeGreaterThan(0);
      expect(categories.includes("admin"), command.name).toBe(administrative.test(command.name));
      if (categories.includes("admin")) expect([["admin"], ["admin", "audit"]]).toContainEqual(categories);
      else expect(categories.length, command.name).toBeGreaterThan(1);
    }
  });

  it("have the names of Redis", () => {
    const known = ruleNamesIn(table);
    const wanted = "admin connection dangerous hash keyspace list read set sortedset string transaction write";
    expect(wanted.split(" ").filter((category) => !known.has(`@${category}`))).toEqual([]);
    const of = (command: string): readonly string[] => table.get(command)!.categories;
    expect(of("zadd")).toEqual(["write", "sortedset"]);
    expect(of("flushall")).toEqual(["write", "dangerous", "keyspace"]);
    expect(of("txn.exec")).toEqual(of("exec"));
    expect(of("fence")).toEqual(["connection", "lease"]);
    expect(of("lock.try")).toEqual(["write", "lease", "lock"]);
  });

  it("are permitted by the last rule that covers them", () => {
    const permits = (rules: string): boolean => rulesPermit(rules.split(" "), table.get("set")!);
    expect(["+@read +@string", "-@write +@all", "-@write +set"].map(permits)).toEqual([true, true, true]);
    expect(["+@read", "+@all -@write", "+set -@all"].map(permits)).toEqual([false, false, false]);
  });
});

describe("commandsWithin", () => {
  const table = commandTable([redisModule]);
  const within = (line: string): readonly (readonly string[])[] => {
    const [command, ...args] = line.split(" ");
    return table.get(command!.toLowerCase())!.within!(args);
  };

  it("returns the nested commands of every command that runs others", async () => {
    expect(within("FENCE server 1 SET a 1")).toEqual([["SET", "a", "1"]]);
    expect(within("TIMER.SET t 5 DEL a")).toEqual([["DEL", "a"]]);
    expect(within("TIMER.AT t 5 DEL a")).toEqual([["DEL", "a"]]);
    expect(within("TXN IF EXISTS a THEN 2 GET a ELSE 2 DEL a")).toEqual([
      ["GET", "a"],
      ["DEL", "a"],
    ]);
    expect(within("TXN.EXEC 1 a 7 2 GET a 1 DBSIZE")).toEqual([["GET", "a"], ["DBSIZE"]]);
    for (const command of table.values()) {
      if (command.within === undefined) continue;
      await fc.assert(fc.property(fc.array(fc.string()), (args) => Array.isArray(command.within?.(args))));
    }
  });

  it("is defined for every command that takes other commands", () => {
    const takers = [...table.values()].filter(({ syntax }) => /\bcommand \[argument/.test(syntax));
    expect(takers.map(({ name }) => name).sort()).toEqual([
      "FENCE",
      "IMPORT.APPLY",
      "ONCE",
      "RECEIPT.RUN",
      "TIMER.AT",
      "TIMER.SET",
      "TXN",
      "TXN.EXEC",
      "TXN.EXEC_RO",
      "VOTE.OPEN",
    ]);
    for (const command of takers) expect(command.within, command.name).toBeDefined();
  });
});

describe("userChanges", () => {
  it("never includes a secret in an error", () => {
    for (const words of [
      ["USER.SET", "ann", "PASSWROD", "swordfish"],
      ["USER.SET", "ann", "ON", "swordfish"],
      ["USER.SET", "sword fish"],
    ]) {
      expect(() => userChanges(words)).toThrow(/^(?!.*swordfish).*$/);
      expect(() => userChanges(words)).toThrow();
    }
  });

  it("returns the positions of the secrets", () => {
    expect(userChanges(["USER.SET", "ann", "on", "password", "pw", "Token", "tk"])).toEqual([
      { kind: "on" },
      { kind: "password", at: 3, value: "pw" },
      { kind: "token", at: 5, value: "tk" },
    ]);
  });
});

function namesOf(driver: Driver): readonly string[] {
  const reply = driver.run("USER.LIST");
  return reply.kind === "array" ? reply.items.map((item) => (item.kind === "bulk" ? item.value : "")) : [];
}

function userOf(driver: Driver, name: string): { state: string; secrets: number; rules: string[] } {
  const reply = driver.run("USER.GET", name);
  if (reply.kind !== "map") throw new Error(`no user ${name}`);
  const textsOf = (value: Reply): string[] =>
    value.kind === "array" ? value.items.flatMap(textsOf) : value.kind === "bulk" ? [value.value] : [];
  const field = (wanted: string): string[] =>
    textsOf(reply.entries.find(([label]) => textsOf(label)[0] === wanted)![1]);
  return {
    state: field("state")[0]!,
    secrets: field("passwords").length + field("tokens").length,
    rules: field("rules"),
  };
}

describe("a script that an administrator calls", () => {
  const GRANT = "PANEL.GRANT mine 1 THRESHOLD 1 OPENER eve +@all";
  const counted = (line: string): string => `${line.split(" ").length} ${line}`;
  function asRoot(): Driver {
    const driver = new Driver();
    for (const line of [ROOT, "USER.SET eve"]) driver.cli(line);
    driver.user = "root";
    driver.cli("PANEL.SET mine VOTERS root");
    return driver;
  }
  const inScript = (line: string): string => `EVAL "return redis.call(unpack(ARGV))" 0 ${line}`;

  it("runs no administrative command", () => {
    const driver = asRoot();
    const names = [...driver.machine.commands.values()].flatMap(({ categories, examples }) =>
      categories.includes("admin") ? examples.map(({ run }) => run) : [],
    );
    const administrative = names.filter((line) =>
      driver.machine.commands.get(line.split(" ")[0]!.toLowerCase())?.categories.includes("admin"),
    );
    expect(administrative.length).toBeGreaterThan(30);
    expect(administrative.filter((line) => !/not allowed from script/.test(driver.cli(inScript(line))))).toEqual([]);
  });

  it.each([
    `TXN THEN ${counted(GRANT)}`,
    `TIMER.SET t 1 ${GRANT}`,
    `TIMER.SET t 1 TIMER.SET u 1 ${GRANT}`,
    `VOTE.OPEN mine s 1 ELSE ${counted(GRANT)}`,
    `TIMER.SET t 1 VOTE.OPEN mine s 1 ELSE ${counted(GRANT)}`,
  ])("cannot pass one on with %s", (line) => {
    const panelAfter = (first: string): string => {
      const driver = asRoot();
      driver.cli(first);
      driver.passDeadlines(1000);
      return driver.cli("PANEL.GET mine");
    };
    expect(panelAfter(line)).toContain('"eve"');
    expect(panelAfter(inScript(line))).not.toContain('"eve"');
  });
});

// Tests ACL rules compared with a real Redis, the user `default`, and what tenants and restricted users learn without a command.
import { tenantPrefix } from "@quorate/machine";
import { tokenHash } from "@quorate/server";
import { RespClient, SEED, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { SERVER_CATEGORIES } from "../../src/module/rule-facts.ts";
import { SERVER_COMMANDS } from "../../src/server/router.ts";
import { hasReference, RedisServer } from "../module/compare/redis-server.ts";
import { examplesOf } from "../module/hostile-commands.ts";
import { COMMANDS } from "../module/paths.ts";
import { openTestServer } from "./open-server.ts";

const say = (client: RespClient, line: string): Promise<string> => client.run(...line.split(" "));

async function open(lines: readonly string[], required = false) {
  const { connect, replica } = await openTestServer({ makeAccess: (solo) => createTestAccess(solo, { required }) });
  const root = await connect();
  for (const line of lines) expect(await say(root, line), line).toBe("OK");
  const as = async (user: string): Promise<RespClient> => {
    const client = await connect();
    expect(await say(client, `HELLO 3 AUTH ${user} secret`)).not.toMatch(/^-/);
    return client;
  };
  return { as, connect, replica, root };
}

describe.skipIf(!hasReference())("ACL DRYRUN compared with Redis 7.4", () => {
  /**
   * Matches the commands for which the ACL check is not compared with Redis, because Quorate is stricter: it requires the
   * permission for all keys. For SORT with patterns, Redis requires that too, but only when the command runs, not in ACL DRYRUN.
   */
  const STRICTER = /^(FLUSHALL|FLUSHDB|RANDOMKEY|SWAPDB|SORT .* (BY|GET) )/;
  /** Matches the commands that are not compared because Redis 7.4 does not have them. */
  const NEWER = /^(DELEX|DELIFEQ|HGETDEL|HGETEX|HSETEX|MSETEX|SET .* IFEQ )/;

  async function differences(
    real: RespClient,
    own: RespClient,
    rules: readonly string[],
    lines: readonly (readonly string[])[],
  ) {
    for (const client of [real, own])
      expect(await client.run("ACL", "SETUSER", "u", "reset", ...rules), rules.join(" ")).toBe("OK");
    const found: string[] = [];
    for (const words of lines) for (const client of [real, own]) client.send(["ACL", "DRYRUN", "u", ...words]);
    for (const words of lines) {
      const expected = await real.reply();
      const actual = await own.reply();
      if (!expected.startsWith("-ERR") && (expected === "OK") !== (actual === "OK"))
        found.push(`${rules.join(" ")}: ${words.join(" ").slice(0, 60)}: ${actual}`);
    }
    return found;
  }

  it("permits the same commands for each category, each access to keys, and random rules", async () => {
    const server = await RedisServer.start();
    const real = await RespClient.connect(server.port);
    const { root: own } = await open([]);
    const examples = COMMANDS.filter(({ name }) => !name.includes(".")).flatMap((command) =>
      examplesOf(command).filter(
        (words) => words[0] === command.name && ![STRICTER, NEWER].some((each) => each.test(words.join(" "))),
      ),
    );
    const ofServer = [...SERVER_CATEGORIES.keys()].flatMap((name) =>
      [[], ["a"], ["a", "b"], ["a", "b", "c"]].map((args) => [...name.split("|"), ...args]),
    );
    const lines = [...examples, ...ofServer];
    const categories =
      "keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow blocking dangerous connection transaction scripting".split(
        " ",
      );
    const rule = fc.oneof(
      fc
        .tuple(
          fc.constantFrom("+", "-"),
          fc.constantFrom(
            ...categories.map((each) => `@${each}`),
            "get",
            "set",
            "client",
            "client|id",
            "config|set",
            "xgroup",
            "script|load",
          ),
        )
        .map((parts) => parts.join("")),
      fc.constantFrom("~a*", "%R~[b-m]*", "%W~?", "%R~*s*", "%W~*e*", "&news", "&a*"),
    );
    const selector = fc.array(rule, { maxLength: 8 });
    const users = fc.tuple(fc.constantFrom("+@all", "-@all"), selector, fc.array(selector, { maxLength: 2 }));
    const ruleSets = [
      ...categories.map((category) => ["~*", "&*", `+@${category}`]),
      ...["%R~*", "%W~*", "resetkeys"].map((keys) => ["+@all", keys]),
      ...[..."abcdefghijklmnopqrstuvwxyz"].map((letter) => ["+@all", `%R~${letter}*`, `%W~[^${letter}]*`]),
      ...(await fc.sample(users, { numRuns: 20, seed: SEED })).map(([all, first, others]) => [
        all,
        ...first,
        ...others.map((each) => `(${each.join(" ")})`),
      ]),
    ];
    const found: string[] = [];
    for (const rules of ruleSets) found.push(...(await differences(real, own, rules, lines)));
    await server.stop();
    expect(found.slice(0, 60)).toEqual([]);
  });
});

describe("rules", () => {
  it("know each command of the server with its subcommands", () => {
    const names = [...SERVER_COMMANDS.values()].flatMap(({ name, subcommands = [] }) =>
      SERVER_CATEGORIES.has(name.toLowerCase())
        ? []
        : subcommands.length > 0
          ? subcommands.map((each) => `${name}|${each}`)
          : [name],
    );
    const known = [...SERVER_CATEGORIES.keys()].flatMap((name) => [name, name.split("|")[0]]);
    expect(names.filter((name) => !known.includes(name.toLowerCase()))).toEqual([]);
  });

  it("cover the commands of Quorate that do the same as those of Redis", async () => {
    const { as } = await open([
      "ACL SETUSER ann on >secret ~* +@all -acl -config",
      "ACL SETUSER bob on >secret ~* +@all -@dangerous",
    ]);
    for (const client of [await as("ann"), await as("bob")])
      for (const line of [
        "USER.SET eve +@all",
        "USER.RULES eve +@all",
        "USER.DROP default",
        "USER.GET default",
        "SETTING.SET memory-limit 1 noeviction",
      ])
        expect(await say(client, line)).toMatch(/^-NOPERM/);
  });

  it("keep one hash for a password that is set again, and never log a plain one", async () => {
    const { replica, root } = await open([]);
    const submitted: string[] = [];
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => {
      submitted.push(Buffer.concat(submission.words).toString());
      submit(submission, answer);
    };
    for (let time = 0; time < 12; time++) expect(await say(root, "ACL SETUSER ann on >classified")).toBe("OK");
    for (const line of ["ACL SETUSER ann <classified", "CONFIG SET requirepass classified"])
      expect(await say(root, line)).toBe("OK");
    await root.run("ACL", "SETUSER", "ann", "(+get >classified)");
    await root.run("ACL", "SETUSER", "ann", "on >classified ~*");
    await root.run("ACL", "SETUSER", "ann", "(+get", "+set >classified)");
    for (const line of [
      "ACL SETUSER >classified",
      "TXN THEN 3 USER.RULES ann >classified",
      "TXN THEN 4 ACL SETUSER ann >classified",
      "TIMER.SET rotation 1000 CONFIG SET requirepass classified",
    ])
      expect(await say(root, line)).toContain("ERR");
    expect(submitted.join()).not.toContain("classified");
  });

  it("do not show whether another key exists by a long command that waits", async () => {
    const { as } = await open(["ACL SETUSER ann on >secret ~own +@all"]);
    const keys = ["own", ...Array<string>(1100).fill("foreign")];
    expect(await (await as("ann")).run("BLPOP", ...keys, "0.05")).toContain("NOPERM");
  });

  it("hide the other keys in SCAN, notifications and tracking", async () => {
    const { as, root } = await open(["ACL SETUSER ann on >secret ~own:* &* +@all -@admin"]);
    const ann = await as("ann");
    for (const line of ["PSUBSCRIBE __key*", "CLIENT TRACKING ON BCAST"]) await say(ann, line);
    const reader = await as("ann");
    for (const line of ["CLIENT TRACKING ON", "GET classified"]) await say(reader, line);
    await say(root, "MSET classified 1 own:a 1");
    for (const client of [ann, reader])
      for (const words of [["KEYS", "*"], ["SCAN", "0"], ["CHANGES.READ", "1"], ["QUIT"]]) client.send(words);
    const heard = await ann.end();
    const read = await reader.end();
    expect(heard).toMatch(/__keyspace@0__:own:a/);
    expect(heard + read).not.toContain("classified");
  });
});

it("a connection is not signed in as a later user of its name, also within one commit", async () => {
  const { as, root } = await open(["ACL SETUSER ann on >secret +get ~*"]);
  const idle = await as("ann");
  root.send(["ACL", "DELUSER", "ann"]);
  root.send(["ACL", "SETUSER", "ann", "on", `#${tokenHash("other")}`, "+@all", "~*", "&*"]);
  expect([await root.reply(), await root.reply()]).toEqual([":1", "OK"]);
  expect(await say(idle, "SET a 1")).toMatch(/^-NOAUTH/);
  expect([await say(idle, "AUTH ann other"), await say(idle, "SET a 1")]).toEqual(["OK", "OK"]);
});

it("MONITOR and SLOWLOG show no secret inside any command that contains others", async () => {
  const { connect, root } = await open(["CONFIG SET slowlog-log-slower-than 0", "CONFIG SET slowlog-max-len 1000"]);
  const monitor = await connect();
  await say(monitor, "MONITOR");
  const secrets = ["USER.SET a PASSWORD hunter2", "user.rules a >hunter2", "ACL SETUSER a >hunter2", "AUTH hunter2"];
  const wrappers = COMMANDS.filter(({ within }) => within !== undefined);
  expect(wrappers.length).toBeGreaterThan(4);
  for (const { name } of wrappers) {
    for (const secret of [...secrets, "HELLO 3 AUTH a hunter2", "CONFIG SET requirepass hunter2"]) {
      await say(root, `${name} THEN ${secret.split(" ").length} ${secret}`);
      expect((await monitor.reply()) + (await say(root, "SLOWLOG GET -1"))).not.toContain("hunter2");
      await monitor.reply();
    }
  }
});

describe("the user default", () => {
  it("keeps a cluster open beside other users, until it gets a password, and opens it again", async () => {
    const { connect, replica, root } = await open(["ACL SETUSER ann on >secret ~* +get"]);
    const old = await connect();
    const subscriber = await connect();
    await say(subscriber, "SUBSCRIBE news");
    expect([await say(old, "SET a 1"), replica.stats()?.isOpenDespiteUsers]).toEqual(["OK", true]);
    expect(await say(root, "ACL SETUSER default >secret")).toBe("OK");
    expect(await say(old, "GET a")).toMatch(/^-NOAUTH/);
    await subscriber.end();
    expect(replica.stats()?.isOpenDespiteUsers).toBe(false);
    expect(await say(root, "ACL SETUSER default nopass -set")).toBe("OK");
    expect([await say(old, "EXISTS a"), await say(old, "SET a 2")]).toEqual([":1", expect.stringMatching(/^-NOPERM/)]);
  });

  it("is not created by USER.SET, nor by a later ACL SETUSER", async () => {
    const { connect } = await open([
      "USER.SET root PASSWORD secret +@all",
      "AUTH root secret",
      "ACL SETUSER ann on nopass",
    ]);
    expect(await say(await connect(), "PING")).toMatch(/^-NOAUTH/);
  });

  it("and other users without a password are refused where sign-in is required", async () => {
    const { connect, replica } = await open([], true);
    const words = ["USER.RULES", "ann", "on", "nopass", "+@all"].map((word) => Buffer.from(word));
    await new Promise((resolve) => replica.submit({ words, user: "", notAfter: replica.now() + 10_000 }, resolve));
    const client = await connect();
    expect(await say(client, "PING")).toMatch(/^-NOAUTH/);
    for (const line of ["AUTH ann x", "AUTH default x", "AUTH x"])
      expect(await say(client, line)).toMatch(/^-WRONGPASS/);
  });
});

describe("the clients of a tenant", () => {
  const TENANTS = [
    ...["USER.SET root PASSWORD secret +@all", "AUTH root secret", "TENANT.SET shop", "TENANT.SET blog"],
    ...["USER.SET ann PASSWORD secret +@all TENANT shop", "USER.SET bob PASSWORD secret +@all TENANT blog"],
  ];

  it("get only its messages, notifications and invalidations, and see only its clients", async () => {
    const { as } = await open(TENANTS);
    const users = ["ann", "bob", "root"];
    const listeners = await Promise.all(users.map(as));
    for (const [at, client] of listeners.entries())
      for (const line of [
        `CLIENT SETNAME of-${users[at]}`,
        `SUBSCRIBE of-${users[at]}`,
        "SUBSCRIBE news",
        "SSUBSCRIBE news",
        "PSUBSCRIBE *",
        "PSUBSCRIBE __key*",
        "CLIENT TRACKING ON BCAST",
      ])
        await say(client, line);
    for (const user of users) {
      const client = await as(user);
      expect(await say(client, `PUBLISH news of-${user}`)).toBe(":2");
      for (const line of [`SPUBLISH news of-${user}`, `SET of-${user} 1`]) await say(client, line);
    }
    for (const [at, client] of listeners.entries()) {
      for (const words of [["PUBSUB", "CHANNELS"], ["KEYS", "*"], ...(at < 2 ? [["CLIENT", "LIST"]] : []), ["QUIT"]])
        client.send(words);
      const heard = await client.end();
      expect(new Set(heard.match(/of-[a-z]+/g))).toEqual(new Set([`of-${users[at]}`]));
      for (const word of ["smessage", "invalidate", "__keyspace@0__:of-"]) expect(heard).toContain(word);
      expect(heard).not.toContain("tenant");
    }
  });

  it("wait for its keys and its votes", async () => {
    const { as, root } = await open(TENANTS);
    const ann = await as("ann");
    const popper = await as("ann");
    const waiter = await as("ann");
    for (const line of ["PANEL.SET ops VOTERS ann", "VOTE.OPEN ops subject 60000"]) await say(ann, line);
    popper.send(["BLPOP", "jobs", "0"]);
    waiter.send(["VOTE.WAIT", "1", "0"]);
    await waitUntil(async () => (await say(root, "INFO clients")).includes("blocked_clients:2"));
    for (const [client, job] of [
      [root, "foreign"],
      [await as("bob"), "foreign"],
      [ann, "own"],
    ] as const)
      await say(client, `RPUSH jobs ${job}`);
    await say(ann, "VOTE.CAST 1 ann yes");
    expect([await popper.reply(), await waiter.reply()]).toEqual([
      expect.stringContaining("own"),
      expect.stringContaining("approved"),
    ]);
  });

  it("are woken although another user waits for the name of their key with its prefix", async () => {
    const { as, root } = await open(TENANTS);
    const intruder = await as("root");
    const popper = await as("ann");
    for (const [at, client] of [intruder, popper].entries()) {
      client.send(["BLPOP", at === 0 ? `${tenantPrefix(16)}jobs` : "jobs", "0"]);
      await waitUntil(async () => (await say(root, "INFO clients")).includes(`blocked_clients:${at + 1}`));
    }
    await say(await as("ann"), "RPUSH jobs own");
    expect(await popper.reply()).toContain("own");
  });

  it("change neither the replica nor the clients of others", async () => {
    const { as, root } = await open(TENANTS);
    const ann = await as("ann");
    const bob = await as("bob");
    const id = (await say(bob, "CLIENT ID")).slice(1);
    expect([await say(ann, `CLIENT KILL ID ${id}`), await say(ann, "CONFIG SET slowlog-max-len 7")]).toEqual([
      ":0",
      "OK",
    ]);
    expect(await say(root, "CONFIG GET slowlog-max-len")).toContain("128");
    for (const line of [
      "MONITOR",
      "SLOWLOG GET",
      "CLIENT PAUSE 1",
      "ACL LIST",
      "CONFIG SET maxmemory 1",
      "CONFIG SET requirepass x",
      "SELECT 1",
      `CLIENT TRACKING ON REDIRECT ${id}`,
    ])
      expect(await say(ann, line), line).toMatch(/^-(NOPERM|ERR)/);
  });

  it("are limited in number, and lose their sign-in if their user is created again in another tenant", async () => {
    const { as, connect, root } = await open([...TENANTS, "TENANT.SET shop CONNECTIONS 1"]);
    const first = await as("ann");
    const second = await connect();
    expect(await say(second, "AUTH ann secret")).toMatch(/^-QUOTA the tenant may have 1 connections/);
    await say(first, "RESET");
    expect(await say(second, "AUTH ann secret")).toBe("OK");
    for (const line of ["USER.DROP ann", "USER.SET ann PASSWORD secret +@all TENANT blog"]) await say(root, line);
    expect(await say(second, "DBSIZE")).toMatch(/^-NOAUTH/);
  });
});

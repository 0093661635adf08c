// Stored work belongs to a user, not to a name.
import { encoded } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { printReply, SYSTEM } from "../src/index.ts";
import { VoteDriver, withUsers } from "./polls/fixtures.ts";

const ROOT = "USER.SET root HASH scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo +@all";

const REPLACE_ANN = ["USER.DROP ann CASCADE", "USER.SET ann +@read +@write -@dangerous"].map((line) =>
  encoded(line.split(" ")),
);

function inSession(
  driver: VoteDriver,
  user: string,
  id: string,
  sequence: number,
  words: readonly string[],
  acknowledgedUpTo = 0,
): string {
  return printReply(driver.apply([encoded(words, { user, session: { id, sequence, acknowledgedUpTo } })])[0]!);
}

describe("the principal SYSTEM", () => {
  it("is not available to a command or a query that states its name", () => {
    const driver = new VoteDriver();
    driver.cli(ROOT);
    expect(driver.cli("SET k 1")).toBe("OK");
    driver.user = SYSTEM;
    expect(driver.cli("SET k 2")).toMatch(/NOPERM/);
    expect(driver.query(["GET", "k"])).toMatchObject({ text: expect.stringMatching(/NOPERM/) });
  });
});

describe("the work of an anonymous client", () => {
  it("loses its permissions when the cluster gets an administrator", () => {
    const driver = new VoteDriver();
    for (const line of ["TIMER.SET job 10 SET timed 1", "FEED.CREATE all PREFIX k", ROOT, "SET k 1"]) driver.cli(line);
    driver.pass(10);
    expect(driver.cli("GET timed")).toBe("(nil)");
    expect(driver.cli("FEED.INFO all")).toContain("permission");
  });

  it("loses its permissions with the user default if it enters the log after the first user", () => {
    const driver = new VoteDriver();
    driver.cli(`USER.RULES root on #${"1".repeat(64)} ~* &* +@all`);
    const stamp = { usersRevision: 0, isConfirmed: false };
    expect(driver.apply([encoded(["TIMER.SET", "job", "10", "SET", "timed", "1"], { stamp })]).map(printReply)).toEqual(
      ["OK"],
    );
    expect(driver.as("root", "USER.RULES default off")).toBe("OK");
    driver.pass(10);
    expect(driver.cli("GET timed")).toBe("(nil)");
  });

  it("has the permissions of the user default while the cluster stays open", () => {
    const driver = new VoteDriver();
    for (const line of ["TIMER.SET a 10 SET a 1", "TIMER.SET b 20 SET b 1", "USER.RULES root on nopass +@all ~*"])
      driver.cli(line);
    driver.pass(10);
    driver.cli("USER.RULES default -set");
    driver.pass(10);
    expect(driver.cli("MGET a b")).toBe('1) "1"\n2) (nil)');
  });
});

it("a user cannot list a name without a user in a panel, and a tenant no user outside of it", () => {
  const driver = withUsers();
  for (const line of ["TENANT.SET shop", "USER.SET clerk TENANT shop +@all"]) driver.cli(line);
  expect(driver.as("root", "PANEL.SET ops VOTERS ann")).toBe("(integer) 1");
  expect(driver.as("clerk", "PANEL.SET own VOTERS clerk")).toContain("(integer)");
  for (const [user, line] of [
    ["root", "PANEL.SET ops VOTERS ann zoe=2"],
    ["root", "PANEL.GRANT ops 1 THRESHOLD ALL OPENER zoe +@dangerous"],
    ["clerk", "PANEL.SET own VOTERS ann"],
  ] as const)
    expect(driver.as(user, line)).toMatch(/NOTFOUND the user '(zoe|ann)' does not exist/);
});

describe("a new user with the name of a dropped one", () => {
  it("gets neither the session, the timer nor the panel, also before later commits have removed them", () => {
    const driver = withUsers();
    const id = JSON.parse(driver.as("ann", "SESSION.OPEN"));
    inSession(driver, "ann", id, 1, ["ECHO", "secret"]);
    for (const line of ["TIMER.SET job 1000 DEL a", "PANEL.SET own VOTERS bob"]) driver.as("ann", line);
    const attempts = [
      encoded(["ECHO", "secret"], { user: "ann", session: { id, sequence: 1, acknowledgedUpTo: 0 } }),
      ...[`SESSION.OUTCOME ${id} 1`, "TIMER.CANCEL job", "PANEL.DROP own"].map((line) =>
        encoded(line.split(" "), { user: "ann" }),
      ),
    ];
    const replies = driver.apply([...REPLACE_ANN, ...attempts]).slice(REPLACE_ANN.length);
    expect(replies.map(printReply)).toEqual(attempts.map(() => expect.stringContaining("NOPERM")));
  });

  it("is neither the opener nor the voter of a grant", () => {
    const driver = withUsers();
    driver.as("root", "PANEL.SET ops VOTERS ann");
    driver.as("root", "PANEL.GRANT ops 1 THRESHOLD ALL OPENER ann OPENER bob +@dangerous");
    driver.apply(REPLACE_ANN);
    const open = "VOTE.OPEN ops flush 1000 THEN 1 FLUSHALL";
    expect([driver.as("ann", open), driver.as("bob", open)]).toEqual([
      expect.stringContaining("NOPERM"),
      "(integer) 1",
    ]);
    expect(driver.as("ann", "VOTE.CAST 1 ann yes")).toContain("NOPERM");
    expect(driver.cli("GET precious")).toBe('"1"');
  });
});

it("a dropped user leaves no timer, vote, session, kept reply or deadline", () => {
  const driver = withUsers();
  driver.as("root", "PANEL.SET ops VOTERS bob");
  const kinds = () => [
    ...new Set(driver.entries().map(([key]) => key[0])),
    ...driver.kindsOfRecords(),
    ...driver.recordsOf("votes").filter((key) => key[0] !== "c"),
  ];
  const before = kinds();
  inSession(driver, "ann", JSON.parse(driver.as("ann", "SESSION.OPEN")), 1, ["ECHO", "kept"]);
  for (const line of [
    "TIMER.SET job 9000000 DEL a",
    "ONCE id ECHO kept",
    "VOTE.OPEN ops open 9000000",
    "VOTE.OPEN ops ended 9000000",
  ])
    expect(driver.as("ann", line)).not.toContain("error");
  driver.as("bob", "VOTE.CAST 2 bob yes");
  driver.cli("USER.DROP ann CASCADE");
  driver.passDeadlines(100);
  expect([kinds(), driver.nextDeadline]).toEqual([before, undefined]);
});

it("the replies that sessions keep are limited by the quota of their tenant, but take no room from its data", () => {
  const driver = new VoteDriver();
  for (const line of [ROOT, "TENANT.SET shop BYTES 100000", "USER.SET ann +@all TENANT shop"]) driver.cli(line);
  const bytes = () => driver.machine.stats.tenants[0]!.bytes;
  const ids = [0, 1, 2, 3, 4].map(() => JSON.parse(driver.as("ann", "SESSION.OPEN")));
  const large = ["EVAL", "return string.rep('x', 80000)", "0"];
  expect(ids.map((id) => inSession(driver, "ann", id, 1, large).slice(0, 4))).toEqual([
    '"xxx',
    '"xxx',
    "(err",
    "(err",
    "(err",
  ]);
  expect(bytes()).toBeLessThan(1000);
  for (const id of ids) expect(inSession(driver, "ann", id, 2, ["DEL", "a"], 1)).toBe("(integer) 0");
  expect(inSession(driver, "ann", ids[4], 3, large, 2)).toMatch(/^"xxx/);
});

describe("a function that an administrator calls", () => {
  function call(driver: VoteDriver, words: string): string {
    driver.user = "eve";
    driver.run(
      "FUNCTION",
      "LOAD",
      `#!lua name=app\nredis.register_function('report', function() return redis.call(${words}) end)`,
    );
    return driver.as("root", "FCALL report 0");
  }

  it.each([1, 8, 9, 10, 12])("cannot store an administrative command behind %i timers", (depth) => {
    const driver = withUsers();
    expect(
      call(driver, `${"'TIMER.SET', 'job', 1, ".repeat(depth)} 'SETTING.SET', 'memory-limit', 1, 'noeviction'`),
    ).toContain("(error)");
    driver.passDeadlines(100);
    expect(driver.machine.isFull).toBe(false);
  });

  it("cannot change the panel of another user", () => {
    const driver = withUsers();
    driver.as("bob", "PANEL.SET own VOTERS bob");
    expect(call(driver, "'PANEL.SET', 'own', 'VOTERS', 'eve'")).toContain("NOPERM");
  });
});

it("the voters and the ballots that a user writes count for that user, and outlast it in the votes of others", () => {
  const driver = new VoteDriver({ config: { recordBytesPerUserMax: 1000 } });
  for (const line of [ROOT, "USER.SET ann +@all", "USER.SET bob +@all"]) driver.cli(line);
  const many = Array.from({ length: 20 }, (_, at) => `voter${at}`).join(" ");
  expect(driver.as("ann", `PANEL.SET p VOTERS ${many}`)).toContain("the user owns 1000 bytes");
  driver.as("ann", "PANEL.SET p SELF ALL VOTERS ann bob");
  driver.as("bob", "VOTE.OPEN p subject 9000");
  driver.as("ann", "VOTE.CAST 1 ann yes");
  expect(driver.as("root", "USER.DROP ann")).toContain("owns panels");
  driver.as("root", "USER.DROP ann CASCADE");
  driver.passDeadlines(100);
  expect([driver.as("bob", "PANEL.LIST"), driver.as("bob", "VOTE.CAST 1 bob yes")]).toEqual([
    "(empty array)",
    "approved",
  ]);
  expect(driver.miscounted()).toEqual([]);
});

it("a condition of TXN compares no value for a user that may not read it", () => {
  const driver = withUsers();
  driver.as("root", "USER.SET blind +@write");
  expect(driver.as("blind", "TXN IF VALUE precious = 1")).toMatch(/NOPERM.*'get'/);
});

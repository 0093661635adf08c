// Sign-in, permissions and secrets, with the real machine.
import { CommandError, type TableEntry } from "@quorate/machine";
import { createTestAccess } from "@quorate/test-kit/access";
import { createSoloReplica, type SoloReplica } from "@quorate/test-kit/solo-replica";
import * as fc from "fast-check";
import { afterEach, describe, expect, it } from "vitest";
import type { Access, AccessOptions } from "../../src/access/access.ts";
import { costOf } from "../../src/access/secrets.ts";
import { hashesToCheck, UserDirectory } from "../../src/access/user-directory.ts";
import type { Outcome, Words } from "../../src/replica-api.ts";

const TOKEN = "0123456789abcdef0123456789abcdef";
const replicas: SoloReplica[] = [];

afterEach(async () => {
  for (const replica of replicas.splice(0)) await replica.close();
});

interface Fixture {
  readonly replica: SoloReplica;
  readonly access: Access;
}

async function start(options: AccessOptions = {}): Promise<Fixture> {
  const replica = createSoloReplica();
  replicas.push(replica);
  const access = createTestAccess(replica, options);
  return { replica, access };
}

const bytes = (text: string): Words => text.split(" ").map((word) => Buffer.from(word));

/**
 * Runs a command as a server does, and resolves with its outcome. It first passes the command through `access.seal`, which
 * replaces secrets such as passwords by their hashes, and then submits it to the replica.
 */
async function run({ replica, access }: Fixture, text: string): Promise<Outcome> {
  const words = await access.seal(bytes(text));
  return new Promise((answer) => {
    replica.submit({ words, notAfter: Number.MAX_SAFE_INTEGER, user: "" }, answer);
  });
}

async function ok(fixture: Fixture, text: string): Promise<void> {
  expect(await run(fixture, text)).toMatchObject({ reply: { kind: "simple", text: "OK" } });
}

function mayRun({ replica, access }: Fixture, user: string, text: string): string | undefined {
  const words = bytes(text);
  return access.refusal(user, definition(replica, text), words);
}

function definition(replica: SoloReplica, text: string): TableEntry {
  return replica.commands.get(text.split(" ")[0]!.toLowerCase())!;
}

describe("access without users", () => {
  it("is open until the first user is created, and stays closed when all users are deleted", async () => {
    const fixture = await start();
    expect(fixture.access.open).toBe(true);
    expect(mayRun(fixture, "", "SET a 1")).toBeUndefined();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    expect(fixture.access.open).toBe(false);
    expect(mayRun(fixture, "", "GET a")).toBe("NOAUTH Authentication required.");
    await run(fixture, "USER.DROP root");
    await run(fixture, "FLUSHALL");
    expect(fixture.access.open).toBe(false);
  });

  it("is closed if sign-in is required", async () => {
    const fixture = await start({ required: true });
    expect(fixture.access.open).toBe(false);
    expect(mayRun(fixture, "", "GET a")).toMatch(/^NOAUTH/);
  });

  it("is closed on a replica without state until the cluster confirms that there are no users", async () => {
    const replica = createSoloReplica();
    replicas.push(replica);
    replica.refuse("recovering");
    const access = createTestAccess(replica);
    const fixture = { replica, access };
    await new Promise(setImmediate);
    expect(access.open).toBe(false);
    expect(mayRun(fixture, "", "GET a")).toMatch(/^LOADING/);
    await expect(access.signIn(undefined, "x")).rejects.toThrow(/^LOADING/);
    replica.refuse(undefined);
    await expect.poll(() => access.open).toBe(true);
  });
});

describe("signIn", () => {
  it("accepts the user's passwords and tokens, and without a name those of the default user", async () => {
    const fixture = await start();
    const { access } = fixture;
    await ok(fixture, "USER.SET root PASSWORD swordfish PASSWORD halibut +@all");
    await ok(fixture, `USER.SET default PASSWORD plaice TOKEN ${TOKEN} +@read`);
    expect(await access.signIn("root", "swordfish")).toBe("root");
    expect(await access.signIn("root", "halibut")).toBe("root");
    expect(await access.signIn(undefined, "plaice")).toBe("default");
    expect(await access.signIn(undefined, TOKEN)).toBe("default");
    expect(await access.signIn("default", TOKEN)).toBe("default");
    for (const [user, secret] of [
      ["root", "plaice"],
      ["root", TOKEN],
      ["root", ""],
      ["unknown", "swordfish"],
      [undefined, "swordfish"],
      ["x".repeat(1_000_000), "swordfish"],
      ["root", "swordfish".repeat(1000)],
    ] as const) {
      expect(await access.signIn(user, secret), `${user?.slice(0, 10)} ${secret.slice(0, 10)}`).toBeUndefined();
    }
  });

  it("refuses a remembered password after it is replaced, or the user is disabled or deleted", async () => {
    const fixture = await start();
    const { access } = fixture;
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    await ok(fixture, `USER.SET ann PASSWORD one TOKEN ${TOKEN} +@all`);
    expect(await access.signIn("ann", "one")).toBe("ann");
    expect(await access.signIn("ann", "one")).toBe("ann");
    await ok(fixture, "USER.SET ann NOPASSWORDS PASSWORD two");
    expect(await access.signIn("ann", "one")).toBeUndefined();
    expect(await access.signIn("ann", "two")).toBe("ann");
    await ok(fixture, "USER.SET ann OFF");
    expect(await access.signIn("ann", "two")).toBeUndefined();
    expect(await access.signIn(undefined, TOKEN)).toBeUndefined();
    expect(mayRun(fixture, "ann", "GET a")).toMatch(/^NOAUTH/);
    await run(fixture, "USER.DROP ann");
    expect(await access.signIn("ann", "two")).toBeUndefined();
  });

  it("refuses a password that is replaced during the check", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    const words = await fixture.access.seal(bytes("USER.SET root NOPASSWORDS PASSWORD halibut"));
    // The replacement is submitted first, so it is applied while the thread pool checks the old password.
    const replaced = new Promise((answer) => {
      fixture.replica.submit({ words, notAfter: Number.MAX_SAFE_INTEGER, user: "" }, answer);
    });
    const signedIn = fixture.access.signIn("root", "swordfish");
    await replaced;
    expect(await signedIn).toBeUndefined();
    expect(await fixture.access.signIn("root", "swordfish")).toBeUndefined();
  });

  it("serves other users during a flood of attempts for one name, and refuses attempts beyond its queue", async () => {
    // With this key, the two names use different queues.
    const fixture = await start({ key: new Uint8Array(32) });
    const { access } = fixture;
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    const order: string[] = [];
    const flood = Array.from({ length: 60 }, (_, at) =>
      access.signIn("guest", `guess ${at}`).then(
        () => order.push("checked"),
        (error: unknown) => order.push(error instanceof CommandError ? "refused" : "failed"),
      ),
    );
    expect(await access.signIn("root", "swordfish")).toBe("root");
    expect(order.filter((what) => what === "checked").length).toBeLessThanOrEqual(3);
    expect(order.filter((what) => what === "refused").length).toBeGreaterThan(20);
    expect(order).not.toContain("failed");
    await Promise.all(flood);
  });

  it("answers alike for existing and unknown names while many attempts wait", async () => {
    const fixture = await start({ key: new Uint8Array(32) });
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    const attempt = (name: string): Promise<string> =>
      fixture.access.signIn(name, "wrong").then(
        (found) => found ?? "refused",
        (error: unknown) => String(error),
      );
    const unknown = Array.from({ length: 34 }, (_, at) => attempt(`unknown-${at}`));
    expect(new Set(await Promise.all([...unknown, attempt("root")]))).toEqual(new Set(["refused"]));
  });

  it("checks hashes of the same cost for every name", async () => {
    const costs = ["15$8$3", "14$8$1", "10$1$1"];
    const hash = fc.record({ cost: fc.constantFrom(...costs), salt: fc.stringMatching(/^[\w]{11,20}$/) });
    const user = fc.record({
      hashes: fc.uniqueArray(hash, { maxLength: 4, selector: ({ salt }) => salt }),
      isOn: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(user, { maxLength: 4 }), async (users) => {
        const fixture = await start();
        await ok(fixture, `USER.SET root TOKEN ${TOKEN} +@all`);
        for (const [at, { hashes, isOn }] of users.entries()) {
          const printed = hashes.map(({ cost, salt }) => ` HASH scrypt$${cost}$${salt}$${"h".repeat(22)}`).join("");
          await ok(fixture, `USER.SET user-${at}${printed} ${isOn ? "ON" : "OFF"}`);
        }
        const directory = new UserDirectory(fixture.replica);
        const workFor = (name: string): string[] =>
          hashesToCheck(directory.find(name), directory.hashCounts)
            .map((printed) => costOf(printed)!)
            .toSorted();
        for (const at of users.keys()) expect(workFor(`user-${at}`)).toEqual(workFor("unknown"));
        const most = Math.max(0, ...users.filter(({ isOn }) => isOn).map(({ hashes }) => hashes.length));
        expect(workFor("unknown").length).toBeGreaterThanOrEqual(most);
      }),
      { numRuns: 30 },
    );
  });
});

describe("refusal", () => {
  it("depends on the categories of the command", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    await ok(fixture, "USER.SET ann PASSWORD x +@read +@lock");
    await ok(fixture, "USER.SET bob PASSWORD x +@all -@dangerous -@admin");
    expect(mayRun(fixture, "ann", "GET a")).toBeUndefined();
    expect(mayRun(fixture, "ann", "MULTI")).toBeUndefined();
    expect(mayRun(fixture, "ann", "LOCK.TRY server ann 5")).toBeUndefined();
    expect(mayRun(fixture, "ann", "SET a 1")).toBe("NOPERM this user has no permissions to run the 'set' command");
    expect(mayRun(fixture, "ann", "USER.LIST")).toMatch(/^NOPERM/);
    expect(mayRun(fixture, "bob", "SET a 1")).toBeUndefined();
    expect(mayRun(fixture, "bob", "FLUSHALL")).toMatch(/^NOPERM/);
    expect(mayRun(fixture, "bob", "USER.SET bob +@admin")).toMatch(/^NOPERM/);
    expect(mayRun(fixture, "root", "USER.SET bob +@admin")).toBeUndefined();
    expect(mayRun(fixture, "mallory", "GET a")).toMatch(/^NOAUTH/);
  });

  it("covers commands inside other commands at any depth", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    await ok(fixture, "USER.SET ann PASSWORD x +@all -@dangerous");
    await ok(fixture, "USER.SET bob PASSWORD x +@read");
    for (const line of [
      "TXN THEN 1 FLUSHALL",
      "TXN IF EXISTS a THEN 2 GET a ELSE 1 FLUSHALL",
      "TXN.EXEC 0 2 GET a 1 flushall",
      "TIMER.SET t 5 FLUSHALL",
      "FENCE server 1 TIMER.SET t 5 FENCE server 2 FLUSHALL",
    ]) {
      expect(mayRun(fixture, "ann", line), line).toMatch(/^NOPERM .*'flushall'/);
      expect(mayRun(fixture, "root", line), line).toBeUndefined();
    }
    expect(mayRun(fixture, "bob", "TXN.EXEC 0 2 GET a 1 DBSIZE")).toBeUndefined();
    expect(mayRun(fixture, "bob", "TXN.EXEC 0 2 GET a 2 DEL a")).toMatch(/^NOPERM .*'del'/);
    expect(mayRun(fixture, "ann", `${"FENCE server 1 ".repeat(40)}FLUSHALL`)).toMatch(/nested too deeply/);
    const { access, replica } = fixture;
    expect(access.refusal("ann", definition(replica, "TXN"))).toMatch(/^NOPERM/);
    expect(access.refusal("root", definition(replica, "TXN"))).toBeUndefined();
  });

  it("refuses rules whose comparisons would take long, also in several selectors and for channels", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    const slow = `*${"b".repeat(1000)}`;
    await ok(fixture, `USER.RULES ann on +@all ~${slow} (~${slow}) ~${"c".repeat(1000)}*`);
    expect(await run(fixture, `USER.RULES ann &${slow}`)).toMatchObject({
      reply: { text: expect.stringContaining("at most 2048 bytes") },
    });
  });

  it("ends a check whose patterns need more steps than a command has, also across nested commands", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    // The steps follow from the lengths. The first pattern matches at once, so the test takes no time.
    const patterns = Array.from({ length: 2 }, (_, at) => `~*${"b".repeat(1000)}${at}`);
    await ok(fixture, `USER.RULES ann on +@all ~a* ${patterns.join(" ")}`);
    const key = "a".repeat(1000);
    for (const [name, each] of [
      ["MGET", ` ${key}`],
      ["TXN.EXEC 0", ` 2 GET ${key}`],
    ] as const) {
      expect(mayRun(fixture, "ann", name + each.repeat(159)), name).toBeUndefined();
      expect(mayRun(fixture, "ann", name + each.repeat(160)), name).toMatch(/^NOPERM/);
    }
  });

  it("changes with the commit that changes the user", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET root PASSWORD swordfish +@all");
    await ok(fixture, "USER.SET ann PASSWORD x +@read");
    expect(mayRun(fixture, "ann", "SET a 1")).toMatch(/^NOPERM/);
    await ok(fixture, "USER.SET ann +@write");
    expect(mayRun(fixture, "ann", "SET a 1")).toBeUndefined();
    await ok(fixture, "USER.SET ann RESET");
    expect(mayRun(fixture, "ann", "GET a")).toMatch(/^NOPERM/);
  });
});

describe("seal", () => {
  it("keeps plain secrets out of the log and the state", async () => {
    const fixture = await start();
    await ok(fixture, `user.set root password swordfish Token ${TOKEN} +@all`);
    await fixture.access.signIn("root", "swordfish");
    const stored = JSON.stringify([
      fixture.replica.submissions.map(({ words }) => words.map((word) => Buffer.from(word).toString("latin1"))),
      [...fixture.replica.machine.snapshot().pieces].map((piece) => Buffer.from(piece).toString("latin1")),
    ]);
    expect(stored).toContain("scrypt$");
    expect(stored).not.toContain("swordfish");
    expect(stored).not.toContain(TOKEN);
  });

  it("refuses a command in which it cannot find the secrets, with an error that does not contain them", async () => {
    const { access } = await start();
    for (const line of [
      "USER.SET ann PASSWROD swordfish",
      "USER.SET ann PASSWORD swordfish ALLOWED all",
      "USER.SET ann TOKEN swordfish",
      "USER.SET ann HASH swordfish",
      "TXN THEN 4 USER.SET ann PASSWORD swordfish",
      "TIMER.SET t 5 user.set ann PASSWORD swordfish",
      "FENCE server 1 FENCE server 1 USER.SET ann PASSWORD swordfish",
    ]) {
      const sealed = (async () => access.seal(bytes(line)))();
      await expect(sealed, line).rejects.toThrow(CommandError);
      await expect(sealed, line).rejects.toThrow(/^(?!.*swordfish)/);
    }
  });

  it("returns other commands unchanged and synchronously", async () => {
    const { access } = await start();
    const words = bytes("SET user.set PASSWORD");
    expect(access.seal(words)).toBe(words);
    const txn = bytes("TXN IF VALUE user.set = PASSWORD THEN 3 SET a USER.SET");
    expect(access.seal(txn)).toBe(txn);
    expect(access.seal([])).toEqual([]);
  });
});

describe("checks of passwords", () => {
  it("run only while an open connection waits for them", async () => {
    const fixture = await start();
    await ok(fixture, "USER.SET ann PASSWORD secret +@all");
    const signIn = (isClosed: boolean) => fixture.access.signIn("ann", "secret", { host: "a", isClosed });
    await expect(signIn(true)).rejects.toThrow(CommandError);
    expect(await Promise.all([signIn(true), signIn(false)])).toEqual(["ann", "ann"]);
  });
});

// How the users of a tenant share sessions and stored replies.
import { scaled } from "@quorate/test-kit";
import { Driver, encoded } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { printReply } from "../src/base/print-reply.ts";

const SESSIONS = 40;
const BYTES = 100_000;
const USERS = 20;
const ATTACH = ["SESSION.ATTACH", "none", "1", String(30 * 24 * 3_600_000)];

class Shop extends Driver {
  #users = 0;

  constructor(quota = 0) {
    super({ config: { sessionsPerUserMax: SESSIONS, recordBytesPerUserMax: BYTES, usersMax: USERS } });
    for (const line of ["USER.RULES free on +@all", `TENANT.SET shop BYTES ${quota}`, "TENANT.SET other"])
      this.cli(line);
    this.apply([encoded(["SET", "page", "x".repeat(9000)], { user: this.addUser() })]);
  }

  addUser(rules = "+@all TENANT shop"): string {
    const user = `u${this.#users++}`;
    expect(this.cli(`USER.SET ${user} ${rules}`)).not.toMatch(/error/);
    return user;
  }

  /** Tries to open sessions, and returns their names. */
  open(user: string, count = SESSIONS + 1): readonly string[] {
    const replies = this.apply(Array(count).fill(encoded(ATTACH, { user }))).map((reply) => printReply(reply));
    for (const reply of replies) expect(reply).toMatch(/^1\) |has reached its limit of \d+ sessions/);
    return replies.flatMap((reply) => /"(.*)"/.exec(reply)?.[1] ?? []);
  }

  /** Runs a command in each session, and returns how often it has succeeded. */
  runIn(user: string, ids: readonly string[], line: string, sequence = 1): number {
    const commands = ids.map((id) =>
      encoded(line.split(" "), { user, session: { id, sequence, acknowledgedUpTo: 0 } }),
    );
    return this.apply(commands).filter(({ kind }) => kind !== "error").length;
  }
}

it("idle users and other tenants take no sessions, and a user at its limit leaves half as many to the next", () => {
  const shop = new Shop();
  const [first, second] = Array.from({ length: 15 }, () => shop.addUser());
  const users = [first!, second!, shop.addUser("TENANT other"), "free", "default"];
  expect(users.map((user) => shop.open(user).length)).toEqual([40, 20, 40, 40, 40]);
  shop.cli(`USER.DROP ${first}`);
  shop.passDeadlines(1000);
  expect(shop.open(second!).length).toBe(20);
});

it.each([900, 3000])("a reader that stores replies of %i bytes stops no write of its tenant", (bytes) => {
  const shop = new Shop(12_000);
  const reader = shop.addUser("+getrange TENANT shop");
  const writer = shop.addUser();
  const ids = shop.open(reader);
  for (const sequence of [2, 1, 3]) shop.runIn(reader, ids, `GETRANGE page 1 ${bytes}`, sequence);
  for (const line of ["SET more data", "GETDEL page"]) expect(shop.runIn(writer, shop.open(writer, 1), line)).toBe(1);
});

it("rejected numbers stay within the limit for replies", () => {
  const shop = new Shop(1000);
  const user = shop.addUser();
  const [id] = shop.open(user, 1);
  const resolve = (sequence: number): string =>
    printReply(shop.apply([encoded(["SESSION.RESOLVE", id!, String(sequence)], { user })])[0]!);
  for (let sequence = 2; sequence < 30; sequence++) resolve(sequence);
  expect([resolve(30), resolve(1)]).toEqual([expect.stringMatching(/WINDOW/), expect.stringMatching(/rejected/)]);
});

it("each user gets its share, and no requests make a tenant hold more than three limits for ten minutes", async () => {
  const turn = fc.record({ count: fc.integer({ min: 2, max: SESSIONS }), bytes: fc.integer({ min: 1100, max: 9000 }) });
  const turns = fc.array(turn, { minLength: 8, maxLength: USERS - 3 });
  const property = fc.property(fc.constantFrom(0, 20_000), turns, (quota, each) => {
    const shop = new Shop(quota);
    const singleMax = 2 * quota || BYTES;
    let stored = 0;
    for (const { bytes, count } of each) {
      const user = shop.addUser();
      const [first, ...others] = shop.open(user, count);
      expect(1 + others.length).toBeGreaterThanOrEqual(SESSIONS / USERS);
      const share = singleMax / USERS - 100;
      expect(shop.runIn(user, [first!], `GETRANGE page 1 ${share}`)).toBe(1);
      stored += share + bytes * shop.runIn(user, others, `GETRANGE page 1 ${bytes}`);
    }
    expect(shop.machine.stats.sessions).toBeLessThanOrEqual(3 * SESSIONS);
    expect(stored).toBeLessThanOrEqual(3 * singleMax);
    expect(shop.miscounted()).toEqual([]);
    shop.passDeadlines(660_000);
    expect([shop.recordsOf("replies.session", "replies.outcome"), shop.miscounted()]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 5, all: 20, long: 1000 }) });
});

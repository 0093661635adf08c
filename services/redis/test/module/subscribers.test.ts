// The numbers of subscribers in the state, compared with a model that tries every pattern.
import { globOf, tenantPrefix } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { stepsOfSubscription } from "../../src/pubsub/report-quotas.ts";

const report = (driver: Driver, series: string, number: number, base: number, ...counts: (string | number)[]): string =>
  driver.run("SUBSCRIBERS.REPORT", "", series, String(number), String(base), ...counts.map(String)).kind;

function integer(driver: Driver, ...words: string[]): number {
  const reply = driver.run(...words);
  return reply.kind === "integer" ? Number(reply.value) : Number.NaN;
}

const holderOf = (subscriber: string, generation: number): string =>
  `${subscriber.repeat(16)}\0\0\0${String.fromCharCode(generation)}`;

function passSeconds(driver: Driver, seconds: number): void {
  for (let step = 0; step < 2 * seconds; step++) driver.passDeadlines(500);
}

const textOf = (...pieces: string[]) =>
  fc.array(fc.constantFrom(...pieces), { maxLength: 4 }).map((all) => all.join(""));
const LONG = "l".repeat(127);
const change = fc.record({
  series: fc.constantFrom("x", "y"),
  kind: fc.constantFrom("channel", "pattern", "pattern", "shard"),
  name: textOf("a", "a", "b", "\xff", LONG, "*", "*", "?", "[ab]", "\\a"),
  isOfTenant: fc.nat(5).map((number) => number === 3),
  count: fc.nat(3),
});

it("PUBLISH and PUBSUB count as a model does, and ended shares leave no record", async () => {
  const channels = fc.array(textOf("a", "a", "b", "\xff", LONG, "*"), { minLength: 20, maxLength: 20 });
  const property = fc.property(fc.array(change, { minLength: 20, maxLength: 60 }), channels, (changes, published) => {
    const driver = new Driver();
    const model = new Map<string, (typeof changes)[number]>();
    // Each change comes twice, so that numbers also fall to 0.
    const all = [...changes, ...changes.slice(0, 10).map((each) => ({ ...each, count: 0 }))];
    for (const [at, each] of all.entries()) {
      const name = (each.isOfTenant ? tenantPrefix(16) : "") + each.name;
      expect(report(driver, each.series, at + 1, 0, each.kind, name, each.count)).toBe("simple");
      model.set(`${each.series} ${each.kind} ${name}`, each);
    }
    for (const ended of ["x", "y", ""]) {
      const of = (kind: string) =>
        [...model.values()].filter((each) => each.kind === kind && !each.isOfTenant && each.count > 0);
      const sum = (kind: string, fits: (name: string) => boolean): number =>
        of(kind).reduce((total, { count, name }) => total + (fits(name) ? count : 0), 0);
      const namesOf = (kind: string): string[] => [...new Set(of(kind).map(({ name }) => name))].sort();
      for (const channel of published) {
        const expected = sum("channel", (name) => name === channel) + sum("pattern", (name) => globOf(name)(channel));
        expect(integer(driver, "PUBLISH", channel, "m")).toBe(expected);
        expect(integer(driver, "SPUBLISH", channel, "m")).toBe(sum("shard", (name) => name === channel));
        const items = namesOf("channel").filter((name) => globOf(channel)(name));
        expect(driver.run("PUBSUB", "CHANNELS", channel)).toMatchObject({ items: items.map((value) => ({ value })) });
      }
      expect(integer(driver, "PUBSUB", "NUMPAT")).toBe(namesOf("pattern").length);
      driver.run("SUBSCRIBERS.DOUBT", "0", ended);
      passSeconds(driver, 5);
      for (const [key, { series }] of model) if (series === ended) model.delete(key);
    }
    expect([driver.recordsOf("redis.subscribers"), driver.miscounted()]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 10, all: 40, long: 2000 }) });
});

it("a subscriber of a proxy counts once while any of its links has a hold, in any order of the reports", async () => {
  const holdChange = fc.record({
    series: fc.constantFrom("x", "y"),
    kind: fc.constantFrom("channel", "pattern", "shard"),
    name: fc.constantFrom("a", "ab"),
    subscriber: fc.constantFrom("s", "\xff"),
    generation: fc.integer({ min: 1, max: 4 }),
    action: fc.constantFrom("hold", "hold", "hold", "release", "end"),
  });
  const property = fc.property(fc.array(holdChange, { minLength: 60, maxLength: 120 }), (changes) => {
    const driver = new Driver();
    let holds: typeof changes = [];
    const subscriptionOf = ({ kind, name, subscriber }: (typeof changes)[number]) => `${kind} ${name} ${subscriber}`;
    function compare(): void {
      for (const channel of ["a", "ab"]) {
        const count = (...kinds: string[]): number =>
          new Set(holds.filter(({ kind, name }) => name === channel && kinds.includes(kind)).map(subscriptionOf)).size;
        expect([integer(driver, "PUBLISH", channel, "m"), integer(driver, "SPUBLISH", channel, "m")]).toEqual([
          count("channel", "pattern"),
          count("shard"),
        ]);
      }
    }
    for (const [at, change] of changes.entries()) {
      const { action, generation, kind, name, series, subscriber } = change;
      expect(report(driver, series, at + 1, 0, kind, name, action, holderOf(subscriber, generation))).toBe("simple");
      holds = holds.filter((each) => {
        const isSameHold = each.generation === generation && each.series === series;
        const isEnded = action === "end" && each.generation < generation;
        return subscriptionOf(each) !== subscriptionOf(change) || !(isSameHold || isEnded);
      });
      if (action === "hold") holds.push(change);
      compare();
    }
    for (const ended of ["x", "y"]) {
      driver.run("SUBSCRIBERS.DOUBT", "0", ended);
      passSeconds(driver, 5);
      holds = holds.filter(({ series }) => series !== ended);
      compare();
    }
    expect([driver.recordsOf("redis.subscribers"), driver.miscounted()]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 10, all: 40, long: 2000 }) });
});

/** Returns a driver in which the doubted share `x` has 100 subscribers of a proxy, and a direct one of another channel. */
function afterFailure(): { driver: Driver; switchSubscriber(at: number): void } {
  const driver = new Driver();
  const holdOf = (at: number, generation: number) => [
    "channel",
    "a",
    "hold",
    holderOf(String.fromCharCode(at), generation),
  ];
  const holds = Array.from({ length: 100 }, (_, at) => holdOf(at, 1));
  report(driver, "x", 1, 0, "channel", "direct", 1, ...holds.flat());
  driver.run("SUBSCRIBERS.DOUBT", "0", "x");
  return { driver, switchSubscriber: (at) => void report(driver, "y", at + 1, at, ...holdOf(at, 2)) };
}

it("the subscribers of a proxy count during a switch that outlasts the doubt, and direct ones do not", () => {
  const { driver, switchSubscriber } = afterFailure();
  const counts = (): number[] => ["a", "direct"].map((name) => integer(driver, "PUBLISH", name, "m"));
  for (let at = 0; at < 10; at++) {
    switchSubscriber(at);
    passSeconds(driver, 2);
    expect(counts()).toEqual([100, at < 1 ? 1 : 0]);
  }
  expect(report(driver, "x", 2, 1)).toBe("null");
  passSeconds(driver, 3);
  expect([counts(), driver.machine.nextDeadline]).toEqual([[10, 0], undefined]);
});

it("a slow switch keeps the holds of a failed replica for at most a minute", () => {
  const { driver, switchSubscriber } = afterFailure();
  for (let at = 0; at < 62; at++) {
    switchSubscriber(at);
    passSeconds(driver, 1);
  }
  expect(integer(driver, "PUBLISH", "a", "m")).toBe(62);
});

it("a slow switch does not keep a replica that restarts often from opening a share", () => {
  const { driver, switchSubscriber } = afterFailure();
  const restart = (series: string): string => report(driver, series, 1, 0, "channel", series, 1);
  expect([restart("b"), restart("c")]).toEqual(["simple", "simple"]);
  for (let at = 0; at < 6; at++) {
    switchSubscriber(at);
    passSeconds(driver, 1);
  }
  expect(restart("d")).toBe("simple");
});

it("a share refuses a late report, a report after a missing one, and any report after its end", () => {
  const driver = new Driver();
  const kinds = [report(driver, "x", 2, 1), report(driver, "x", 2, 0, "channel", "a", 1)];
  kinds.push(report(driver, "x", 1, 0, "channel", "a", 5), report(driver, "x", 4, 3, "channel", "a", 5));
  expect([kinds, integer(driver, "PUBLISH", "a", "m")]).toEqual([["null", "simple", "null", "null"], 1]);
  driver.run("SUBSCRIBERS.DOUBT", "0", "x");
  passSeconds(driver, 5);
  expect([report(driver, "x", 5, 2, "channel", "a", 5), integer(driver, "PUBLISH", "a", "m")]).toEqual(["null", 0]);
});

it("a doubt ends no share that answers it, and an outage does not count against the share", () => {
  const driver = new Driver();
  report(driver, "x", 1, 0, "channel", "a", 1);
  expect(driver.machine.nextDeadline).toBeUndefined();
  driver.run("SUBSCRIBERS.DOUBT", "0", "x");
  passSeconds(driver, 3);
  driver.time += 60_000;
  driver.commit([]);
  passSeconds(driver, 2);
  report(driver, "x", 2, 1);
  passSeconds(driver, 10);
  expect([integer(driver, "PUBLISH", "a", "m"), driver.machine.nextDeadline]).toEqual([1, undefined]);
});

it("a member can open only a few shares", () => {
  const driver = new Driver();
  const kinds = [..."abcde"].map((series) => report(driver, series, 1, 0, "channel", "a", 1));
  expect(kinds).toEqual(["simple", "simple", "simple", "simple", "error"]);
});

it("expensive patterns count without a match, and make no script fail", () => {
  const driver = new Driver();
  const patterns = Array.from({ length: 300 }, (_, at) => ["pattern", `*${at}${"a".repeat(at)}b`, 1]);
  for (const [at, pattern] of patterns.entries()) report(driver, "x", at + 1, at, ...pattern);
  driver.run("SETTING.SET", "step-limit", "200000");
  const script = "local n for i = 1, 1000 do n = redis.call('PUBLISH', ARGV[1], i) end return n";
  expect(integer(driver, "EVAL", script, "0", "a".repeat(200))).toBeGreaterThan(250);
});

it("PUBLISH tries no pattern whose beginning does not fit", () => {
  const driver = new Driver();
  for (let at = 0; at < 2000; at++) report(driver, "x", at + 1, at, "pattern", `room.${at}.*.text`, 1);
  // With a try of each pattern, most of them would count without a match.
  expect(["room.7.a.text", "room.7.a.image", "news"].map((name) => integer(driver, "PUBLISH", name, "m"))).toEqual([
    1, 0, 0,
  ]);
});

it.each([
  ["channel", "direct"],
  ["pattern", "direct"],
  ["channel", "proxied"],
  ["pattern", "proxied"],
] as const)("the price of a %s covers the steps of its two reports for a %s subscriber", (kind, way) => {
  for (const length of [4, 1000]) {
    const driver = new Driver();
    const names = Array.from({ length: 512 }, (_, at) => `${at}*`.padEnd(length, "x"));
    const limit = names.reduce((sum, name) => sum + stepsOfSubscription(kind, name) / 2, 0);
    expect(driver.run("SETTING.SET", "step-limit", String(Math.ceil(limit))).kind).toBe("simple");
    const entriesOf = (isOn: boolean) => {
      const change = way === "direct" ? [Number(isOn)] : [isOn ? "hold" : "end", holderOf("a", 2)];
      return names.flatMap((name) => [kind, tenantPrefix(16) + name, ...change]);
    };
    expect([report(driver, "x", 1, 0, ...entriesOf(true)), report(driver, "x", 2, 1, ...entriesOf(false))]).toEqual([
      "simple",
      "simple",
    ]);
  }
});

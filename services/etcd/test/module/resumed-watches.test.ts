// After a failover, clients resume their watches from the revisions of their last events. For quiet keys, those are old.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type KeyRange, rangeOf } from "../../src/module/key-range.ts";
import type { WatchEvent } from "../../src/watch/watches.ts";
import { Model, putsOf } from "../model.ts";
import { EtcdDriver } from "./driver.ts";
import { Watcher } from "./watcher.ts";

const EVENTS = scaled({ small: 10_000, all: 20_000, long: 500_000 });
const WATCHES = scaled({ small: 200, all: 1000, long: 5000 });
const PAGES = EVENTS / 300;

function withHistory(): EtcdDriver {
  const driver = new EtcdDriver();
  for (let count = 0; count < EVENTS; count += 1000) driver.commit(putsOf("busy/", 1000));
  return driver;
}

const nameOf = (at: number): string => `quiet/${String(at).padStart(5, "0")}`;

it(`${WATCHES} resumed watches of quiet keys read none of ${EVENTS} other events`, () => {
  const watcher = new Watcher(withHistory());
  const events = Array.from({ length: WATCHES }, (_, at) => watcher.add(rangeOf(nameOf(at)), 2));
  watcher.run();
  expect(watcher.pages).toBeLessThan(3);
  watcher.driver.commit(putsOf("quiet/", WATCHES));
  watcher.run();
  expect(new Set(events.map(({ length }) => length))).toEqual(new Set([1]));
});

it(`${WATCHES} resumed watches of many keys share their passes over ${EVENTS} events, and delay no current watch`, () => {
  const driver = new EtcdDriver();
  driver.commit(putsOf("quiet/", 100));
  for (let count = 0; count < EVENTS; count += 1000) driver.commit(putsOf("busy/", 1000));
  const watcher = new Watcher(driver);
  const events = Array.from({ length: WATCHES }, (_, at) => {
    // The scans advance while further watches arrive.
    if (at % 20 === 0) watcher.run(1);
    return watcher.add(rangeOf("quiet/", `quiet0${at}`), 3 + (at % 30));
  });
  const current = watcher.add(rangeOf("now"), 0);
  driver.must("", "ETCD.PUT now 1");
  watcher.run(3);
  expect([current.length, watcher.lags.filter((lag) => lag > 0).length]).toEqual([1, WATCHES]);
  watcher.run();
  expect(watcher.pages).toBeLessThan(2 * PAGES + WATCHES / 10);
  driver.must("", "ETCD.PUT quiet/00007 1");
  watcher.run();
  expect(new Set(events.map(({ length }) => length))).toEqual(new Set([1]));
});

it("watches that begin at any revisions, at any moments of the scans, get each event once", async () => {
  const driver = new EtcdDriver();
  const model = new Model();
  for (let round = 0; round < 40; round++) {
    for (const words of [...putsOf(`${"abc"[round % 3]}`, 70), ["ETCD.DELETE", `a0000${round % 10}`]]) {
      driver.run(...words);
      model.apply(words);
    }
  }
  const ranges = [rangeOf("a00003"), rangeOf("a", "b"), rangeOf("b0001", "b0002"), rangeOf("c", "\0"), rangeOf("d")];
  const watch = fc.tuple(fc.constantFrom(...ranges), fc.integer({ min: 1, max: model.revision + 1 }), fc.nat(1));
  await fc.assert(
    fc.property(fc.array(watch, { maxLength: 40, size: "max" }), (watches) => {
      const watcher = new Watcher(driver);
      const added = watches.map(([range, start, steps]): [KeyRange, number, WatchEvent[]] => {
        watcher.run(steps);
        return [range, start, watcher.add(range, start)];
      });
      watcher.run();
      const names = (events: readonly WatchEvent[]) => events.map(({ after }) => after.modRevision + after.key).join();
      for (const [range, start, events] of added) expect(names(events)).toBe(names(model.eventsIn(range, start)));
      expect(watcher.lags.filter((lag) => lag > 0)).toEqual([]);
    }),
    { numRuns: scaled({ small: 6, all: 40, long: 2000 }) },
  );
});

it("a request for progress waits for a watch that is behind", () => {
  const driver = new EtcdDriver();
  for (const prefix of "abbbbbbb") driver.commit(putsOf(prefix, 200));
  const watcher = new Watcher(driver);
  watcher.add(rangeOf("a", "b"), 4);
  watcher.stream.requestProgress();
  watcher.run(2);
  expect(watcher.progress).toEqual([]);
  watcher.run();
  expect(watcher.progress).toEqual([17]);
});

it("a watch of one key reads its event without the other changes of that revision", () => {
  const driver = new EtcdDriver({ config: { stepsPerQuery: 150 } });
  driver.commit(putsOf("k", 100));
  const eventsOf = (...range: readonly string[]) => driver.read("ETCD.EVENTS", ...range, "FROM", 2);
  expect([eventsOf("k00050").kind, eventsOf("k00050", "END", "k00051").kind]).toEqual(["array", "error"]);
});

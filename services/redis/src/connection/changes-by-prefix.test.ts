import type { KeyChange } from "@quorate/machine";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ChangesByPrefix } from "./changes-by-prefix.ts";

function changeOf(event: string, database: number, key: string): KeyChange {
  const effect = { isNew: event === "set", isRemoved: event === "del" };
  return { event, database, key, name: key, ...effect, revision: 0, index: 0, time: 0 };
}

/** Returns the keys that remain of `before` after these changes. */
function keysAfter(before: readonly string[], changes: Iterable<KeyChange>): string[] {
  const keys = new Set(before);
  for (const change of changes) {
    if (change.event.startsWith("flush")) keys.clear();
    else if (change.isRemoved) keys.delete(change.key);
    else if (change.isNew) keys.add(change.key);
  }
  return [...keys].sort();
}

describe("the changes for a prefix", () => {
  const text = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xff"), maxLength: 3 });
  const event = fc.constantFrom("set", "set", "set", "del", "del", "append", "flushdb", "flushall");
  const database = fc.nat(1);
  const page = fc.array(
    fc.tuple(event, database, text).map((parts) => changeOf(...parts)),
    { maxLength: 60, size: "max" },
  );

  it("leave the same keys as all changes of the page in their order", async () => {
    await fc.assert(
      fc.property(page, database, text, fc.array(text), (changes, own, prefix, keys) => {
        const fits = (key: string): boolean => key.startsWith(prefix);
        const before = keys.filter(fits);
        const inDatabase = changes.filter((change) => change.database === own);
        const found = ChangesByPrefix.of(changes).find(own, prefix);
        expect(keysAfter(before, found)).toEqual(keysAfter(before, inDatabase).filter(fits));
      }),
      { numRuns: 500 },
    );
  });

  it("are found by two binary searches, however many keys match", () => {
    let reads = 0;
    const changes = Array.from({ length: 1000 }, (_, at) => ({
      ...changeOf("set", 0, ""),
      get key() {
        reads++;
        return `key:${at}`;
      },
    }));
    ChangesByPrefix.of(changes);
    reads = 0;
    expect([...ChangesByPrefix.of(changes).find(0, "key:5")]).toHaveLength(111);
    expect(reads).toBeLessThanOrEqual(2 * Math.ceil(Math.log2(changes.length)));
  });
});

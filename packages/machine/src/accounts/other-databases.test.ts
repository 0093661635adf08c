import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Database, newDatabase } from "../base/database-names.ts";
import { OtherDatabases } from "./other-databases.ts";

it("has the entries and the order of a map, and keeps its earlier versions", async () => {
  const changes = fc.array(fc.tuple(fc.nat(20), fc.nat(20)), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(changes, (list) => {
      const versions: (readonly [OtherDatabases, Map<number, Database>])[] = [[new OtherDatabases(), new Map()]];
      for (const [at, [removed, added]] of list.entries()) {
        const [databases, before] = versions.at(-1)!;
        const model = new Map(before);
        const entry = added === removed || model.has(added) ? undefined : ([added, newDatabase(at)] as const);
        if (entry !== undefined) model.set(...entry);
        model.delete(removed);
        versions.push([databases.without(removed, entry), model]);
      }
      for (const [databases, model] of versions) {
        expect(JSON.stringify([...databases.all])).toBe(JSON.stringify([...model]));
        expect(databases.get(7)).toBe(model.get(7));
      }
    }),
    { numRuns: 20 },
  );
});

// The state with encryption: a tree of encrypted nodes in LMDB.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { MemoryStore, type Store, type StoreReader, type Write } from "@quorate/machine";
import { storeConformance } from "@quorate/machine/conformance";
import { scaled, temporaryDirectory } from "@quorate/test-kit";
import * as fc from "fast-check";
import { open } from "lmdb";
import { describe, expect, it } from "vitest";
import { Cipher } from "../../src/crypto/cipher.ts";
import { ENVIRONMENT, LmdbStore } from "../../src/disk/state/lmdb-store.ts";

const genesisHash = new Uint8Array(32).fill(3);
const cipher = new Cipher([randomBytes(32)]);
const paths = new WeakMap<Store, string>();

function openAt(path = temporaryDirectory("state")): LmdbStore {
  const store = LmdbStore.open({ path, genesisHash, cipher });
  paths.set(store, path);
  return store;
}

async function reopen(store: LmdbStore): Promise<LmdbStore> {
  store.release(store.index);
  await store.close();
  return openAt(paths.get(store));
}

async function commit(store: LmdbStore, ...commits: readonly (readonly Write[])[]): Promise<void> {
  for (const writes of commits) store.commit(store.index + 1, writes);
  store.release(store.index);
  await store.flush();
}

/**
 * Opens the LMDB database of an encrypted store that is not in use, and passes its raw entries to `use`. Each entry is one
 * encrypted node of the store's tree. Any changes that `use` makes to the map are written back.
 */
async function withNodes<Result>(path: string, use: (nodes: Map<string, Buffer>) => Result): Promise<Result> {
  const root = open({ path, ...ENVIRONMENT });
  const content = root.openDB<Buffer, Buffer>({ name: "a", encoding: "binary", keyEncoding: "binary" });
  const nodes = new Map([...content.getRange().map(({ key, value }) => [key.toString("hex"), value] as const)]);
  const result = use(nodes);
  content.clearSync();
  root.transactionSync(() => {
    for (const [key, value] of nodes) content.putSync(Buffer.from(key, "hex"), value);
  });
  await root.close();
  return result;
}

const everything = (store: StoreReader) => store.range({ from: "", limit: 1e9 });
const numbered = (count: number, value: string | undefined): Write[] =>
  Array.from({ length: count }, (_, at) => [`secret key ${at}`, value]);

describe("an encrypted state", () => {
  const subject = {
    open: () => openAt(),
    reopen: (store: Store) => reopen(store as LmdbStore),
    close: (store: Store) => (store as LmdbStore).close(),
  };
  for (const { name, run } of storeConformance(subject)) it(name, run);

  it("returns the same as MemoryStore while its tree grows and shrinks", async () => {
    // Long keys make a high tree of few records.
    const keyOf = (number: number): string =>
      String(number)
        .padStart(3, "0")
        .padEnd(number % 3 ? 1500 : 3, "\xff");
    const number = fc.nat(299);
    const run = fc.tuple(number, fc.nat(150), fc.constantFrom(undefined, undefined, 0, 30, 2048, 2049, 9000));
    const step = fc.record({ runs: fc.array(run, { minLength: 1, maxLength: 3 }), from: number, to: number });
    await fc.assert(
      fc.property(fc.array(step, { minLength: 6, maxLength: 10 }), async (steps) => {
        const store = openAt();
        const model = new MemoryStore();
        for (const { from, runs, to } of steps) {
          const snapshot = store.snapshot();
          const before = everything(model).join();
          const commits = runs.map(([first, count, bytes]) =>
            Array.from(
              { length: count + 1 },
              (_, at): Write => [keyOf(first + at), bytes === undefined ? undefined : String(first % 10).repeat(bytes)],
            ),
          );
          for (const writes of commits) model.commit(model.index + 1, writes);
          await commit(store, ...commits);
          const read = (reader: StoreReader): string =>
            [
              everything(reader),
              String(reader.get(keyOf(from))),
              ...[false, true].flatMap((reverse) => [
                reader.range({ from: keyOf(from), to: keyOf(to), limit: 40, reverse }),
                reader.range({ from: String(from), limit: 40, bytesMax: 5000, reverse }),
              ]),
            ].join("|");
          expect(read(store) === read(model)).toBe(true);
          expect(everything(snapshot).join() === before).toBe(true);
          snapshot.close();
        }
        await commit(
          store,
          everything(model).map(([key]) => [key, undefined]),
        );
        await store.close();
        // At most the head remains.
        expect(await withNodes(paths.get(store)!, (nodes) => nodes.size)).toBeLessThanOrEqual(1);
      }),
      { numRuns: scaled({ small: 3, all: 3, long: 500 }) },
    );
  });

  it("joins its nodes when most records are deleted, and shows neither keys nor values", async () => {
    const store = openAt();
    await commit(store, numbered(5000, "secret value"), [["secret large", "secret ".repeat(1000)]]);
    await commit(
      store,
      numbered(5000, undefined).filter((_, at) => at % 50 !== 0),
    );
    expect(everything(store)).toHaveLength(101);
    await store.close();
    expect(readFileSync(join(paths.get(store)!, "data.mdb")).includes("secret")).toBe(false);
    expect(await withNodes(paths.get(store)!, (nodes) => nodes.size)).toBeLessThan(8);
  });

  it.each([
    ["changed", (nodes: Map<string, Buffer>, id: string) => nodes.get(id)!.fill(0, 30, 40)],
    ["removed", (nodes: Map<string, Buffer>, id: string) => nodes.delete(id)],
    [
      "replaced by another one",
      (nodes: Map<string, Buffer>, id: string) => nodes.set(id, [...nodes].find(([other]) => other !== id)![1]),
    ],
  ])("reports corruption when any node is %s", async (_, damage) => {
    const store = openAt();
    const path = paths.get(store)!;
    await commit(store, numbered(200, "value"), [["large", "x".repeat(5000)]]);
    await store.close();
    const intact = await withNodes(path, (nodes) => new Map(nodes));
    expect(intact.size).toBe(5);
    for (const id of intact.keys()) {
      await withNodes(path, (nodes) => {
        for (const [key, value] of intact) nodes.set(key, Buffer.from(value));
        damage(nodes, id);
      });
      const read = async (): Promise<unknown> => {
        const damaged = openAt(path);
        try {
          return everything(damaged);
        } finally {
          await damaged.close();
        }
      };
      await expect(read()).rejects.toMatchObject({ code: "corruption" });
    }
  });
});

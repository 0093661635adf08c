import { spawn } from "node:child_process";
import { statSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryStore, type Store, type Write } from "@quorate/machine";
import { storeConformance } from "@quorate/machine/conformance";
import { LOADER, scaled, usedBytes } from "@quorate/test-kit";
import * as fc from "fast-check";
import { open } from "lmdb";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { LmdbStore, type LmdbStoreOptions } from "../../../src/disk/state/index.ts";
import { compactState } from "../../../src/disk/state/lmdb-store.ts";

const GENESIS = new Uint8Array(32).fill(3);
let root = "";
let count = 0;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "quorate-store-"));
});
afterAll(() => rm(root, { recursive: true }));

const paths = new WeakMap<Store, string>();
function openAt(path: string, options: Partial<LmdbStoreOptions> = {}): LmdbStore {
  const store = LmdbStore.open({ path, genesisHash: GENESIS, ...options });
  paths.set(store, path);
  return store;
}
const openNew = (options: Partial<LmdbStoreOptions> = {}): LmdbStore => openAt(join(root, `store-${count++}`), options);

describe("LmdbStore", () => {
  const subject = {
    open: () => openNew(),
    reopen: async (store: Store) => {
      (store as LmdbStore).release(store.index);
      await (store as LmdbStore).close();
      return openAt(paths.get(store)!);
    },
    close: (store: Store) => (store as LmdbStore).close(),
  };
  for (const { name, run } of storeConformance(subject)) it(name, run);

  it("can be abandoned while a flush waits for a log that never answers", async () => {
    const store = openNew({ syncLog: () => new Promise(() => undefined) });
    store.commit(1, [["key", "value"]]);
    store.release(1);
    void store.flush();
    await store.abandon();
    const again = openAt(paths.get(store)!);
    expect(again.index).toBe(0);
    await again.close();
  });

  it("serves a thousand open snapshots, and reports no corruption when it lacks readers", async () => {
    const store = openNew();
    const snapshots: ReturnType<Store["snapshot"]>[] = [];
    const openAll = async (): Promise<void> => {
      for (let index = 1; index <= 2000; index++) {
        store.commit(index, [["k", `v${index}`]]);
        store.release(index);
        await store.flush();
        store.get("k");
        snapshots.push(store.snapshot());
      }
    };
    await expect(openAll()).rejects.toMatchObject({ code: "storage-failed" });
    expect(snapshots.length).toBeGreaterThan(1000);
    for (const snapshot of snapshots) snapshot.close();
    await store.close();
  });

  it("keeps no flushed commit in memory for a closed snapshot", async () => {
    const store = openNew();
    const snapshots: ReturnType<Store["snapshot"]>[] = [];
    const before = usedBytes();
    for (let index = 1; index <= 40; index++) {
      store.commit(index, [["k", Buffer.alloc(1e6, index).toString("latin1")]]);
      snapshots.push(store.snapshot());
      snapshots.at(-1)!.close();
      store.release(index);
      await store.flush();
    }
    expect(usedBytes() - before).toBeLessThan(snapshots.length * 0.5e6);
    await store.close();
  });

  it("scrubs about a MiB at once, and reaches every record", async () => {
    const store = openNew();
    const value = "v".repeat(600_000);
    store.commit(
      1,
      [..."abcde"].map((key) => [key, value] as const),
    );
    store.release(1);
    await store.flush();
    expect(["", "b\0", "d\0"].map((from) => store.scrub(from, 250))).toEqual(["b\0", "d\0", undefined]);
    await store.close();
  });

  it("returns the same as MemoryStore during flushes, releases and restores", async () => {
    const key = fc.constantFrom("a", "a\x00", "b", "b\xff", "c".repeat(1500), "\x00", "\xff");
    const writes = fc.uniqueArray(
      fc.tuple(key, fc.option(fc.string({ unit: "binary-ascii", maxLength: 20 }), { nil: undefined })),
      {
        selector: ([name]) => name,
      },
    );
    const act = fc.oneof(
      { weight: 6, arbitrary: fc.record({ kind: fc.constant("commit" as const), writes }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constant("release" as const), back: fc.nat(3) }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom("flush" as const, "turn" as const) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom("reopen" as const, "snapshot" as const) }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant("restore" as const), writes }) },
    );
    await fc.assert(
      fc.property(fc.array(act, { maxLength: 25 }), async (acts) => {
        let store = openNew({ flushEveryMs: 0 });
        let model = new MemoryStore();
        const history = new Map<number, MemoryStore>([[0, copyOf(model)]]);
        let released = 0;
        let restored = 0;
        const same = (): void => {
          expect(store.index).toBe(model.index);
          for (const reverse of [false, true])
            expect(store.range({ from: "", limit: 100, reverse })).toEqual(
              model.range({ from: "", limit: 100, reverse }),
            );
          expect(store.get("a")).toBe(model.get("a"));
          expect(store.range({ from: "a", to: "b\xff", limit: 2, reverse: true })).toEqual(
            model.range({ from: "a", to: "b\xff", limit: 2, reverse: true }),
          );
        };
        for (const step of acts) {
          switch (step.kind) {
            case "commit": {
              const index = model.index + 1;
              store.commit(index, step.writes as Write[]);
              model.commit(index, step.writes as Write[]);
              history.set(index, copyOf(model));
              break;
            }
            case "release":
              released = Math.max(released, model.index - step.back);
              store.release(released);
              break;
            case "flush":
              await store.flush();
              // A replaced state can be released, but is not flushed.
              if (restored <= released) expect(store.flushedIndex).toBe(Math.max(released, store.flushedIndex));
              break;
            case "turn":
              await new Promise((resolve) => setTimeout(resolve, 1));
              break;
            case "reopen": {
              const path = paths.get(store)!;
              await store.close();
              const { flushedIndex } = store;
              store = openAt(path, { flushEveryMs: 0 });
              // Unreleased commits are lost.
              expect(store.index).toBeLessThanOrEqual(released);
              // An unreleased restore is lost, and the previous state remains.
              expect(store.index).toBe(restored > released ? flushedIndex : Math.min(released, model.index));
              model = copyOf(history.get(store.index)!);
              break;
            }
            case "snapshot": {
              const mine = store.snapshot();
              const its = copyOf(model);
              store.release(model.index);
              released = Math.max(released, model.index);
              const index = model.index + 1;
              store.commit(index, [["a", "after the snapshot"]]);
              model.commit(index, [["a", "after the snapshot"]]);
              history.set(index, copyOf(model));
              await store.flush();
              expect(mine.range({ from: "", limit: 100 })).toEqual(its.range({ from: "", limit: 100 }));
              mine.close();
              break;
            }
            case "restore": {
              const index = model.index + 5;
              const flushing = store.flush();
              const content = step.writes.filter(([, value]) => value !== undefined) as [string, string][];
              for (const each of [store, model]) {
                const replacement = each.replace();
                replacement.add(content);
                replacement.finish(index);
              }
              await flushing;
              restored = index;
              history.set(index, copyOf(model));
              break;
            }
          }
          same();
        }
        await store.close();
      }),
      { numRuns: scaled({ small: 10, all: 20, long: 60 }) },
    );
  });

  it("reports a commit as durable that was flushed while a restore replaced the state", async () => {
    const store = openNew();
    store.commit(1, [["a", "1"]]);
    store.release(1);
    const flushing = store.flush();
    store.replace().finish(6);
    await flushing;
    await store.close();
    expect(store.flushedIndex).toBe(1);
    const opened = openAt(paths.get(store)!);
    expect([opened.index, opened.get("a")]).toEqual([1, "1"]);
    await opened.close();
  });

  it.each([0, 1, 2, 3, 5, 8])(
    "continues from a restored state with a lower index, %i turns after a flush began",
    async (turns) => {
      const flushed: number[] = [];
      const store = openNew({ onFlushed: (index) => flushed.push(index) });
      store.commit(2000, [["k", "false"]]);
      store.release(2000);
      const flushing = store.flush();
      for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
      const replacement = store.replace();
      replacement.add([["k", "5"]]);
      replacement.finish(5);
      store.keepRestored();
      flushed.length = 0;
      await flushing;
      for (const index of [6, 7]) store.commit(index, [["k", String(index)]]);
      store.release(6);
      await store.flush();
      expect([flushed, store.flushedIndex]).toEqual([[6], 6]);
      await store.close();
      const opened = openAt(paths.get(store)!);
      expect([opened.index, opened.get("k")]).toEqual([6, "6"]);
      await opened.close();
    },
  );

  it("does not postpone the flush of a full store with each further commit", async () => {
    const store = openNew({ overlayBytesMax: 1, flushEveryMs: 3_600_000 });
    const timers = vi.spyOn(globalThis, "setTimeout");
    for (let index = 1; index <= 10; index++) {
      store.commit(index, [["k", String(index)]]);
      store.release(index);
    }
    const delays = timers.mock.calls.map(([, ms]) => ms);
    timers.mockRestore();
    expect(delays).toEqual([0]);
    await expect.poll(() => store.flushedIndex).toBe(10);
    await store.close();
  });

  it("does not wait for its timer with a megabyte of commits when it flushes early", async () => {
    const store = openNew({ flushEveryMs: 3_600_000 });
    store.commit(1, [["k", "v".repeat(1_000_000)]]);
    store.release(1);
    store.flushesEarly = true;
    store.release(2);
    await expect.poll(() => store.flushedIndex).toBe(1);
    await store.close();
  });

  it("plans no further flush while a flush waits for a slow disk", async () => {
    let endSync: (() => void) | undefined;
    const firstSync = (): Promise<void> | undefined =>
      endSync === undefined ? new Promise((resolve) => (endSync = resolve)) : undefined;
    const store = openNew({ overlayBytesMax: 1, syncLog: firstSync });
    const commit = (index: number): void => {
      store.commit(index, [["k", String(index)]]);
      store.release(index);
    };
    commit(1);
    await expect.poll(() => endSync).toBeDefined();
    const timers = vi.spyOn(globalThis, "setTimeout");
    for (let index = 2; index <= 10; index++) commit(index);
    const planned = timers.mock.calls.length;
    timers.mockRestore();
    endSync!();
    expect(planned).toBe(0);
    await expect.poll(() => store.flushedIndex).toBe(10);
    await store.close();
  });

  it("flushes released commits only, and reports when they are durable", async () => {
    const flushed: number[] = [];
    const store = openNew({ flushEveryMs: 1, onFlushed: (index) => flushed.push(index) });
    for (let index = 1; index <= 10; index++) store.commit(index, [["k", String(index)]]);
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(flushed).toEqual([]);
    store.release(7);
    await store.flush();
    expect(flushed).toEqual([7]);
    expect([store.index, store.flushedIndex, store.get("k")]).toEqual([10, 7, "10"]);
    await store.close();
    expect(openAt(paths.get(store)!).get("k")).toBe("7");
  });

  it("uses the space of deleted records again, and can give it back", async () => {
    const store = openNew();
    const path = paths.get(store)!;
    const keys = Array.from({ length: 2000 }, (_, nth) => `key ${nth}`);
    const commit = async (writes: readonly Write[]): Promise<void> => {
      store.commit(store.index + 1, writes);
      store.release(store.index);
      await store.flush();
    };
    const sizeOf = (): number => statSync(join(path, "data.mdb")).size;
    await commit(keys.map((key) => [key, "x".repeat(1000)]));
    await commit(keys.map((key) => [key, undefined]));
    await commit([["kept", "1"]]);
    const before = sizeOf();
    expect(store.reusableBytes).toBeGreaterThan(before * 0.8);
    await store.close();
    await compactState(path, 0);
    expect(sizeOf()).toBeLessThan(before / 10);
    const again = openAt(path);
    expect([again.index, again.get("kept"), again.get("key 1")]).toEqual([3, "1", undefined]);
    await again.close();
  });

  it.each([4096, 16_384])("finds little reusable space in a full file with pages of %i bytes", async (pageSize) => {
    const path = join(root, `pages-of-${pageSize}`);
    await open({ path, pageSize }).close();
    const store = openAt(path);
    store.commit(
      1,
      Array.from({ length: 100 }, (_, nth) => [`key ${nth}`, "x".repeat(48_000)]),
    );
    store.release(1);
    await store.flush();
    expect(store.reusableBytes).toBeLessThan(store.fileBytes / 10);
    await store.close();
  });

  it("accepts a large commit after it was compacted", async () => {
    const path = join(root, "compacted-then-changed");
    const keys = Array.from({ length: 60_000 }, (_, at) => `key ${at}`);
    const kept = keys.filter((_, at) => at % 3 === 0);
    const commits: readonly (readonly Write[])[] = [
      keys.map((key) => [key, "x".repeat(100)]),
      keys.filter((_, at) => at % 3 !== 0).map((key) => [key, undefined]),
      kept.map((key) => [key, "y".repeat(100)]),
    ];
    for (const writes of commits) {
      const store = openAt(path);
      store.commit(store.index + 1, writes);
      store.release(store.index);
      await store.flush();
      await store.close();
      await compactState(path, 0);
    }
    const store = openAt(path);
    expect([store.index, store.get("key 3"), store.get("key 4")]).toEqual([3, "y".repeat(100), undefined]);
    await store.close();
  });

  it("refuses the state of another genesis", async () => {
    const store = openNew();
    await store.close();
    expect(() => openAt(paths.get(store)!, { genesisHash: new Uint8Array(32) })).toThrow(/another cluster/);
  });

  it("has a complete commit after kill -9, not older than the last flushed one", async () => {
    const path = join(root, "killed");
    const program = join(import.meta.dirname, "write-until-killed.ts");
    for (let round = 0; round < scaled({ small: 1, all: 1, long: 3 }); round++) {
      const child = spawn(process.execPath, ["--conditions=@quorate/source", "--import", LOADER, program, path], {
        stdio: ["ignore", "pipe", "inherit"],
      });
      let flushed = 0;
      await new Promise<void>((resolve) => {
        child.stdout.on("data", (data: Buffer) => {
          flushed = Number(data.toString().trim().split("\n").at(-1));
          if (flushed > 300 * (round + 1)) child.kill("SIGKILL");
        });
        child.once("exit", () => resolve());
      });
      const store = openAt(path);
      expect(store.index).toBeGreaterThanOrEqual(flushed);
      for (let slot = 0; slot < 20; slot++) expect(store.get(`slot ${slot}`)).toBe(String(store.index));
      await store.close();
    }
  });
});

function copyOf(store: MemoryStore): MemoryStore {
  const copy = new MemoryStore();
  copy.commit(store.index, store.range({ from: "", limit: 1000 }));
  return copy;
}

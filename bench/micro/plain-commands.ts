// CPU time of the plain commands over 100,000 keys, with the state in memory and in LMDB. It includes the flushes.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MemoryStore, type Store } from "@quorate/machine";
import { LmdbStore } from "@quorate/replica/internals";
import { Feeder, type Words } from "./feeder.ts";

const KEYS = 100_000;
const COMMIT_COMMANDS = 32;
/** The number of commands between two flushes. With this number, LMDB is flushed about once a second. */
const FLUSH_COMMANDS = 50_000;
/** The number of passes over all keys. The first pass does not count, because it creates the keys and includes compilation. */
const ROUNDS = 3;
const VALUE = "v".repeat(100);

const SCRIPT = "return redis.call('SET', KEYS[1], ARGV[1])";

const COMMANDS: Readonly<Record<string, (key: number) => Words>> = {
  SET: (key) => ["SET", `string:${key}`, VALUE],
  GET: (key) => ["GET", `string:${key}`],
  INCR: (key) => ["INCR", `counter:${key}`],
  HSET: (key) => ["HSET", `hash:${key}`, "field", VALUE],
  LPUSH: (key) => ["LPUSH", `list:${key}`, VALUE],
  "EVAL of one SET": (key) => ["EVAL", SCRIPT, "1", `string:${key}`, VALUE],
};

export async function benchPlainCommands(): Promise<object[]> {
  const rows: object[] = [];
  for (const [command, make] of Object.entries(COMMANDS)) {
    const memory = await measure(new MemoryStore(), make, async () => undefined);
    const path = mkdtempSync(join(tmpdir(), "quorate-plain-"));
    const store = LmdbStore.open({ path, genesisHash: new Uint8Array(32) });
    try {
      const lmdb = await measure(store, make, async () => {
        store.release(store.index);
        await store.flush();
      });
      rows.push({ command, "us in memory": memory, "us on LMDB": lmdb });
    } finally {
      await store.abandon();
      rmSync(path, { recursive: true, force: true });
    }
  }
  return rows;
}

/**
 * Runs the command that `make` builds on every key, in several passes, and returns the CPU time per command in microseconds,
 * including the flushes. It uses the fastest pass, because other load on the host can only make a pass slower.
 */
async function measure(store: Store, make: (key: number) => Words, flush: () => Promise<void>): Promise<number> {
  const feeder = new Feeder(store);
  const rounds: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    let micros = 0;
    for (let start = 0; start < KEYS; start += FLUSH_COMMANDS) {
      micros += FLUSH_COMMANDS * feeder.feed(FLUSH_COMMANDS, COMMIT_COMMANDS, (n) => make((n * 7919) % KEYS), start);
      const began = process.cpuUsage();
      await flush();
      const { user, system } = process.cpuUsage(began);
      micros += user + system;
    }
    rounds.push(micros / KEYS);
  }
  return Math.min(...rounds.slice(1));
}

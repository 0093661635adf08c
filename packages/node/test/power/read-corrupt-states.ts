// Flips a bit in a copy of a state and reads it, repeatedly. It is a program, because LMDB may crash. It prints the number of
// each flip, and then the result:
//
//   found      the state is refused
//   harmless   the state is unchanged, or that of an earlier commit
//   WRONG      the state is accepted and has other content
import { cpSync, readFileSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { createMachine, fastDigester, type Reply } from "@quorate/machine";
import { LmdbStore } from "@quorate/replica/internals";
import { createRng } from "@quorate/sim";
import { plain, wordsOf } from "./requests.ts";

const [pristine = "", scratch = "", from = "", to = ""] = process.argv.slice(2);
const expected = JSON.parse(readFileSync(join(pristine, "..", "expected.json"), "utf8")) as {
  readonly genesisHash: string;
  readonly index: number;
  readonly digest: string;
  readonly values: Readonly<Record<string, string>>;
};
const genesisHash = new Uint8Array(Buffer.from(expected.genesisHash, "hex"));
const print = (line: string): void => {
  writeSync(1, `${line}\n`);
};

for (let flip = Number(from); flip < Number(to); flip++) {
  print(`flip ${flip}`);
  rmSync(scratch, { recursive: true, force: true });
  cpSync(pristine, scratch, { recursive: true });
  flipBit(join(scratch, "data.mdb"), flip);
  print(await readState());
}

/**
 * Flips one random bit of an LMDB file. It prefers bytes that are not zero. It often chooses the first three pages, because LMDB
 * finds all other pages through them.
 */
function flipBit(path: string, flip: number): void {
  const rng = createRng(`flip ${flip}`);
  const bytes = readFileSync(path);
  const last = rng.chance(0.3) ? 3 * 4096 : bytes.length;
  let at = rng.integer(last);
  for (let tries = 0; bytes[at] === 0 && tries < 100; tries++) at = rng.integer(last);
  bytes[at]! ^= 1 << rng.integer(8);
  writeFileSync(path, bytes);
}

async function readState(): Promise<string> {
  let store: LmdbStore | undefined;
  try {
    store = LmdbStore.open({ path: scratch, genesisHash });
    const machine = createMachine({ store, digester: fastDigester });
    if (!machine.scrub()) return "found";
    for (let next: string | undefined = ""; next !== undefined;) next = store.scrub(next, 100);
    // A state of an earlier commit cannot be compared here; its hash was checked.
    if (machine.index < expected.index) return "harmless";
    const keys = Object.keys(expected.values);
    const { reply } = machine.query(wordsOf(`MGET ${keys.join(" ")}`), 0) as { readonly reply: Reply };
    const isSame = machine.index === expected.index && machine.digest === expected.digest;
    const isServed = (plain(reply) as unknown[]).every((value, at) => value === expected.values[keys[at]!]);
    return isSame && isServed ? "harmless" : "WRONG";
  } catch {
    return "found";
  } finally {
    await store?.close().catch(() => undefined);
  }
}

// The files that the repository keeps of each feature level: keep.ts writes them, and kept.all.test.ts reads them.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { type Genesis, genesisHash, type Level } from "@quorate/core";
import { bytesOf, commandTable, MemoryStore, printReply } from "@quorate/machine";
import { errorWords } from "@quorate/machine/internals";
import { createNodeCrypto, publicKeyOf } from "@quorate/replica";
import { machineOf, replayStopped } from "@quorate/replica/internals";
import { type MemoryHub, type OpenedReplica, openReplica, openSurvivor } from "@quorate/replica/open";
import { keyOfSeed, type RunningReplica } from "@quorate/server";
import { splitLine } from "@quorate/test-kit/driver";
import { allModules, EXAMPLE_GENESIS } from "../../src/services/services.ts";

export const MODES = ["crash", "byzantine"] as const;

/**
 * The content of `facts.json`: the results that every build must get from the sample data directory that the repository keeps for
 * a feature level. There is one such file for crash mode, and one for Byzantine mode.
 */
export interface Facts {
  /** The digest of the state after the whole log has been applied. */
  readonly digest: string;
  /** The expected output of redis-cli, keyed by command line. */
  readonly replies: Readonly<Record<string, string>>;
}

export const folderOf = (level: Level): string => join(import.meta.dirname, `testdata/${level}`);

const keyOf = (index: number) => keyOfSeed(new Uint8Array(32).fill(index + 1));

export const membersOf = (count: number): Genesis["members"] =>
  Array.from({ length: count }, (_, at) => ({ name: `r${at + 1}`, stake: 1, publicKey: publicKeyOf(keyOf(at)) }));

export async function openMember(
  index: number,
  hub: MemoryHub,
  files: { readonly genesis: Genesis; readonly directory: string; readonly initialState?: string },
): Promise<OpenedReplica> {
  const own = { member: `r${index + 1}`, privateKey: keyOf(index), createTransport: () => hub.transport(index) };
  return openReplica({ ...files, ...own, modules: await allModules(files.genesis) });
}

/**
 * Returns one line for each command of a feature level, with everything that decides whether a replica runs it: name, arity,
 * flags and categories.
 */
export async function printCommands(level: Level): Promise<string> {
  const lines = [...commandTable(await allModules(EXAMPLE_GENESIS), level).values()].map(
    ({ arity, categories, flags, name }) =>
      `${name} ${arity} ${flags.toSorted().join()} ${categories.toSorted().join()}\n`,
  );
  return lines.sort().join("");
}

/**
 * Returns one line for each error, with its id and its text. The texts belong to a feature level, because scripts can store them
 * in the state.
 */
export async function printErrors(): Promise<string> {
  // A module declares its errors when it loads.
  await allModules(EXAMPLE_GENESIS);
  const lines = [...errorWords].map(([id, words]) => `${id}: ${words}\n`);
  return lines.sort().join("");
}

/**
 * Returns one line with a hash for each case and each graph in docs/reference/vectors.json. The engine's tests check
 * that the code matches these vectors, so a change of the wire format or of the ordering rules changes these lines.
 */
export function printVectors(): string {
  const text = readFileSync(new URL("../../../../docs/reference/vectors.json", import.meta.url), "utf8");
  const { cases, graphs } = JSON.parse(text) as Record<"cases" | "graphs", readonly { readonly name: string }[]>;
  const hashOf = (vector: object): string => createHash("sha256").update(JSON.stringify(vector)).digest("hex");
  return [...cases, ...graphs].map((vector) => `${vector.name} ${hashOf(vector)}\n`).join("");
}

export function repliesOf(replica: RunningReplica, lines: readonly string[]): Facts["replies"] {
  const replyTo = (line: string): string => {
    const outcome = replica.readStale(splitLine(line).map(bytesOf));
    return outcome.kind === "reply" ? printReply(outcome.reply) : outcome.kind;
  };
  return Object.fromEntries(lines.map((line) => [line, replyTo(line)]));
}

/**
 * Computes the state digest of a stopped replica's data directory in two ways, and returns both results. The first starts from
 * the stored state, and applies the rest of the block log. The second starts from an empty state, and applies the whole block
 * log.
 */
export async function digestsOf(genesis: Genesis, directory: string): Promise<readonly [string, string]> {
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  const options = { genesis, genesisHash: hash, directory, counts: genesis.counts, modules: await allModules(genesis) };
  const { machine, store } = await openSurvivor(options);
  const { digest } = machine;
  await store.close();
  const empty = machineOf(new MemoryStore(), options);
  await replayStopped(empty, 1, options, []);
  return [digest, empty.digest];
}

/** Copies the durable files of a data directory, each gzipped, because most of its bytes are zeros. */
export function pack(directory: string, to: string): void {
  copy(directory, /(?<!lock\.mdb|applying)$/, (path, bytes) => [join(to, `${path}.gz`), gzipSync(bytes, { level: 9 })]);
}

export function unpack(folder: string, to: string): void {
  copy(folder, /\.gz$/, (path, bytes) => [join(to, path.replace(/\.gz$/, "")), gunzipSync(bytes)]);
}

function copy(from: string, names: RegExp, convert: (path: string, bytes: Buffer) => readonly [string, Buffer]): void {
  for (const entry of readdirSync(from, { recursive: true, withFileTypes: true })) {
    const source = join(entry.parentPath, entry.name);
    if (!entry.isFile() || !names.test(entry.name)) continue;
    const [path, bytes] = convert(source.slice(from.length + 1), readFileSync(source));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, bytes);
  }
}

// `quorate backup`: copies the state of a running cluster, or of a stopped replica, into a file.
import { createWriteStream, existsSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Command } from "@commander-js/extra-typings";
import { genesisHash } from "@quorate/core";
import {
  type Backup,
  bestState,
  checkBackup,
  createNodeCrypto,
  nodeFiles,
  openBackup,
  openStopped,
  type StoppedState,
  StorageError,
  statePaths,
  verifyStates,
} from "@quorate/replica";
import { loadConfig } from "../config/load-config.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";
import { text } from "./options.ts";
import { Remote } from "./remote.ts";
import { TOKEN_HELP, URL_HELP, USER_HELP } from "./remote-commands.ts";

const PROGRESS_MS = 1000;

export function addBackup(program: Command, context: Context): void {
  program
    .command("backup")
    .description("copy all data of a running cluster into a file")
    .argument("<file>", "where to write; must not exist", text)
    .argument("[other]", "after the word verify: the file to check", text)
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--config <file>", "instead, copy the data of the stopped replica with this configuration", text)
    .addHelpText(
      "after",
      `
The copy is of one moment, and the cluster works on meanwhile. It contains everything, users too: only administrators can
make one. quorate restore creates a cluster from it.

With --config, the command verifies each state in the data directory, and copies the one with the highest commit.
Writes of the last seconds before the replica stopped can be missing; quorate recover also reads the block log.

Examples:
  quorate backup monday.backup
  quorate backup verify monday.backup
  quorate backup --config a/quorate.yaml last-copy.backup`,
    )
    .action(async (file, other, options) => {
      if (file === "verify" && other !== undefined) {
        print(other, await checkBackup(other), context);
        return;
      }
      if (other !== undefined) throw new UsageError(`backup takes one file, not also ${JSON.stringify(other)}`);
      if (existsSync(file)) throw new UsageError(`${file} exists; name another file`);
      const partial = `${file}.partial`;
      try {
        if (options.config === undefined)
          await write(await new Remote(options, context.env).download("/v1/backup"), partial, context);
        else await copyStopped(options.config, partial, context);
        const backup = await checkBackup(partial);
        await rename(partial, file);
        print(file, backup, context);
      } catch (error) {
        await rm(partial, { force: true });
        throw error;
      }
    });
}

async function write(source: Readable, path: string, context: Context): Promise<void> {
  let bytes = 0;
  source.on("data", (chunk: Uint8Array) => {
    bytes += chunk.length;
  });
  const timer = setInterval(() => context.stderr(`${(bytes / 2 ** 20).toFixed(0)} MiB\n`), PROGRESS_MS);
  try {
    await pipeline(source, createWriteStream(path, { mode: 0o600, flush: true }));
  } finally {
    clearInterval(timer);
  }
}

async function copyStopped(configFile: string, path: string, context: Context): Promise<void> {
  const loaded = await loadConfig({ file: configFile, env: {}, flags: new Map(), directory: process.cwd() });
  const { genesis } = await readReplicaFiles(loaded);
  const directory = loaded.config.data;
  const unlock = await nodeFiles.lock(directory);
  try {
    const cluster = { genesis, genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })) };
    const states = await verifyStates(await statePaths(nodeFiles, directory), cluster);
    for (const state of states) context.stderr(`${state.path}: ${describeState(state)}\n`);
    const best = bestState(states);
    if (best === undefined) {
      const code = states.find((state) => state.kind === "unusable")?.error.code ?? "configuration";
      throw new StorageError(code, `${directory} contains no usable data; run the command on another member`);
    }
    const { machine, store } = await openStopped(best.path, cluster);
    const backup = openBackup(machine.snapshot(), genesis);
    try {
      await write(Readable.from(backup.bytes), path, context);
    } finally {
      backup.close();
      await store.close();
    }
  } finally {
    await unlock();
  }
}

function describeState(state: StoppedState): string {
  if (state.kind === "verified") return `commit ${state.index}, ${state.keys} ${state.keys === 1 ? "key" : "keys"}`;
  return state.kind === "empty" ? "empty" : `not usable: ${state.error.message}`;
}

function print(path: string, { bytes, facts }: Backup, context: Context): void {
  const size = `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  context.stdout(`${path}: ${size}, commit ${facts.index} of cluster ${facts.cluster}, ${facts.time}\n`);
}

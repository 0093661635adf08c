// `quorate backup`: copies the state of a running cluster, or of a stopped replica, into a file.
import { existsSync, statSync } from "node:fs";
import { access, constants } from "node:fs/promises";
import { dirname } from "node:path";
import { Readable } from "node:stream";
import type { Command } from "@commander-js/extra-typings";
import { genesisHash } from "@quorate/core";
import {
  backupKeyId,
  bestState,
  checkBackup,
  checkEncryptedBackup,
  createNodeCrypto,
  type EncryptionKeys,
  encryptDownload,
  nodeFiles,
  openBackup,
  openStopped,
  readCertificates,
  readCipher,
  type StoppedState,
  StorageError,
  statePaths,
  verifyStates,
  viaDraft,
  writeStream,
} from "@quorate/replica";
import { loadConfig } from "../config/load-config.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { text } from "./base/options.ts";
import { Remote } from "./base/remote.ts";
import { printSize } from "./base/text.ts";
import { keysOf, withKeyOptions, withoutSettings } from "./encryption.ts";
import { TOKEN_HELP, URL_HELP, USER_HELP } from "./remote-commands.ts";

const PROGRESS_MS = 1000;

export function addBackup(program: Command, context: Context): void {
  withKeyOptions(program.command("backup"))
    .description("copy all data of a running cluster into a file")
    .argument("<file>", "where to write; must not exist", text)
    .argument("[other]", "after the word verify: the file to check", text)
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--stale", "copy the data even if the replica has no quorum; the copy can lack acknowledged writes")
    .option("--config <file>", "instead, copy the data of the stopped replica with this configuration", text)
    .addHelpText(
      "after",
      `
The copy is of one moment, and has all writes that were acknowledged before the command. The cluster stays available.
It contains everything, users too: only administrators can make one. quorate restore creates a cluster from it.

With --config, the command verifies each state in the data directory, and copies the one with the highest commit.
Writes of the last seconds before the replica stopped can be missing; quorate recover also reads the block log.

A replica with encryption at rest encrypts its backups with its key. The key of an option encrypts any other backup.
Without the key, verify checks only that an encrypted file is complete.

Examples:
  quorate backup monday.backup
  quorate backup verify monday.backup
  quorate backup --config a/quorate.yaml last-copy.backup`,
    )
    .action(async (file, other, options) => {
      let keys = await keysOf(options, context);
      if (file === "verify" && other !== undefined) {
        context.stdout(`${other}: ${await check(other, keys)}\n`);
        return;
      }
      if (other !== undefined) throw new UsageError(`backup takes one file, but also got ${JSON.stringify(other)}`);
      if (existsSync(file)) throw new UsageError(`${file} exists; name another file`);
      await access(dirname(file), constants.W_OK).catch(({ code }: NodeJS.ErrnoException) => {
        throw new UsageError(`cannot write to the folder ${dirname(file)} (${code}); create it, or name another one`);
      });
      const description = await viaDraft(file, async (draft) => {
        if (options.config === undefined) {
          const path = options.stale ? "/v1/backup?stale" : "/v1/backup";
          const bytes = await new Remote(options, context.env).download(path);
          await write(keys === undefined ? bytes : Readable.from(encryptDownload(bytes, keys[0])), draft, context);
        } else keys = await copyStopped(options.config, keys, draft, context);
        // The replica may have used another key than the given ones.
        const id = backupKeyId(draft);
        return await check(draft, keys?.some((key) => key.id === id) ? keys : undefined);
      });
      context.stdout(`${file}: ${description}\n`);
    });
}

async function write(source: Readable, path: string, context: Context): Promise<void> {
  let bytes = 0;
  source.on("data", (chunk: Uint8Array) => {
    bytes += chunk.length;
  });
  using _timer = setInterval(() => context.stderr(`${(bytes / 2 ** 20).toFixed(0)} MiB\n`), PROGRESS_MS);
  await writeStream(path, source);
}

/**
 * Writes a backup from the data directory of a stopped replica. Returns the encryption keys that it has used: the given ones, or
 * those of the configuration.
 */
async function copyStopped(
  file: string,
  given: EncryptionKeys | undefined,
  path: string,
  context: Context,
): Promise<EncryptionKeys | undefined> {
  const loaded = await loadConfig({
    file,
    env: withoutSettings(context.env),
    flags: new Map(),
    directory: process.cwd(),
  });
  const { genesis, encryptionKeys = given } = await readReplicaFiles(
    given ? { ...loaded, config: { ...loaded.config, encryption: [] } } : loaded,
  );
  const directory = loaded.config.data;
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  const cipher = await readCipher(nodeFiles, {
    directory,
    encryptionKeys,
    genesisHash: hash,
    clusterId: genesis.clusterId,
  });
  const unlock = await nodeFiles.lock(directory);
  try {
    const cluster = { genesis, genesisHash: hash, cipher };
    const states = await verifyStates(await statePaths(nodeFiles, directory), cluster);
    for (const state of states) context.stderr(`${state.path}: ${describeState(state)}\n`);
    const best = bestState(states);
    if (best === undefined) {
      const code = states.find((state) => state.kind === "unusable")?.error.code ?? "configuration";
      throw new StorageError(code, `${directory} contains no usable data; run the command on another member`);
    }
    const { machine, store } = await openStopped(best.path, cluster);
    try {
      const newest = (await readCertificates(nodeFiles, { directory, genesisHash: hash })).length;
      const { epoch } = machine.membership;
      if (epoch < newest)
        throw new StorageError(
          "configuration",
          `the state in ${directory} is of epoch ${epoch}, and lacks commits before epoch ${newest}; run the command on another member, or run quorate recover plan, which also reads the block log`,
        );
      const backup = openBackup(machine.snapshot(), machine, genesis, encryptionKeys);
      await write(Readable.from(backup.bytes), path, context).finally(() => backup.close());
      return encryptionKeys;
    } finally {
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

/** Checks a backup, and describes it. */
async function check(path: string, keys: EncryptionKeys | undefined): Promise<string> {
  const size = printSize(statSync(path).size);
  const id = backupKeyId(path);
  const encryption = id === undefined ? "" : `, encrypted with the key ${id}`;
  if (id !== undefined) await checkEncryptedBackup(path);
  if (id !== undefined && keys === undefined) return `${size}${encryption}; complete, but not decrypted`;
  const { facts } = await checkBackup(path, keys);
  return `intact, ${size}, commit ${facts.index} of cluster ${facts.cluster}, ${facts.time}${encryption}`;
}

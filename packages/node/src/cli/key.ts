// `quorate key`: makes the key of a user, a voter or an operator, and gives a member a new key. The next key is on disk before
// the cluster learns it, and the replica replaces its key file. So a repetition after a crash continues with the same key.
import type { KeyObject } from "node:crypto";
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import type { Command } from "@commander-js/extra-typings";
import type { MembersReport } from "@quorate/client/api";
import { genesisHash, operatorsVote, toHex } from "@quorate/core";
import {
  createNodeCrypto,
  makeKeyPair,
  nextKeyPath,
  publicKeyOf,
  readPrivateKey,
  rotationWords,
  writePrivateKey,
} from "@quorate/replica";
import { printAddress } from "@quorate/server";
import { loadConfig } from "../config/load-config.ts";
import { CONFIG_FILE } from "../config/new-cluster.ts";
import { ConfigProblems } from "../config/problem.ts";
import type { ReplicaConfig } from "../config/replica-config.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { readOrMakeKey } from "../config/whole-file.ts";
import { UsageError } from "./base/exit-code.ts";
import { type Context, commandName } from "./base/io.ts";
import { JSON_HELP, text } from "./base/options.ts";
import { bodyOf, Remote, RemoteError } from "./base/remote.ts";
import { postUntilPrepared } from "./base/until-prepared.ts";
import { readKey } from "./base/user-key.ts";
import { printVote } from "./member/print.ts";
import { TOKEN_HELP, USER_HELP } from "./remote-commands.ts";

const ADOPT_MS = 30_000;
const POLL_MS = 20;

export function addKey(program: Command, context: Context): void {
  const key = program
    .command("key")
    .description("make a key for a user, a voter or an operator, or rotate a member's key");
  addMake(key, context);
  addRotate(key, context);
}

function addMake(key: Command, context: Context): void {
  key
    .command("make")
    .description("print the public key of a user, a voter or an operator; creates the file if it is missing")
    .argument("<file>", "the private key", text)
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
--json prints one object:
  { key, isNew }

Examples:
  quorate call USER.SET ann KEY "$(quorate key make ann.key)" +@read +@write
  quorate vote panel auditors key:$(quorate key make ann.key) key:$(quorate key make bob.key)`,
    )
    .action(async (path, { json }) => {
      const isNew = !existsSync(path);
      if (isNew) await writePrivateKey(path, makeKeyPair().privateKey);
      const publicKey = hexOf(readKey(path));
      context.stdout(`${json ? JSON.stringify({ key: publicKey, isNew }) : publicKey}\n`);
    });
}

function addRotate(key: Command, context: Context): void {
  key
    .command("rotate")
    .description("give this member a new key, without a restart; run it on the member's machine")
    .option("--config <file>", `configuration of the member (QUORATE_CONFIG; default: ${CONFIG_FILE})`, text)
    .option("--url <url>", "HTTP API of any replica (QUORATE_URL; default: http.listen of the configuration)")
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Run it as the user that runs the replica. If it is interrupted, run it again: it continues with the same new key.
If the old key was stolen, use quorate member replace instead: a thief can rotate the key too.

--json prints one object:
  { member, key, isInUse }, in Byzantine mode also { vote }

Examples:
  quorate key rotate --config cluster/a/${CONFIG_FILE}`,
    )
    .action(async (options) => {
      const { env } = context;
      const file = options.config ?? (env["QUORATE_CONFIG"] || CONFIG_FILE);
      const loaded = await loadConfig({ file, env, flags: new Map(), directory: process.cwd() });
      const { config } = loaded;
      const remote = new Remote({ ...options, url: options.url ?? (env["QUORATE_URL"] || ownUrl(config)) }, env);
      const { genesis } = await readReplicaFiles(loaded);
      const { isByzantine, member } = await checkedMember(remote, config, genesis.clusterId);
      const path = nextKeyPath(config.key);
      const privateKey = await readOrMakeKey(path);
      const key = hexOf(privateKey);
      if (member.key !== key) {
        const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
        const words = ["MEMBER.SET", ...rotationWords({ genesisHash: hash, name: member.name, privateKey })];
        const request = { words: isByzantine ? operatorsVote(`rotate the key of ${member.name}`, words) : words };
        const response = await postUntilPrepared(() => remote.post("/v1/commands", request), context);
        const { reply } = bodyOf<{ readonly reply: number }>(response);
        if (isByzantine) {
          const result = { member: member.name, key, isInUse: false, vote: reply };
          const lines = `${printVote(reply, commandName(env))}\nKeep ${path}: the replica takes it after the vote.`;
          context.stdout(`${options.json ? JSON.stringify(result) : lines}\n`);
          return;
        }
      }
      const isInUse = member.state !== "down" && (await isAdopted(path));
      const result = isInUse
        ? `${config.key} holds the new key, and the old one is not valid any more.`
        : `The replica has not taken it yet. Keep ${path}: the replica takes it when it has caught up.`;
      const lines = `${member.name} has the key ${key}.\n${result}`;
      context.stdout(`${options.json ? JSON.stringify({ member: member.name, key, isInUse }) : lines}\n`);
    });
}

const hexOf = (key: KeyObject): string => toHex(publicKeyOf(key));

function ownUrl({ servers }: ReplicaConfig): string {
  const http = servers.get("http");
  if (http === undefined) throw new UsageError("this replica has no HTTP server; name another one with --url");
  const { host, port } = http.listen;
  const address = printAddress({ host: host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host, port });
  return `${http.tls === undefined ? "http" : "https"}://${address}`;
}

/**
 * Returns the member that this configuration belongs to, after checking its cluster, name and key. The name alone is not enough,
 * because a member may have been replaced by one with the same name. A rotation that is run in the old member's folder must not
 * replace the key of the new member.
 */
async function checkedMember(
  remote: Remote,
  config: ReplicaConfig,
  clusterId: string,
): Promise<{ readonly member: MembersReport["members"][number]; readonly isByzantine: boolean }> {
  const response = await remote.get("/v1/members");
  const { cluster, fault, members } = bodyOf<MembersReport>(response);
  if (cluster !== clusterId)
    throw new RemoteError(
      "failed",
      `${response.url} belongs to another cluster; name a replica of this one with --url`,
    );
  // Read the next key first, because the replica may rename it meanwhile.
  const next = await readPrivateKey(nextKeyPath(config.key)).catch(() => undefined);
  const keys = [await readPrivateKey(config.key), ...(next === undefined ? [] : [next])].map(hexOf);
  const member = members.find(({ key, name }) => name === config.member && keys.includes(key));
  if (member !== undefined) return { member, isByzantine: fault.byzantine > 0 };
  const what = `${config.key} is not the key of a current member ${config.member}; see quorate member list`;
  throw new ConfigProblems([{ key: "key", where: "", what }]);
}

async function isAdopted(nextPath: string): Promise<boolean> {
  for (const end = performance.now() + ADOPT_MS; existsSync(nextPath); await setTimeout(POLL_MS))
    if (performance.now() > end) return false;
  return true;
}

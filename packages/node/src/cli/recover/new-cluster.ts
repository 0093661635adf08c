// Writes the folder of the new cluster. The old data directory names that folder first, and the configuration is the last file. Each
// file is complete or missing after a crash, so a repetition only adds the missing ones.
//
// The member keeps its key. A returning member of the old cluster recognizes that key, and so learns that its cluster has ended.
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import {
  checkBackup,
  nodeFiles,
  openBackup,
  publicKeyOf,
  SUPERSEDED_FILE,
  secretOf,
  successorOf,
  viaDraft,
  writePrivateKey,
  writeStream,
} from "@quorate/replica";
import type { Survivor } from "@quorate/replica/open";
import { printAddress } from "@quorate/server";
import { Document } from "yaml";
import { newGenesis, printGenesis, readGenesis } from "../../config/genesis-file.ts";
import {
  CONFIG_FILE,
  GENESIS_FILE,
  INITIAL_STATE_FILE,
  KEY_FILE,
  makeDataDirectory,
} from "../../config/new-cluster.ts";
import { ConfigProblems } from "../../config/problem.ts";
import { writeWholeFile } from "../../config/whole-file.ts";
import { completeServices } from "../../services/services.ts";
import type { Member } from "./examine.ts";

/**
 * The settings that `quorate recover` does not copy from the old configuration to that of the new cluster. They no longer apply:
 * the new cluster has its own files, peers and backup, runs in crash mode, and numbers its commits from 1.
 */
const OLD_SETTINGS = ["genesis", "key", "data", "peers.addresses", "minimum.byzantine", "join.restore"];

export async function isClaimed({ config }: Member, directory: string): Promise<boolean> {
  return (await successorOf(nodeFiles, config.data)) === directory;
}

/**
 * Creates `directory`, the folder for the cluster that `quorate recover` makes, and records its path in the data directory of the
 * old replica. From then on, the old replica refuses to start. Throws if the folder already has files.
 */
export async function claim({ config }: Member, directory: string): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const found = (await readdir(directory)).find((name) => name !== "lost+found");
  if (found !== undefined)
    throw new ConfigProblems([
      { key: "", where: directory, what: `the directory contains ${found}; name a new one with --dir` },
    ]);
  await writeWholeFile(join(config.data, SUPERSEDED_FILE), `${directory}\n`);
}

export async function writeSuccessor(member: Member, survivor: Survivor, directory: string): Promise<void> {
  const { config, privateKey } = member;
  const step = async (name: string, write: (path: string) => Promise<void>): Promise<string> => {
    const path = join(directory, name);
    if (!existsSync(path)) await write(path);
    return path;
  };
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await nodeFiles.syncDirectory(dirname(directory));
  const { facts, hash } = await checkBackup(
    await step(INITIAL_STATE_FILE, (path) => writeBackup(path, member, survivor)),
    member.encryptionKeys,
  );
  await step(KEY_FILE, (path) => viaDraft(path, (draft) => writePrivateKey(draft, privateKey)));
  const members = [{ name: config.member, stake: 1, publicKey: publicKeyOf(privateKey) }];
  const initialMember = { ...members[0]!, secret: secretOf(privateKey), address: "", isMember: true };
  const { limits } = member.genesis;
  const services = await completeServices(member.genesis.services, [initialMember]);
  // After the first commit, the state has the users. Those of the genesis would bring back revoked secrets.
  const users = survivor.machine.awaitsFirstUsers ? member.genesis.users : undefined;
  const made = newGenesis({ members, fault: { crash: 0, byzantine: 0 }, limits, services, users }, { ...facts, hash });
  const path = await step(GENESIS_FILE, (path) => writeWholeFile(path, printGenesis(made)));
  const genesis = readGenesis(await readFile(path, "utf8"), path);
  await step(join("data", "meta.json"), (meta) => makeDataDirectory(dirname(meta), genesis));
  await step(CONFIG_FILE, (path) => writeWholeFile(path, printConfig(member, survivor, genesis.clusterId)));
}

async function writeBackup(path: string, { encryptionKeys, genesis }: Member, { machine }: Survivor): Promise<void> {
  const backup = openBackup(machine.snapshot(), machine, genesis, encryptionKeys);
  await viaDraft(path, (draft) => writeStream(draft, backup.bytes)).finally(() => backup.close());
}

/**
 * Returns the configuration file of the member in the new cluster. The member keeps its addresses, certificates and other
 * settings.
 */
function printConfig({ config, genesis, paths, settings }: Member, { epoch }: Survivor, clusterId: string): string {
  const document = new Document({});
  document.commentBefore = ` Member ${config.member} of cluster ${clusterId}, which continues cluster ${genesis.clusterId}.
 docs/reference/settings.md lists all settings. Environment variables override this file, and flags override both.`;
  for (const { key, origin, value } of settings)
    if (origin !== "default" && !OLD_SETTINGS.includes(key)) document.setIn(key.split("."), paths.get(key) ?? value);
  if (config.join?.cluster !== undefined) document.setIn(["join", "cluster"], clusterId);
  const configured = config.peers.addresses.get(config.member);
  const recorded = epoch.members.find(({ name }) => name === config.member)?.address;
  const address = recorded || (configured && printAddress(configured));
  if (address !== undefined) document.setIn(["peers", "addresses"], { [config.member]: address });
  return String(document);
}

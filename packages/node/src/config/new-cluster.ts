// Creates the files of a new cluster. Nothing is overwritten. `genesis.json` at the top is written last, so a folder that
// has it is complete and durable.
//
// Replicas never create a data directory themselves: one that lost its disk would start a second history.

import { createReadStream } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { isIPv6 } from "node:net";
import { join } from "node:path";
import {
  ALLOCATED_BYTES_MIN,
  type CommitteeOptions,
  chooseWindow,
  createCommittee,
  DEFAULT_LIMITS,
  delaysBetween,
  type FaultBounds,
  type Genesis,
  genesisHash,
  heapBytesFor,
  type RegionName,
  toHex,
} from "@quorate/core";
import {
  createDataDirectory,
  createNodeCrypto,
  type Durability,
  deviceError,
  type KeyPair,
  makeFolders,
  makeKeyPair,
  REPEAT,
  secretOf,
  syncPath,
  syncWithParents,
  writeNewFile,
  writePrivateKey,
} from "@quorate/replica";
import { type Address, isLoopback, printAddress } from "@quorate/server";
import { completeServices, hasStake, SERVERS, type ServerFlags, serversWith } from "../services/services.ts";
import { AUTHORITY_FILES, makeCredentials, SERVER_FILES, type SecureOptions } from "./credentials.ts";
import type { KeySource } from "./encryption-keys.ts";
import { type BackupOfGenesis, newGenesis, printGenesis } from "./genesis-file.ts";
import { heapBytesOfMachine } from "./heap.ts";
import { ConfigProblems } from "./problem.ts";
import { writeWholeFile } from "./whole-file.ts";

export interface NewMember {
  readonly name: string;
  readonly stake: number;
  /** The address at which the other members reach this member. */
  readonly peer: Address;
  /**
   * The addresses on which the member listens for clients, by the name of the service. The member runs no server for a service
   * that is not listed.
   */
  readonly servers: Readonly<Record<string, Address>>;
}

/**
 * Returns the address of each server of a replica, by service name. Its port is the default port of that server in a local
 * cluster, plus `offset`.
 */
export function localServers(offset: number, flags: ServerFlags = {}, host = "127.0.0.1"): NewMember["servers"] {
  return Object.fromEntries(
    serversWith(flags).map(({ localPort, name }) => [name, { host, port: localPort + offset }]),
  );
}

/**
 * Returns the host on which a member should listen if the other replicas reach it at `host`. A loopback host is returned
 * unchanged. Any other host becomes the address of all interfaces, because the member's host name may not resolve on its own
 * machine.
 */
export function listenHost(host: string): string {
  if (isLoopback(host)) return host;
  return isIPv6(host) ? "::" : "0.0.0.0";
}

export function printServers({ servers }: Pick<NewMember, "servers">): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(servers).map(([name, address]) => [name, printAddress(address)]));
}

export interface NewClusterOptions {
  readonly directory: string;
  readonly members: readonly NewMember[];
  /** Additional replicas to create that are not members at first. The genesis lists them as proof-of-stake candidates. */
  readonly candidates?: readonly NewMember[];
  /**
   * Whether all replicas run on this machine. Their addresses may then differ at each start, so the genesis must not contain
   * them.
   */
  readonly isLocal?: boolean;
  readonly fault: FaultBounds;
  /** The region of each member, from which the first window and the lanes are chosen. Without them, one round is open. */
  readonly regions?: readonly RegionName[] | undefined;
  /** Default in Byzantine mode without stake: one new key, which is written to `OPERATOR_KEY_FILE`. */
  readonly operators?: Genesis["operators"];
  readonly durability: Durability;
  /** Size of the largest value; default: that of the backup, or 8 MiB. */
  readonly valueMib?: number | undefined;
  /** The steps that all members together may use in a second in Byzantine mode. */
  readonly stepRate?: number | undefined;
  /** The heap size of the replica with the smallest heap, in MiB. Default: what this host can give to each replica that it runs. */
  readonly heapMib?: number | undefined;
  readonly services?: Genesis["services"];
  readonly users?: Genesis["users"];
  /** The options for creating an administrator and certificates. Without them, neither is created. */
  readonly secure?: SecureOptions | undefined;
  /** Where each member finds its encryption keys. */
  readonly encryption?: KeySource | undefined;
  /** The backup whose content the cluster starts with. */
  readonly backup?: (BackupOfGenesis & { readonly path: string }) | undefined;
}

/**
 * Creates the genesis and the members' folders of a new cluster, and returns the genesis. Throws `ConfigProblems` if the
 * directory is not empty.
 */
export async function makeCluster(options: NewClusterOptions): Promise<Genesis> {
  try {
    return await writeCluster(options);
  } catch (cause) {
    throw deviceError(`create a cluster in ${options.directory}`, cause, REPEAT);
  }
}

function checkHeapOption(heapMib: number, valueBytesMax: number = DEFAULT_LIMITS.valueBytesMax): void {
  const leastMib = heapBytesFor({ allocatedBytesPerCommand: ALLOCATED_BYTES_MIN, valueBytesMax }) / 2 ** 20;
  const what = `${heapMib}, but values of ${valueBytesMax / 2 ** 20} MiB need a heap of at least ${leastMib} MiB`;
  if (heapMib < leastMib) throw new ConfigProblems([{ key: "heap-mib", where: "--heap-mib", what }]);
}

async function writeCluster(options: NewClusterOptions): Promise<Genesis> {
  const { candidates = [], directory, members, fault, heapMib, regions, stepRate, valueMib } = options;
  const keyed = [...members, ...candidates].map((member, at) => {
    return { ...member, key: makeKeyPair(), isMember: at < members.length };
  });
  // Throws if the fault bounds are impossible, before anything is written.
  const committee: Pick<CommitteeOptions, "members" | "fault"> = {
    members: keyed.slice(0, members.length).map(({ name, stake, key }) => ({ name, stake, publicKey: key.publicKey })),
    fault,
  };
  const checked = createCommittee(committee);
  const limits = {
    ...(valueMib !== undefined && { valueBytesMax: valueMib * 2 ** 20 }),
    ...(stepRate !== undefined && { stepsPerSecond: stepRate }),
  };
  if (heapMib !== undefined) checkHeapOption(heapMib, limits.valueBytesMax ?? options.backup?.valueBytesMax);
  const heapBytes = heapMib === undefined ? heapBytesOfMachine(options.isLocal ? keyed.length : 1) : heapMib * 2 ** 20;
  await makeFolders(directory, 0o777);
  await checkEmpty(directory);
  const initialMembers = keyed.map(({ isMember, key: { privateKey, publicKey }, name, peer }) => {
    return {
      name,
      publicKey,
      secret: secretOf(privateKey),
      address: options.isLocal ? "" : printAddress(peer),
      isMember,
    };
  });
  const services = await completeServices(options.services, initialMembers);
  const credentials = options.secure && (await makeCredentials(options.secure, options.fault.byzantine > 0));
  const users = credentials ? [...credentials.users, ...(options.users ?? [])] : options.users;
  // In Byzantine mode, only the operators or the owner of a ledger with stake can raise the feature level, and a running cluster
  // cannot add either of them.
  const needsOperator = fault.byzantine > 0 && options.operators === undefined && !hasStake({ services });
  const operator = needsOperator ? makeKeyPair() : undefined;
  const operators = operator ? { keys: [toHex(operator.publicKey)], threshold: 1 } : options.operators;
  const window = regions === undefined || hasStake({ services }) ? 1 : chooseWindow(checked, delaysBetween(regions));
  const genesis = newGenesis({ ...committee, window, operators, limits, heapBytes, services, users }, options.backup);
  syncWithParents([directory], REPEAT);
  await claim(directory, keyed[0]!.name);
  try {
    for (const member of keyed) await writeMember(member, genesis, options);
    for (const { name, peer } of keyed) await credentials?.writeMember(join(directory, name), peer.host);
    await credentials?.write(directory);
    if (operator) await writePrivateKey(join(directory, OPERATOR_KEY_FILE), operator.privateKey);
    syncPath(directory);
    await writeWholeFile(join(directory, GENESIS_FILE), printGenesis(genesis));
  } catch (error) {
    // A repetition needs an empty directory. If the device refuses this too, the repetition names the files that are left.
    for (const name of await readdir(directory).catch(() => []))
      await rm(join(directory, name), { recursive: true }).catch(() => undefined);
    throw error;
  }
  return genesis;
}

export async function checkEmpty(directory: string, except?: string): Promise<void> {
  const found = (await readdir(directory)).filter((name) => name !== except);
  if (found.length > 0) {
    const what = `the directory contains ${found.slice(0, 3).join(", ")}${found.length > 3 ? " and more" : ""}; name a new one with --dir`;
    throw new ConfigProblems([{ key: "", where: directory, what }]);
  }
}

/**
 * Reserves an empty directory for the new cluster, by creating the first member's folder in it. If two processes try to create a
 * cluster in the same directory, this function throws in at least one of them. Only a process in which it succeeds may later
 * remove files from the directory.
 */
async function claim(directory: string, name: string): Promise<void> {
  await mkdir(join(directory, name), { mode: 0o700 });
  try {
    await checkEmpty(directory, name);
  } catch (error) {
    await rm(join(directory, name), { recursive: true });
    throw error;
  }
}

export const GENESIS_FILE = "genesis.json";
export const KEY_FILE = "key.pem";
export const OPERATOR_KEY_FILE = "operator.key";
export const CONFIG_FILE = "quorate.yaml";
/** The name of the backup file with which a restored cluster starts. It is in the same folder as the genesis. */
export const INITIAL_STATE_FILE = "initial-state";

async function writeMember(
  member: NewMember & { readonly key: KeyPair; readonly isMember: boolean },
  genesis: Genesis,
  { backup, directory, encryption, members, durability, regions, secure }: NewClusterOptions,
): Promise<void> {
  const folder = join(directory, member.name);
  const lanes = chooseLanes(members, regions).get(member.name) ?? [];
  const config = printConfigFile(member, { members, lanes, durability, genesis, secure });
  const keys = encryption === undefined ? "" : `\nencryption:\n  ${encryption.kind}: ${quote(encryption.value)}\n`;
  await makeFolders(join(folder, "data"), 0o700);
  if (backup !== undefined) await writeNewFile(join(folder, INITIAL_STATE_FILE), bytesOf(backup.path), "secret");
  await writePrivateKey(join(folder, KEY_FILE), member.key.privateKey);
  await writeNewFile(join(folder, GENESIS_FILE), printGenesis(genesis));
  await writeNewFile(join(folder, CONFIG_FILE), config + keys);
  if (member.isMember) await makeDataDirectory(join(folder, "data"), genesis);
}

/**
 * Yields the bytes of a file, and opens the file only at the first read. A plain read stream opens the file at once, and could
 * emit an `error` event before the caller has added a listener.
 */
async function* bytesOf(path: string): AsyncGenerator<Uint8Array, void> {
  yield* createReadStream(path);
}

export function makeDataDirectory(directory: string, genesis: Genesis): Promise<void> {
  return createDataDirectory({
    directory,
    clusterId: genesis.clusterId,
    genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })),
  });
}

/** From this round trip on, a lost packet costs clearly more than a round of 10 ms. */
const LANES_TRIP_MS_MIN = 20;

/** Returns, for each member by name, the members to which it should have lanes. */
export function chooseLanes(
  members: readonly Pick<NewMember, "name">[],
  regions: readonly RegionName[] | undefined,
): ReadonlyMap<string, readonly string[]> {
  if (regions === undefined) return new Map();
  const delay = delaysBetween(regions);
  const distantFrom = (from: number) => members.filter((_, to) => 2 * delay(from, to) >= LANES_TRIP_MS_MIN);
  return new Map(members.map(({ name }, from) => [name, distantFrom(from).map((other) => other.name)]));
}

interface ConfigFileOptions {
  readonly members: readonly NewMember[];
  readonly lanes: readonly string[];
  readonly durability: Durability;
  readonly genesis: Genesis;
  readonly secure: SecureOptions | undefined;
}

function printConfigFile(
  member: NewMember,
  { members, lanes, durability, genesis, secure }: ConfigFileOptions,
): string {
  const { peer } = member;
  // Listening on all interfaces is safe, because peers must prove their key.
  const listen = { host: listenHost(peer.host), port: peer.port };
  const more = (server: string): string => {
    if (secure === undefined) return "";
    const tls = `  tls:\n    certificate: ${SERVER_FILES}.crt\n    key: ${SERVER_FILES}.key\n    ca: ${AUTHORITY_FILES}.crt\n`;
    const hasHosts = SERVERS.some(
      ({ name, settings }) => name === server && settings?.some(({ key }) => key === "hosts"),
    );
    return hasHosts ? `${tls}  hosts: [${[peer.host, ...secure.hosts].map(quote).join(", ")}]\n` : tls;
  };
  const servers = Object.entries(printServers(member)).map(
    ([name, address]) => `\n${name}:\n  listen: ${quote(address)}\n${more(name)}`,
  );
  return `# Member ${member.name} of cluster ${genesis.clusterId}. docs/reference/settings.md lists all settings.
# Environment variables override this file, and flags override both.
member: ${quote(member.name)}
genesis: ${GENESIS_FILE}
key: ${KEY_FILE}
data: data
durability: ${durability}
${secure === undefined ? "" : "access: users\n"}
peers:
  listen: ${quote(printAddress(listen))}
  addresses:
${members.map(({ name, peer }) => `    ${quote(name)}: ${quote(printAddress(peer))}`).join("\n")}
${lanes.length === 0 ? "" : `  lanes: [${lanes.map(quote).join(", ")}]\n`}${servers.join("")}`;
}

/** Quotes a string for YAML. Without quotes, YAML reads member names such as `no` and `1` as other types. */
function quote(text: string): string {
  return JSON.stringify(text);
}

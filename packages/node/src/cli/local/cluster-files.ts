// The files of a local cluster. Flags never change an existing cluster: those that ask for another committee are refused.
// Ports, durability and regions may differ at each start; replicas receive them as flags or messages.
import { existsSync, writeFileSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { defaultCrash, type Genesis, oneWayDelayMs, type RegionName, toHex } from "@quorate/core";
import { type Durability, type LinkDelays, makeKeyPair, writePrivateKey } from "@quorate/replica";
import { type Address, printAddress } from "@quorate/server";
import { ADMIN_KEY_FILE, keyAdministrator } from "../../config/credentials.ts";
import { readGenesis } from "../../config/genesis-file.ts";
import { readProgress, writeProgress } from "../../config/join-progress.ts";
import { CONFIG_FILE, GENESIS_FILE, localServers, makeCluster, type NewMember } from "../../config/new-cluster.ts";
import { type ConfigProblem, ConfigProblems } from "../../config/problem.ts";
import { SERVERS, type ServerFlags } from "../../services/services.ts";
import { checkOneForEach } from "../base/options.ts";

export const PEER_PORT = 9_000;

/** The name of the marker file in the folder of a replica that was removed from the cluster. */
const REMOVED_FILE = "removed";

export interface LocalMember extends Omit<NewMember, "stake"> {
  readonly folder: string;
  readonly config: string;
  readonly log: string;
  /** The region whose distances the links of this replica imitate. */
  readonly region: RegionName | undefined;
}

export interface LocalClusterFiles extends LocalClusterRequest {
  readonly genesis: Genesis;
  /** The replicas that have a folder and were not removed. */
  readonly members: readonly LocalMember[];
  /** The members of the genesis whose folder no longer exists. The cluster may already have removed them from its members. */
  readonly lost: readonly LocalMember[];
  /** The number N of the next new replica `rN`. No folder with this or a higher number exists. */
  readonly freePlace: number;
  readonly isExisting: boolean;
}

export interface LocalClusterRequest extends ServerFlags {
  readonly directory: string;
  readonly replicas?: number | undefined;
  /** For a ledger with proof of stake, the number of replicas to run, including those without a seat. */
  readonly candidates?: number | undefined;
  readonly byzantine?: number | undefined;
  readonly crash?: number | undefined;
  /** The region of each replica. Replicas that join later take these regions again, in order. */
  readonly regions?: readonly RegionName[] | undefined;
  readonly durability?: Durability | undefined;
  readonly valueMib?: number | undefined;
  readonly stepRate?: number | undefined;
  readonly services?: Genesis["services"];
  /**
   * Whether to create an administrator that signs with a private key. In Byzantine mode, that key is also the only voter of the
   * operators' panel.
   */
  readonly admin?: boolean | undefined;
  readonly portOffset?: number | undefined;
}

/** Opens the cluster in the directory, or creates one if the directory is empty. */
export async function openLocalCluster(request: LocalClusterRequest): Promise<LocalClusterFiles> {
  const { directory } = request;
  const path = join(directory, GENESIS_FILE);
  const isExisting = existsSync(path);
  const genesis = isExisting ? readGenesis(await readFile(path, "utf8"), path) : await createCluster(request);
  const first = genesis.members.map(({ name }, index) => localMember(request, name, index + 1));
  const folders = (await readdir(directory)).filter((name) => placeOf(name) > first.length);
  const joined = folders
    .filter((name) => first.every((member) => member.name !== name) && readProgress(join(directory, name))?.isJoined)
    .sort((a, b) => placeOf(a) - placeOf(b))
    .map((name) => localMember(request, name, placeOf(name)));
  const lost = first.filter(isLost);
  const members = [...first, ...joined].filter(
    (member) => !lost.includes(member) && !existsSync(join(member.folder, REMOVED_FILE)),
  );
  if (isExisting) checkRequest(genesis, members.length, request);
  if (members.length === 0) {
    const what = "all replicas in the directory were removed from the cluster, or have no folder; name another --dir";
    throw new ConfigProblems([{ key: "", where: directory, what }]);
  }
  const freePlace = Math.max(first.length, ...folders.map(placeOf)) + 1;
  return { ...request, genesis, members, lost, freePlace, isExisting };
}

/** Returns N for a replica name of the form `rN`, and 0 for other names. */
export function placeOf(name: string): number {
  return Number(/^r([1-9]\d{0,2})$/.exec(name)?.[1] ?? 0);
}

export function localMember(request: LocalClusterRequest, name: string, place: number): LocalMember {
  const folder = join(request.directory, name);
  return {
    name,
    ...portsOf(place - 1, request),
    folder,
    config: join(folder, CONFIG_FILE),
    log: join(folder, "log.jsonl"),
    region: request.regions?.[(place - 1) % request.regions.length],
  };
}

/** Returns the delay of a message from each replica to this one, by the name of the sender. It is empty without regions. */
export function delaysTo({ region }: LocalMember, senders: readonly LocalMember[]): LinkDelays {
  return Object.fromEntries(
    senders.flatMap((sender) => (region && sender.region ? [[sender.name, oneWayDelayMs(sender.region, region)]] : [])),
  );
}

/** Marks the folder of a replica as removed, so that later starts of the cluster omit the replica. Its files stay. */
export function markRemoved(member: LocalMember): void {
  if (!isLost(member)) writeFileSync(join(member.folder, REMOVED_FILE), "This replica was removed from the cluster.\n");
}

export const isLost = ({ folder }: LocalMember): boolean => !existsSync(folder);

export const describeLost = ({ folder, name }: LocalMember, command: string): string =>
  `${name} stays down, because ${folder} is gone; if it is still a member, run: ${command} member replace ${name}`;

/** Returns the settings that `quorate local` passes to a replica as flags, such as its addresses, by the key of each setting. */
export function flagsOf(
  member: LocalMember,
  { durability, members }: Pick<LocalClusterFiles, "durability" | "members">,
): ReadonlyMap<string, string> {
  const listOf = (addressOf: (each: LocalMember) => Address): string =>
    members.map((each) => `${each.name}=${printAddress(addressOf(each))}`).join(",");
  const flags = new Map([
    ["peers.listen", printAddress(member.peer)],
    ["peers.addresses", listOf(({ peer }) => peer)],
  ]);
  for (const { name, settings = [] } of SERVERS) {
    const address = member.servers[name];
    flags.set(`${name}.listen`, address === undefined ? "off" : printAddress(address));
    for (const { key, listsServers } of settings)
      if (listsServers && address !== undefined)
        flags.set(
          `${name}.${key}`,
          listOf(({ servers }) => servers[name]!),
        );
  }
  if (durability !== undefined) flags.set("durability", durability);
  return flags;
}

async function createCluster(request: LocalClusterRequest): Promise<Genesis> {
  const { directory, durability = "fsync", regions, stepRate, valueMib, services } = request;
  // The members of a ledger usually do not trust each other.
  const hasLedger = services?.["ledger"] !== undefined;
  const {
    replicas = regions?.length ?? (hasLedger ? 4 : 5),
    byzantine = hasLedger && replicas >= 4 && !request.crash ? 1 : 0,
  } = request;
  checkOneForEach(replicas, { regions });
  const all = Array.from({ length: request.candidates ?? replicas }, (_, index) => {
    return { name: `r${index + 1}`, stake: 1, ...portsOf(index, request) };
  });
  const fault = { byzantine, crash: request.crash ?? defaultCrash(replicas, byzantine) };
  const members = all.slice(0, replicas);
  const candidates = all.slice(replicas);
  const key = request.admin === true ? makeKeyPair() : undefined;
  const operators = key && byzantine > 0 ? { keys: [toHex(key.publicKey)], threshold: 1 } : undefined;
  const users = key && [keyAdministrator("admin", key)];
  const options = { directory, members, candidates, fault, durability, valueMib, services, operators, users };
  const genesis = await makeCluster({ ...options, regions, stepRate, isLocal: true });
  if (key !== undefined) await writePrivateKey(join(directory, ADMIN_KEY_FILE), key.privateKey);
  for (const { name } of candidates) await writeProgress(join(directory, name), { invitation: "", isJoined: true });
  return genesis;
}

function portsOf(index: number, request: LocalClusterRequest): Pick<NewMember, "peer" | "servers"> {
  const { portOffset: offset = 0 } = request;
  return {
    peer: { host: "127.0.0.1", port: PEER_PORT + offset + index + 1 },
    servers: localServers(offset + index + 1, request),
  };
}

/**
 * Throws if the flags of `quorate local` contradict the cluster that already exists in the directory. The flags with which the
 * cluster was created are still accepted after its members have changed.
 */
function checkRequest(
  { members, fault, limits, services, users }: Genesis,
  count: number,
  { directory, ...request }: LocalClusterRequest,
): void {
  if (request.regions?.length !== members.length) checkOneForEach(count, { regions: request.regions });
  const flags = [
    ["replicas", request.replicas, request.replicas === members.length ? members.length : count],
    ["byzantine", request.byzantine, fault.byzantine],
    ["crash", request.crash, fault.crash],
    ["admin", request.admin, users !== undefined],
    ["value-mib", request.valueMib, limits.valueBytesMax / 2 ** 20],
    ["step-rate", request.stepRate, limits.stepsPerSecond],
  ] as const;
  const problems = flags.flatMap(([key, requested, existing]): ConfigProblem[] => {
    if (requested === undefined || requested === existing) return [];
    const what = `${requested}, but the cluster in ${directory} has ${existing}; omit the flag to continue that cluster, or name another --dir`;
    return [{ key, where: `--${key}`, what }];
  });
  for (const [key, data] of Object.entries(request.services ?? {})) {
    const what = `the cluster in ${directory} has ${services?.[key] === undefined ? "no" : "another"} ${key}; omit the flag to continue that cluster, or name another --dir`;
    if (!isCompletedBy(data, services?.[key])) problems.push({ key, where: `--${key}`, what });
  }
  if (problems.length > 0) throw new ConfigProblems(problems);
}

/**
 * Whether a service's settings in an existing genesis match the settings that the flags request. The existing settings may have
 * additional fields below `stake`, because the ledger adds values there when it creates a genesis.
 */
function isCompletedBy(requested: unknown, existing: unknown, mayHaveMore = false): boolean {
  if (typeof requested !== "object" || typeof existing !== "object" || !requested || !existing)
    return requested === existing;
  const fields = Object.entries(requested);
  const isComplete = (mayHaveMore && !Array.isArray(existing)) || fields.length === Object.keys(existing).length;
  const isSame = ([key, value]: [string, unknown]): boolean =>
    isCompletedBy(value, (existing as Record<string, unknown>)[key], mayHaveMore || key === "stake");
  return isComplete && fields.every(isSame);
}

export class PortError extends Error {
  override readonly name: string = "PortError";
  readonly code: "port-taken" = "port-taken";
}

/**
 * Throws a `PortError` that lists the replicas' ports that are already in use. Without this check, a replica would fail to start,
 * and only its log file would name the port.
 */
export async function checkPorts(members: readonly LocalMember[]): Promise<void> {
  const taken: string[] = [];
  for (const { name, peer, servers } of members) {
    const uses = [...SERVERS.map((server) => [server.title, servers[server.name]] as const), ["peers", peer] as const];
    for (const [use, address] of uses) {
      if (address === undefined) continue;
      const code = await listenError(address);
      if (code !== undefined) taken.push(`${printAddress(address)} (${use} of ${name}, ${code})`);
    }
  }
  if (taken.length === 0) return;
  const shown = taken.slice(0, 4).join(", ");
  const more = taken.length > 4 ? ` and ${taken.length - 4} more` : "";
  throw new PortError(
    `cannot listen on ${shown}${more}; stop the process that listens there, or choose other ports with --port-offset 100`,
  );
}

function listenError({ host, port }: Address): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}

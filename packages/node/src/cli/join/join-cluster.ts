// The steps of `quorate join` before the replica runs. Each step can be repeated after a crash.
import type { KeyObject } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { checkLevel, equalBytes, genesisHash } from "@quorate/core";
import {
  createLogger,
  createNodeCrypto,
  deviceError,
  joinWords,
  makeFolders,
  REPEAT,
  syncWithParents,
} from "@quorate/replica";
import {
  describeCluster,
  fetchCertificates,
  InquiryError,
  type JoinOptions,
  keepCertificates,
  requestJoin,
} from "@quorate/replica/open";
import {
  type Address,
  type JoinToken,
  keyOfSeed,
  type Logger,
  parseAddress,
  printAddress,
  tokenKeyOf,
} from "@quorate/server";
import { printGenesis, readGenesis } from "../../config/genesis-file.ts";
import { PROGRESS_FILE, type Progress, readProgress, writeProgress } from "../../config/join-progress.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import { CONFIG_FILE, GENESIS_FILE, KEY_FILE, localServers } from "../../config/new-cluster.ts";
import { ConfigProblems } from "../../config/problem.ts";
import type { ReplicaConfig } from "../../config/replica-config.ts";
import { readReplicaFiles } from "../../config/replica-files.ts";
import { readOrMakeKey, writeWholeFile } from "../../config/whole-file.ts";
import type { Io } from "../base/io.ts";
import { RemoteError } from "../base/remote.ts";
import { PEER_PORT } from "../local/cluster-files.ts";
import { HeldPorts, listenFor, localHostFor } from "./addresses.ts";
import { printJoinConfig } from "./config-file.ts";

export interface JoinRequest {
  readonly token: JoinToken;
  readonly directory: string;
  /** The flags of `quorate start`, by the key of their setting. */
  readonly flags: ReadonlyMap<string, string>;
  readonly address: string | undefined;
  /**
   * A function that makes the cluster accept the replica's key, instead of the usual request with an invitation. A cluster whose
   * members are selected by proof of stake needs it, because it has no invitations. It may be called again after a crash.
   */
  readonly register?: (privateKey: KeyObject, address: string) => Promise<void>;
  /** Reads the configuration of the joining replica from the folder that the field `directory` names. */
  load(): Promise<LoadedConfig>;
}

interface Joiner extends JoinRequest {
  readonly privateKey: KeyObject;
  readonly ports: HeldPorts;
  readonly logger: Logger;
}

const OWN_FILES = [CONFIG_FILE, GENESIS_FILE, KEY_FILE, PROGRESS_FILE];
const ASK_FOR_MS = 20_000;
const ASK_AGAIN_MS = 1_000;

/**
 * Prepares the replica's directory and joins the cluster. Resolves when the cluster has accepted the replica, so that it can be
 * started from that directory.
 */
export async function joinCluster(request: JoinRequest, io: Io): Promise<void> {
  try {
    await runSteps(request, io);
  } catch (cause) {
    throw deviceError(`write the folder ${request.directory}`, cause, REPEAT);
  }
}

async function runSteps(request: JoinRequest, io: Io): Promise<void> {
  const { directory, token } = request;
  const progress = await claimDirectory(directory, tokenKeyOf(token.seed));
  if (progress.isJoined) return;
  const logger = createLogger({ level: "info", member: token.name, write: io.stderr });
  const joiner = {
    ...request,
    privateKey: await readOrMakeKey(join(directory, KEY_FILE)),
    ports: new HeldPorts(),
    logger,
  };
  try {
    const address = progress.address ?? (await writeFolder(joiner));
    await writeProgress(directory, { ...progress, address });
    await writeCertificates(joiner);
    await (request.register?.(joiner.privateKey, address) ?? sendJoin(joiner, address));
    await writeProgress(directory, { ...progress, address, isJoined: true });
    logger.info(
      { address, config: join(directory, CONFIG_FILE) },
      request.register ? "registered" : "admitted as a joining member",
    );
  } finally {
    await joiner.ports.release();
  }
}

/**
 * Reserves the directory for this invitation, and returns the progress of an earlier attempt to join. It throws if the directory
 * has the files of another replica. Otherwise the new replica could pick up the key of an earlier member with the same name, and
 * run as that member.
 */
async function claimDirectory(directory: string, invitation: string): Promise<Progress> {
  await makeFolders(directory, 0o700);
  syncWithParents([directory], REPEAT);
  const found = readProgress(directory);
  if (found?.invitation === invitation) return found;
  const isUnused = found !== undefined && found.address === undefined;
  const other = [...OWN_FILES, "data"].find((name) => existsSync(join(directory, name)));
  if (other !== undefined && !isUnused) {
    const what = `the directory contains ${other} of another replica or token; name a new one with --dir`;
    throw new ConfigProblems([{ key: "", where: directory, what }]);
  }
  await writeProgress(directory, { invitation });
  return { invitation };
}

/**
 * Writes the genesis and the configuration into the new replica's directory, and checks both. Returns the address at which the
 * other members will reach the replica.
 */
async function writeFolder(joiner: Joiner): Promise<string> {
  const { directory, flags, load, ports, token } = joiner;
  const { addresses, genesis, host } = await askMembers(joiner, async (asked) => {
    const { addresses, genesis: text, level } = await describeCluster(asked, tokenKeyOf(token.seed));
    checkLevel(level);
    const genesis = readGenesis(text, printAddress(asked.address));
    if (!equalBytes(genesisHash(genesis, createNodeCrypto({ publicKeys: [] })), token.genesisHash))
      throw new InquiryError(`${printAddress(asked.address)} sent the genesis of another cluster`);
    return { addresses, genesis, host: await localHostFor(asked.address) };
  });
  const given = parseAddress(joiner.address ?? "");
  const place = await ports.holdPlace(host, [...addresses.values()]);
  const settings = new Map([
    ["member", token.name],
    ["peers.listen", printAddress(listenFor(given ?? { host, port: PEER_PORT + place }))],
    ["peers.addresses", [...addresses].map(([name, at]) => `${name}=${printAddress(at)}`).join(",")],
    ...Object.entries(localServers(place)).map(([name, at]) => [`${name}.listen`, printAddress(at)] as const),
    ...flags,
  ]);
  await writeWholeFile(join(directory, GENESIS_FILE), printGenesis(genesis));
  await writeWholeFile(join(directory, CONFIG_FILE), printJoinConfig(settings, genesis.clusterId));
  // A wrong flag must not use up the token.
  const loaded = await load();
  await readReplicaFiles(loaded);
  const { peers, servers } = loaded.config;
  const address = given ?? ownAddress(loaded.config, host);
  await ports.hold([peers.listen, ...[...servers.values()].map(({ listen }) => listen)]);
  return printAddress(address);
}

function ownAddress({ peers: { listen } }: ReplicaConfig, localHost: string): Address {
  if (listen.port === 0)
    throw new ConfigProblems([
      { key: "peers.listen", where: "", what: "the other members need a fixed port; name one" },
    ]);
  return { host: listen.host === "0.0.0.0" || listen.host === "::" ? localHost : listen.host, port: listen.port };
}

async function writeCertificates(joiner: Joiner): Promise<void> {
  const { load, token } = joiner;
  const loaded = await load();
  const { genesis } = await readReplicaFiles(loaded);
  const certificates = await askMembers(joiner, (asked) => fetchCertificates(asked, genesis, token));
  await keepCertificates(loaded.config.data, token.genesisHash, certificates);
}

async function sendJoin(joiner: Joiner, address: string): Promise<void> {
  const { privateKey, token } = joiner;
  const words = joinWords({ ...token, address, privateKey, token: keyOfSeed(token.seed) });
  await askMembers(joiner, async (asked) => {
    const answer = await requestJoin(asked, words);
    if ("error" in answer) throw new InquiryError(answer.error);
  });
}

/**
 * Sends a request to the members whose addresses are in the join token, in turn, until one answers. An `ERR` or `NOPERM` error
 * means that the cluster refuses the token, so the function then throws without asking further members.
 */
async function askMembers<Answer>(
  { directory, logger, privateKey, token }: Joiner,
  ask: (options: JoinOptions) => Promise<Answer>,
): Promise<Answer> {
  const end = performance.now() + ASK_FOR_MS;
  for (let round = 0; ; round++) {
    const problems: string[] = [];
    for (const address of token.addresses) {
      try {
        return await ask({ address, genesisHash: token.genesisHash, privateKey });
      } catch (error) {
        if (!(error instanceof InquiryError)) throw error;
        const [, why] = /^(?:ERR|NOPERM) (.*)/s.exec(error.message) ?? [];
        if (why !== undefined)
          throw new RemoteError(
            "not-allowed",
            `the cluster refused the token: ${why}; see quorate member list, and delete ${directory} before you use a new token`,
          );
        problems.push(error.message);
      }
    }
    if (performance.now() > end) {
      const todo = "check that the members run and that this machine reaches them, then repeat the command";
      throw new RemoteError("unavailable", `cannot join: ${problems.join("; ")}; ${todo}`);
    }
    if (round === 0) logger.warn({ problems }, "no member has answered; trying again");
    await setTimeout(ASK_AGAIN_MS);
  }
}

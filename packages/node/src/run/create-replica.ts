// Opens replicas with TLS links, servers and metrics.

import { randomInt } from "node:crypto";
import { type Genesis, genesisHash } from "@quorate/core";
import { createDataDirectory, createNodeCrypto, limitLines, type Transport } from "@quorate/replica";
import {
  createMetrics,
  createTlsTransport,
  type ReplicaOptions as OpenOptions,
  openReplica,
  peersByName,
  type SecretServer,
  type TlsTransport,
} from "@quorate/replica/open";
import {
  assertRunning,
  type ClientServer,
  type Instruments,
  type Logger,
  type Replica,
  type RunningReplica,
  type ServerTls,
  SILENT,
} from "@quorate/server";
import { printGenesis } from "../config/genesis-file.ts";
import { allModules, EXTENSIONS } from "../services/services.ts";
import type * as stable from "./stable-types.ts";
import { type ServersOptions, startServers } from "./start-servers.ts";

/** The stable options, and the hooks for the `quorate` command and for tests. */
export interface ReplicaOptions
  extends stable.ReplicaOptions,
    Pick<OpenOptions, "onStep" | "recorder" | "allowsSmallHeap" | "clock" | "files"> {
  /** Wraps the transport of the replica's peer links. It is called with a function that creates the real transport. */
  readonly wrapTransport?: ((create: () => Transport) => Transport) | undefined;
  /**
   * The cluster's join secret, and the function that answers the requests of replicas that have proved that they know it.
   * `quorate start` sets it.
   */
  readonly secretServer?: SecretServer | undefined;
  readonly servers?: ServersOptions;
}

export interface DeployedReplica
  extends RunningReplica,
    Pick<stable.DeployedReplica, "renewCertificates" | "rotateEncryptionKey"> {
  /** The registry with which the `quorate` command adds its own metrics to those of the replica. */
  readonly instruments: Instruments;
}

export async function createReplica(options: ReplicaOptions): Promise<DeployedReplica> {
  const { servers = {}, genesis, lanes, listen, member, peers, privateKey, ...rest } = options;
  const modules = await allModules(genesis, options);
  const logger = limitLines(options.logger ?? SILENT);
  const { wrapTransport = (create) => create() } = options;
  const metrics = createMetrics();
  let transport: TlsTransport | undefined;
  let opened: readonly ClientServer[] = [];
  const replica = await openReplica({
    ...rest,
    genesis,
    member,
    privateKey,
    modules,
    description: { genesis: printGenesis(genesis), addresses: peers },
    extensions: EXTENSIONS,
    logger,
    observer: metrics.observer,
    openServers: async (running) => {
      opened = await startServers(servers, { replica: running, logger, instruments: metrics.instruments });
      return opened;
    },
    linkProblems: () => {
      const problems = [...peersByName(transport?.facts())].map(([name, { problem }]) => [name, problem] as const);
      return Object.fromEntries(problems.filter((entry): entry is [string, string] => entry[1] !== undefined));
    },
    createTransport: (firstBoot) => {
      let boot = firstBoot;
      return wrapTransport(() => {
        transport = createTlsTransport({
          cluster: {
            clusterId: genesis.clusterId,
            genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })),
          },
          boot,
          // The transport may be created again; peers expect the same port.
          listen: { host: listen.host, port: transport?.port ?? listen.port },
          addresses: () => peers,
          lanes,
          secretServer: options.secretServer,
          logger,
        });
        // A new transport needs a new boot id, because peers refuse an older link of the same boot.
        boot = randomInt(1, 2 ** 31);
        return transport;
      });
    },
  });
  const shown = new Map<string, ServerTls>();
  for (const { name } of opened) {
    const { tls } = servers[name] as stable.ServerOptions;
    if (tls !== undefined) shown.set(name, tls);
  }
  metrics.watch({
    certificates: shown,
    status: () => replica.status(),
    stats: () => replica.stats(),
    transport: () => transport?.facts(),
    directory: options.directory,
  });
  void replica.stopped.then(() => metrics.stop());
  return Object.assign(replica, {
    instruments: metrics.instruments,
    renewCertificates(certificates: Readonly<Record<string, ServerTls>>): void {
      for (const [name, tls] of Object.entries(certificates)) {
        const server = opened.find((one) => one.name === name);
        if (server === undefined) throw new TypeError(`this replica has no server ${name}`);
        server.renewCertificate(tls);
        shown.set(name, tls);
      }
    },
  });
}

/** The place and the cluster of a new data directory. */
export interface NewDataDirectoryOptions {
  /** The path of the data directory. It is created if it does not exist, and must not contain data. */
  readonly directory: string;
  /** The genesis of the new cluster, which must be the same for all members. */
  readonly genesis: Genesis;
}

/**
 * Creates the data directory of a member of a new cluster. Throws a `StorageError` if the directory already contains data of a
 * replica.
 */
export function newDataDirectory({ directory, genesis }: NewDataDirectoryOptions): Promise<void> {
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  return createDataDirectory({ directory, clusterId: genesis.clusterId, genesisHash: hash });
}

export function openServers(
  replica: Replica,
  { logger = SILENT, ...servers }: ServersOptions & { readonly logger?: Logger },
): Promise<readonly ClientServer[]> {
  assertRunning(replica);
  const { instruments } = createMetrics();
  return startServers(servers, { replica, logger: limitLines(logger), instruments });
}

const READY_POLL_MS = 10;

/** Resolves when the replica serves linearizable operations. Rejects if it stops before, or if the signal aborts. */
export async function whenReady(replica: Replica, { signal }: { readonly signal?: AbortSignal } = {}): Promise<void> {
  let end: { readonly failure: Error | undefined } | undefined;
  void replica.stopped.then((stopped) => {
    end = stopped;
  });
  while (!replica.ready().ready) {
    signal?.throwIfAborted();
    if (end !== undefined) throw end.failure ?? new Error(`${replica.name} was closed before it was ready`);
    await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
  }
}

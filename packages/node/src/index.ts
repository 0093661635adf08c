// The stable interface for applications that embed replicas (docs/embedding.md). ../stable-api.txt lists all that it promises.
//
// The functions at the end give the internal functions narrower types, so that neither the hooks for tests nor the types of the
// kernel become promises.
import type { Genesis } from "@quorate/core";
import { type ApplicationModule, defineModule as defineKernelModule, type ModuleOptions } from "@quorate/machine";
import type { ListeningServer, Logger, Replica } from "@quorate/server";
import { type GenesisOptions, newGenesis as newAnyGenesis } from "./config/genesis-file.ts";
import * as deployed from "./run/create-replica.ts";
import * as local from "./run/local-cluster.ts";
import type {
  DeployedReplica,
  LocalCluster,
  LocalClusterOptions,
  ReplicaOptions,
  ServersOptions,
} from "./run/stable-types.ts";

export type { ExplainReport, StatusReport } from "@quorate/client/api";
export {
  ConfigurationError,
  type Epoch,
  type FaultBounds,
  type Genesis,
  InvariantError,
  LevelError,
  type Limits,
} from "@quorate/core";
export {
  type ApplicationModule,
  type EntriesOptions,
  type Json,
  type ModuleCommand,
  type ModuleCommandOptions,
  type ModuleContext,
  type ModuleOptions,
  type ModuleState,
  Refusal,
} from "@quorate/machine";
export {
  DivergenceError,
  type Durability,
  type EncryptionKeys,
  KeyError,
  type KeyErrorCode,
  type KeyPair,
  makeKeyPair,
  type NextKey,
  nextKeyFile,
  parseEncryptionKeys,
  publicKeyOf,
  readPrivateKey,
  StorageError,
  type StorageErrorCode,
  writePrivateKey,
} from "@quorate/replica";
export { type Links, TransportError } from "@quorate/replica/open";
export {
  CallError,
  type CallOutcome,
  call,
  type Listen,
  type ListeningServer,
  type Logger,
  type Replica,
  type Role,
  ServerError,
  type ServerTls,
  type TryCallOptions,
  tryCall,
  type Value,
  type Word,
} from "@quorate/server";
export { type GenesisOptions, printGenesis, readGenesis } from "./config/genesis-file.ts";
export { type ConfigProblem, ConfigProblems } from "./config/problem.ts";
export { type NewDataDirectoryOptions, newDataDirectory, whenReady } from "./run/create-replica.ts";
export type * from "./run/stable-types.ts";

/**
 * Creates and starts a cluster in this process. Resolves when all its replicas are ready for commands.
 *
 * @example
 * const cluster = await createLocalCluster({ replicas: 3 });
 * await call(cluster.replica(0), "SET", "greeting", "hello");
 * await cluster.close();
 */
export function createLocalCluster(options?: LocalClusterOptions): Promise<LocalCluster> {
  return local.createLocalCluster(options);
}

/**
 * Starts one replica of a cluster, with TLS links to the other members. It resolves before the replica is ready for commands;
 * `whenReady` waits for that. Before the first start of a new cluster, create the data directory with `newDataDirectory`.
 */
export function createReplica(options: ReplicaOptions): Promise<DeployedReplica> {
  return deployed.createReplica(options);
}

/**
 * Opens servers for a replica, all or none. Call it in the option `openServers` of a local cluster. If you call it elsewhere, the
 * replica does not know the servers: its status does not list them, and you must close them yourself.
 *
 * @example
 * const listen = { host: "127.0.0.1", port: 0 };
 * const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
 */
export function openServers(
  replica: Replica,
  options: ServersOptions & { readonly logger?: Logger },
): Promise<readonly ListeningServer[]> {
  return deployed.openServers(replica, options);
}

/** Creates the genesis of a new cluster. Throws a `ConfigurationError` if the fault bounds are impossible, or a user is invalid. */
export function newGenesis(options: GenesisOptions): Genesis {
  return newAnyGenesis(options);
}

/**
 * Makes a module from plain functions. Give it to every replica in the option `modules`. Its commands are named `MODULE.COMMAND`.
 * Load its file with `importCounted` of `@quorate/instrument`; otherwise nothing limits its work or keeps it deterministic.
 *
 * @example
 * const auction = defineModule({
 *   name: "auction",
 *   commands: {
 *     bid(state, [item = "", amount = ""], { user }) {
 *       const best = state.get<{ amount: number; by: string }>(item) ?? { amount: 0, by: "" };
 *       if (Number(amount) <= best.amount) throw new Refusal(`${best.amount} is bid already`);
 *       state.set(item, { amount: Number(amount), by: user });
 *       return "accepted";
 *     },
 *   },
 * });
 */
export function defineModule(options: ModuleOptions): ApplicationModule {
  return defineKernelModule(options);
}

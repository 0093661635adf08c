// The public API for applications that embed replicas. See docs/embedding.md.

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
  defineModule,
  type Json,
  type Module,
  type ModuleCommand,
  type ModuleCommandOptions,
  type ModuleContext,
  type ModuleOptions,
  type ModuleState,
  Refusal,
  type Reply,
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
export { TransportError } from "@quorate/replica/open";
export {
  CallError,
  type CallOutcome,
  type ClientServer,
  call,
  type Listen,
  type Logger,
  type Outcome,
  type Role,
  type RunningReplica,
  ServerError,
  type ServerHost,
  type ServerTls,
  type Service,
  type Submission,
  type TryCallOptions,
  tryCall,
  type Value,
  type Word,
  type Words,
} from "@quorate/server";
export { newGenesis, printGenesis, readGenesis } from "./config/genesis-file.ts";
export { type ConfigProblem, ConfigProblems } from "./config/problem.ts";
export {
  createReplica,
  type DeployedReplica,
  type NewDataDirectoryOptions,
  newDataDirectory,
  openServers,
  type ReplicaOptions,
  whenReady,
} from "./run/create-replica.ts";
export {
  type ChangeOptions,
  createLocalCluster,
  type LocalCluster,
  type LocalClusterOptions,
  type StartOptions,
} from "./run/local-cluster.ts";
export type { ServerOptions, ServersOptions } from "./run/start-servers.ts";
export { SERVICES } from "./services/services.ts";

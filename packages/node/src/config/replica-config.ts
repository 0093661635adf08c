// The configuration of a replica, after all its sources were read.
import type { BackupScheduleOptions, Durability } from "@quorate/replica";
import type { Address } from "@quorate/server";
import type { KeySource } from "./encryption-keys.ts";
import type { JoinConfig } from "./join-config.ts";

export interface TlsFiles {
  readonly certificate: string;
  readonly key: string;
  readonly ca?: string | undefined;
}

export interface ServerConfig {
  readonly listen: Address;
  readonly tls: TlsFiles | undefined;
  /** The settings that are specific to this server's service, that is, all except `listen` and `tls`. */
  readonly settings: object;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

/** The validated configuration of a replica, with defaults applied. Paths are absolute. */
export interface ReplicaConfig {
  readonly member: string;
  readonly genesis: string;
  readonly key: string;
  readonly data: string;
  readonly durability: Durability;
  readonly peers: {
    readonly listen: Address;
    readonly addresses: ReadonlyMap<string, Address>;
    readonly lanes: readonly string[];
  };
  /** The settings for forming or joining a cluster with a join secret. Undefined if no `join.*` setting is given. */
  readonly join: JoinConfig | undefined;
  /** The servers that are on, by the name of their service. */
  readonly servers: ReadonlyMap<string, ServerConfig>;
  readonly watchdogMs: number;
  readonly snapshotBytesPerSecond: number;
  readonly clientMemoryBytes: number | undefined;
  readonly cacheBytes: number | undefined;
  readonly absenceBytesMax: number;
  readonly verifiesState: boolean;
  readonly byzantineMin: number;
  readonly allowsSmallHeap: boolean;
  /** The access mode for clients. With `users`, they must sign in. */
  readonly access: "open" | "users";
  readonly insecure: boolean;
  /** The sources of the encryption keys. A valid configuration has at most one. */
  readonly encryption: readonly KeySource[];
  readonly backup: BackupScheduleOptions | undefined;
  readonly log: { readonly level: LogLevel };
}

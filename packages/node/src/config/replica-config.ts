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
  /** The settings of the service. */
  readonly settings: object;
}

export type LogLevel = "debug" | "info" | "warn" | "error";

/** Paths are absolute. */
export interface ReplicaConfig {
  readonly member: string;
  readonly genesis: string;
  readonly key: string;
  readonly data: string;
  readonly durability: Durability;
  readonly peers: { readonly listen: Address; readonly addresses: ReadonlyMap<string, Address> };
  /** Undefined if no setting of the group is given. */
  readonly join: JoinConfig | undefined;
  /** The servers that are on, by the name of their service. */
  readonly servers: ReadonlyMap<string, ServerConfig>;
  readonly skip: readonly string[];
  readonly snapshotBytesPerSecond: number;
  readonly byzantineMin: number;
  readonly allowsSmallHeap: boolean;
  /** `users`: clients must sign in. */
  readonly access: "open" | "users";
  readonly insecure: boolean;
  /** At most one. */
  readonly encryption: readonly KeySource[];
  readonly backup: BackupScheduleOptions | undefined;
  readonly log: { readonly level: LogLevel };
}

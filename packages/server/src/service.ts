// A service is one protocol for clients. It has a server and, if it has state, a module. docs/architecture.md shows how to add one.
import type { Module } from "@quorate/machine";
import type { Access } from "./access/access.ts";
import type { ServerTls } from "./certificates.ts";
import type { Instruments } from "./instruments.ts";
import type { Logger } from "./log.ts";
import type { Identity } from "./replica-api.ts";
import type { MissingRoute, Route } from "./route.ts";
import type { ConnectionExtension, RunningReplica } from "./running-replica.ts";
import type { ClientServer, Listen } from "./server.ts";
import type { Setting } from "./settings.ts";

export interface Service<Name extends string = string, Settings extends object = object> {
  /** In quorate.yaml, logs, metrics and the status. */
  readonly name: Name;
  /** Every replica loads it, also if the server is off. */
  readonly module?: Module;
  /** For commands that need state in a connection. The connections of all servers have it, also if this server is off. */
  readonly extension?: ConnectionExtension;
  readonly server?: ServerDefinition<Settings>;
  readonly genesis?: GenesisSection;
  /** Begins work that does not depend on a server, and that ends with the replica. Called once, before the servers start. */
  start?(host: RouteHost): Promise<void>;
  /** Paths on the port of the HTTP server. Called once, if that server is on. */
  routes?(host: RouteHost): Promise<readonly (Route | MissingRoute)[]>;
}

/** For a service that a cluster turns on with data in `services.NAME` of its genesis. */
export interface GenesisSection {
  /** The data with which the examples of the commands run. */
  readonly example: unknown;
  /** Throws a `ConfigurationError` if the data are invalid. */
  check(data: unknown): void;
  /** Returns the data for a new genesis, from those of its author or of a backup. `check` follows. */
  complete?(data: unknown, founders: readonly Founder[]): Promise<unknown>;
  /** Returns the module that replaces `Service.module` in such a cluster. It has the same name and commands. */
  loadModule(data: unknown): Promise<Module>;
}

/** A replica whose key is made with the genesis. The members come first, in their order. */
export interface Founder extends Pick<Identity, "secret"> {
  readonly name: string;
  readonly publicKey: Uint8Array;
  /** For the other replicas. Empty if it may differ at each start. */
  readonly address: string;
  readonly isMember: boolean;
}

export type RouteHost = Pick<ServerHost, "replica" | "access" | "logger" | "instruments">;

export interface ServerDefinition<Settings extends object = object> {
  /** For help texts: `Redis`. */
  readonly title: string;
  /** For help texts: what connects to the server. */
  readonly clients: string;
  /** Replica i of `quorate local` listens at this port plus i. */
  readonly localPort: number;
  /** `quorate local` and `quorate init` turn the server on only with the flag `--NAME`. */
  readonly isOptional?: boolean;
  /** Set if people use the address as a URL: `http`. */
  readonly scheme?: string;
  /** Besides `listen` and `tls`. Keys have no dot: `hosts` is `NAME.hosts` in the configuration, and `settings.hosts` of the host. */
  readonly settings?: readonly Setting[];
  /** Resolves when the server listens. Rejects with a `ServerError` if it cannot. */
  start(host: ServerHost<Settings>): Promise<ClientServer>;
}

/** What a replica gives to each of its servers. */
export interface ServerHost<Settings extends object = object> {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly listen: Listen;
  /** Undefined: the server uses no TLS. */
  readonly tls: ServerTls | undefined;
  /** Only the settings that have a value. */
  readonly settings: Settings;
  readonly logger: Logger;
  readonly instruments: Instruments;
  /** The open servers of the replica. The list grows while the replica starts. */
  readonly servers: readonly ClientServer[];
  /** Opens the routes of all services, for the HTTP server. */
  readonly openRoutes: () => Promise<readonly (Route | MissingRoute)[]>;
  /** Returns an id that no other client of any server in the cluster has. */
  readonly nextClientId: () => number;
}

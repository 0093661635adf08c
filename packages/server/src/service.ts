// A service is one protocol for clients. It has a server and, if it has state, a module. docs/add-a-service.md has the steps.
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

/** A protocol for clients, with its server and its module. docs/add-a-service.md has the rules. */
export interface Service<Name extends string = string, Settings extends object = object> {
  /** The name of the service in quorate.yaml, logs, metrics and the status. */
  readonly name: Name;
  /** The service's module for the state machine. Every replica loads it, even if the server is off. */
  readonly module?: Module;
  /**
   * Code that intercepts the service's commands if they need to keep state in the client's connection. It applies to the
   * connections of all servers, even if this service's own server is off.
   */
  readonly extension?: ConnectionExtension;
  readonly server?: ServerDefinition<Settings>;
  readonly genesis?: GenesisSection;
  /** Begins work that does not depend on a server, and that ends with the replica. Called once, before the servers start. */
  start?(host: RouteHost): Promise<void>;
  /** Returns the paths that the service answers on the port of the HTTP server. Called once, if that server is on. */
  routes?(host: RouteHost): Promise<readonly (Route | MissingRoute)[]>;
}

/**
 * Describes a service's section `services.NAME` of the genesis. A service with such a section is on only in clusters whose
 * genesis contains the section.
 */
export interface GenesisSection {
  /**
   * Example data for the service's section of the genesis. The documented examples of the service's commands run with this data.
   */
  readonly example: unknown;
  /** Validates `data`, the content of the service's section of the genesis. Throws a `ConfigurationError` if it is invalid. */
  check(data: unknown): void;
  /**
   * Returns the service's section for a new genesis, with any values added that the service generates itself. `data` is the
   * section as the author of the genesis wrote it, or as a backup contains it. The result is validated with `check`.
   */
  complete?(data: unknown, initialMembers: readonly InitialMember[]): Promise<unknown>;
  /**
   * Returns the module that a cluster runs if its genesis has a section for this service. `data` is the content of that section.
   * The returned module replaces the service's default module, `Service.module`, and has the same name and commands.
   */
  loadModule(data: unknown): Promise<Module>;
}

/**
 * One of the replicas that are set up together with the genesis, which is when their keys are generated. Such a replica need not
 * be a member: see `isMember`. In a list of such replicas, the members come first, in their order.
 */
export interface InitialMember extends Pick<Identity, "secret"> {
  readonly name: string;
  readonly publicKey: Uint8Array;
  /** The address at which other replicas reach this one. Empty if it may differ at each start. */
  readonly address: string;
  readonly isMember: boolean;
}

export type RouteHost = Pick<ServerHost, "replica" | "access" | "logger" | "instruments">;

export interface ServerDefinition<Settings extends object = object> {
  /** The name of the server in help texts, such as `Redis`. */
  readonly title: string;
  /** A description, for help texts, of the clients that connect to the server. */
  readonly clients: string;
  /** The base port for `quorate local`: replica i listens at this port plus i. */
  readonly localPort: number;
  /** Whether `quorate local` and `quorate init` turn the server on only with the flag `--NAME`. */
  readonly isOptional?: boolean;
  /** The URL scheme, such as `http`. Set only if people use the address as a URL. */
  readonly scheme?: string;
  /**
   * The server's settings other than `listen` and `tls`. Their keys omit the name of the service: the setting with the key
   * `hosts` is `NAME.hosts` in the configuration file, and the server gets it as `settings.hosts`.
   */
  readonly settings?: readonly Setting[];
  /** Starts the server. Resolves when it listens, or rejects with a `ServerError` if it cannot listen. */
  start(host: ServerHost<Settings>): Promise<ClientServer>;
}

/** The objects and settings that a replica gives to each of its servers. */
export interface ServerHost<Settings extends object = object> {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly listen: Listen;
  /** The server's certificate and key, or undefined if it uses no TLS. */
  readonly tls: ServerTls | undefined;
  /** The values of the server's own settings. Settings without a value are absent. */
  readonly settings: Settings;
  readonly logger: Logger;
  readonly instruments: Instruments;
  /** The open servers of the replica. The list grows while the replica starts. */
  readonly servers: readonly ClientServer[];
  /** Opens the HTTP routes that the services define, and returns them for the HTTP server to serve. */
  readonly openRoutes: () => Promise<readonly (Route | MissingRoute)[]>;
  /** Returns an id that no other client of any server in the cluster has. */
  readonly nextClientId: () => number;
}

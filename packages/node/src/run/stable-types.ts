// The options and the objects with which applications run replicas. Each member is a promise (docs/stability.md). The other files of
// this folder extend these types with hooks for the `quorate` command and for tests.
import type { Genesis, Limits } from "@quorate/core";
import type { ApplicationModule } from "@quorate/machine";
import type { EncryptionKeys } from "@quorate/replica";
import type { Links, ReplicaSettings } from "@quorate/replica/open";
import type { Listen, ListeningServer, Replica, ServerTls } from "@quorate/server";

/** The options of `createReplica`. */
export interface ReplicaOptions extends ReplicaSettings {
  /** Address for connections from the other members. */
  readonly listen: Listen;
  /**
   * Addresses of other members by name, in addition to those that the cluster has recorded for the current epoch. The map is read
   * before each connection attempt, so the caller may change its entries later.
   */
  readonly peers: ReadonlyMap<string, Listen>;
  /**
   * The distant members to which this replica wants lanes, by name. Lanes repeat small frames, so that lost packets delay no write.
   * Default: none.
   */
  readonly lanes?: readonly string[] | undefined;
  /** The application's modules. All replicas of a cluster need the same ones, in the same order. */
  readonly modules?: readonly ApplicationModule[];
  /** The servers for clients that the replica opens. Default: none. */
  readonly servers?: ServersOptions;
}

/** A replica from `createReplica`. Its keys and certificates can be replaced while it runs. */
export interface DeployedReplica extends Replica {
  /**
   * Rotates the encryption at rest to the first of these keys. The current key must also be in the list; afterwards only older
   * backups need it.
   */
  rotateEncryptionKey(keys: EncryptionKeys): Promise<void>;
  /**
   * Replaces the certificates of servers, by server name. Existing connections continue. Throws if a server does not
   * exist or does not use TLS, or if a certificate is invalid; that server keeps its old one.
   */
  renewCertificates(certificates: Readonly<Record<string, ServerTls>>): void;
}

/** The servers to open for the clients of a replica. A server without an entry stays off. */
export type ServersOptions = {
  readonly redis?: RedisServerOptions | undefined;
  readonly http?: HttpServerOptions | undefined;
  readonly etcd?: EtcdServerOptions | undefined;
  /** Whether clients must sign in, even if there are no users. */
  readonly signInRequired?: boolean;
  /** The memory for the clients of all servers. Default: a quarter of the heap, and at most 512 MiB. */
  readonly clientMemoryBytes?: number | undefined;
};

/** The options that each server has. */
export interface ServerOptions {
  readonly listen: Listen;
  /** The server's certificate. Default: no TLS. */
  readonly tls?: ServerTls | undefined;
}

/** The options of the server for Redis clients. They match the settings `redis.*` of `quorate start`. */
export interface RedisServerOptions extends ServerOptions {
  /** The address that Sentinel clients get for this replica, if they cannot reach `listen`. */
  readonly advertise?: Listen | undefined;
  /** The maximum number of clients. Default: 10,000. */
  readonly maxclients?: number | undefined;
  /** The seconds after which an idle client is disconnected, unless it has subscribed. Default: never. */
  readonly timeout?: number | undefined;
}

/** The options of the server for HTTP and WebSocket. They match the settings `http.*` of `quorate start`. */
export interface HttpServerOptions extends ServerOptions {
  /** Accepted names in the Host header, besides loopback names and the address of `listen`. */
  readonly hosts?: readonly string[] | undefined;
  /** The origins of web pages that may use the server, such as `https://app.example`. */
  readonly origins?: readonly string[] | undefined;
  /** The HTTP addresses of the other members by name, if they differ from those that the members announce. */
  readonly others?: ReadonlyMap<string, Listen> | undefined;
}

/** The options of the server for etcd clients. They match the settings `etcd.*` of `quorate start`. */
export interface EtcdServerOptions extends ServerOptions {
  /** Additional host names for the JSON gateway. The first one is announced to clients. */
  readonly hosts?: readonly string[] | undefined;
  /** The etcd addresses of the other members by name, if they differ from those that the members announce. */
  readonly others?: ReadonlyMap<string, Listen> | undefined;
  /** The seconds between two progress notifications of an idle watch. Default: 5. */
  readonly progress?: number | undefined;
  /** The maximum size of a request, in bytes. Default: 1.5 MiB. */
  readonly request?: number | undefined;
  /** The maximum number of operations in a transaction. Default: 128. */
  readonly operations?: number | undefined;
}

/** The options of `createLocalCluster`. */
export interface LocalClusterOptions extends Pick<ReplicaOptions, "durability" | "logger" | "modules"> {
  /**
   * Whether to check `modules` for determinism: each of their commands runs twice, and the replica stops if the results differ.
   * Default: true, unless NODE_ENV is production. Only a local cluster has this check, because all replicas must agree on it.
   */
  readonly guard?: boolean;
  /** Number of replicas; default 3. */
  readonly replicas?: number;
  /** Number of replicas that may be Byzantine; default 0. */
  readonly byzantine?: number;
  /** Number of replicas that may crash; default: the maximum. */
  readonly crash?: number;
  /** Folder for the data; default: a temporary folder that is removed at the end. */
  readonly directory?: string;
  /** Overrides of the default limits. */
  readonly limits?: Partial<Limits>;
  /** The data that services start with, such as `{ ledger: { chainId: 1337 } }`. */
  readonly services?: Genesis["services"];
  /** The first users: the arguments of one `USER.SET` for each, with hashes instead of secrets. */
  readonly users?: Genesis["users"];
  /** The keys of the operators, whose vote changes the members in Byzantine mode. */
  readonly operators?: Genesis["operators"];
  /** Opens the servers of a replica, usually with the function `openServers`. It is called at each start of each replica. */
  readonly openServers?: (replica: Replica) => Promise<readonly ListeningServer[]>;
}

/** A cluster whose replicas all run in this process. Its methods name a replica by its index, from 0. */
export interface LocalCluster {
  readonly genesis: Genesis;
  /**
   * The replicas in the order of their creation. An entry is undefined while its replica is stopped, and after it has been
   * removed from the cluster.
   */
  readonly replicas: readonly (Replica | undefined)[];
  readonly links: Links;
  /** Returns the running replica with this index. Throws if it is not running. */
  replica(index: number): Replica;
  /** Returns the member name of a replica: `r1` for index 0, and so on. */
  nameOf(index: number): string;
  /** Returns the path of the data directory of a replica. */
  directoryOf(index: number): string;
  /** Stops a replica gracefully. */
  stop(index: number): Promise<void>;
  /**
   * Kills a replica as `kill -9` does: it stops writing, sending and answering before this returns. Pending commands are
   * indeterminate. Resolves when the replica can be started again.
   */
  kill(index: number): Promise<void>;
  /** Starts a stopped or killed replica with its data. */
  start(index: number, options?: Pick<ReplicaSettings, "rebuild">): Promise<Replica>;
  /** Starts a new replica and adds it to the cluster. Resolves with its index when it is a member and ready for commands. */
  add(options?: ChangeOptions & { readonly stake?: number }): Promise<number>;
  /**
   * Starts a new observer, and resolves with its index when it is ready for commands. It gets its commits from the observers with
   * the indexes in `feeders`, or by default from the members.
   */
  addObserver(feeders?: readonly number[]): Promise<number>;
  /**
   * Starts a new replica that replaces the member `index` in one membership change, and resolves with the new index. The old
   * member may be stopped.
   */
  replace(index: number, options?: ChangeOptions): Promise<number>;
  /** Removes a member or an observer. Resolves when it is removed, and its replica has stopped if it was running. */
  remove(index: number, options?: ChangeOptions): Promise<void>;
  /**
   * Gives a member a new key. Resolves when its replica uses the new key. If the replica is stopped, it resolves as soon as the
   * cluster has accepted the key.
   */
  rotateKey(index: number): Promise<void>;
  /** Resolves when all running replicas are ready for commands. */
  ready(): Promise<void>;
  /** Stops all replicas, and removes their data unless the option `directory` was set. May be called twice. */
  close(): Promise<void>;
}

/** The options of a change of the members of a local cluster. */
export interface ChangeOptions {
  /** Allows a change after which the cluster tolerates fewer faults. */
  readonly force?: boolean;
}

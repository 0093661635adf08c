// A cluster in this process, for tests and for applications without servers. The replicas and their disks are real;
// the links are in memory. Replicas can be stopped, killed and restarted, and links can be cut.

import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type AuthorIndex,
  ConfigurationError,
  defaultCrash,
  type Genesis,
  genesisHash,
  type Limits,
} from "@quorate/core";
import {
  createDataDirectory,
  createNodeCrypto,
  type KeyPair,
  type KillableFiles,
  killableFiles,
  makeKeyPair,
  nodeFiles,
  type Transport,
} from "@quorate/replica";
import {
  createMemoryHub,
  type MemoryHub,
  type OpenedReplica,
  openReplica,
  type ReplicaOptions,
} from "@quorate/replica/open";
import type { RunningReplica } from "@quorate/server";
import { newGenesis } from "./config/genesis-file.ts";
import { type AdditionalModules, allModules, EXTENSIONS } from "./services.ts";

export interface LocalClusterOptions
  extends AdditionalModules,
    Pick<ReplicaOptions, "durability" | "log" | "clock" | "files"> {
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
  /** Opens the servers of each replica. */
  readonly openServers?: (replica: RunningReplica) => ReturnType<NonNullable<ReplicaOptions["openServers"]>>;
  /** Wraps the transport of each replica, for example to record messages. */
  readonly wrapTransport?: (transport: Transport, member: AuthorIndex) => Transport;
}

export interface LocalCluster {
  readonly genesis: Genesis;
  /** By member; undefined while a replica is stopped. */
  readonly replicas: readonly (RunningReplica | undefined)[];
  readonly links: MemoryHub;
  /** Throws if the replica is not running. */
  replica(index: number): RunningReplica;
  directoryOf(index: number): string;
  /** Stops a replica in order. */
  stop(index: number): Promise<void>;
  /**
   * Ends a replica as `kill -9` does: it stops to write, send and answer before this returns. Pending commands are
   * indeterminate. Resolves when it can be started again.
   */
  kill(index: number): Promise<void>;
  /** Starts a stopped or killed replica with its data. */
  start(index: number, options?: StartOptions): Promise<RunningReplica>;
  /** Resolves when all running replicas serve. */
  ready(): Promise<void>;
  close(): Promise<void>;
}

export type StartOptions = Pick<ReplicaOptions, "rebuild" | "bootId" | "durability" | "skip">;

/** Resolves when the cluster serves. */
export async function createLocalCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  const { replicas: count = 3, byzantine = 0 } = options;
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new ConfigurationError(`a cluster cannot have ${count} replicas`, ["use 1 or more; 3 tolerate one crash"]);
  }
  const crash = options.crash ?? defaultCrash(count, byzantine);
  const keys = Array.from({ length: count }, makeKeyPair);
  const members = keys.map(({ publicKey }, index) => ({ name: `r${index + 1}`, stake: 1, publicKey }));
  const genesis = newGenesis({
    members,
    fault: { crash, byzantine },
    limits: options.limits,
    services: options.services,
  });
  const isTemporary = options.directory === undefined;
  const directory = options.directory ?? (await mkdtemp(join(tmpdir(), "quorate-")));
  const cluster = new InProcessCluster({ genesis, keys, directory, isTemporary, options });
  try {
    await cluster.create();
    await Promise.all(members.map((_, index) => cluster.start(index)));
    await cluster.ready();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

interface Parts {
  readonly genesis: Genesis;
  readonly keys: readonly KeyPair[];
  readonly directory: string;
  readonly isTemporary: boolean;
  readonly options: LocalClusterOptions;
}

interface Running {
  readonly replica: OpenedReplica;
  readonly files: KillableFiles;
}

class InProcessCluster implements LocalCluster {
  readonly genesis: Genesis;
  readonly links: MemoryHub;
  readonly replicas: (RunningReplica | undefined)[];
  readonly #parts: Parts;
  readonly #running: (Running | undefined)[] = [];
  readonly #ending: Promise<void>[] = [];
  #closing: Promise<void> | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.genesis = parts.genesis;
    this.links = createMemoryHub({ members: parts.keys.length });
    this.replicas = parts.keys.map(() => undefined);
  }

  async create(): Promise<void> {
    const { genesis, options } = this.#parts;
    const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
    for (const index of this.#parts.keys.keys()) {
      const directory = this.directoryOf(index);
      await mkdir(directory, { recursive: true });
      const { files } = options;
      await createDataDirectory({
        directory,
        genesisHash: hash,
        clusterId: genesis.clusterId,
        ...(files === undefined ? {} : { files }),
      });
    }
  }

  replica(index: number): RunningReplica {
    const replica = this.replicas[index];
    if (replica === undefined) throw new ConfigurationError(`replica ${index} is not running`, ["start it first"]);
    return replica;
  }

  directoryOf(index: number): string {
    return join(this.#parts.directory, this.genesis.members[index]!.name);
  }

  stop(index: number): Promise<void> {
    return this.#end(index, ({ replica }) => replica.close());
  }

  kill(index: number): Promise<void> {
    return this.#end(index, async ({ files, replica }) => {
      await Promise.all([files.kill(), replica.abandon()]);
    });
  }

  async start(index: number, startOptions: StartOptions = {}): Promise<RunningReplica> {
    const { genesis, keys, options } = this.#parts;
    const key = keys[index];
    if (key === undefined || this.replicas[index] !== undefined) {
      throw new ConfigurationError(`replica ${index} ${key === undefined ? "does not exist" : "is running"}`, []);
    }
    const { byzantine: _byzantine, crash: _crash, directory: _directory, limits: _limits, ...most } = options;
    const { replicas: _replicas, services: _services, wrapTransport = (transport) => transport, ...rest } = most;
    const files = killableFiles(options.files ?? nodeFiles);
    const replica = await openReplica({
      ...rest,
      ...startOptions,
      modules: await allModules(genesis, options),
      extensions: EXTENSIONS,
      genesis,
      member: genesis.members[index]!.name,
      privateKey: key.privateKey,
      directory: this.directoryOf(index),
      createTransport: () => wrapTransport(this.links.transport(index), index),
      files,
    });
    this.replicas[index] = replica;
    this.#running[index] = { replica, files };
    return replica;
  }

  async ready(): Promise<void> {
    while (!this.replicas.every((replica) => replica?.ready().ready !== false))
      await new Promise((resolve) => setTimeout(resolve, 5));
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.all(this.replicas.map((_, index) => this.stop(index)));
    if (this.#parts.isTemporary) await rm(this.#parts.directory, { recursive: true, force: true });
  }

  /** If the replica is ending already, waits for that. */
  #end(index: number, how: (running: Running) => Promise<void>): Promise<void> {
    const running = this.#running[index];
    this.#running[index] = undefined;
    this.replicas[index] = undefined;
    if (running !== undefined) this.#ending[index] = how(running);
    return this.#ending[index] ?? Promise.resolve();
  }
}

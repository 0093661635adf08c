// A cluster in this process, for tests and for applications without servers. The replicas and their disks are real;
// the links are in memory. Replicas can be stopped, killed, restarted, added and removed, and links can be cut.

import type { KeyObject } from "node:crypto";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ConfigurationError, defaultCrash, type Genesis, genesisHash, toHex } from "@quorate/core";
import { assertModules, guardModules } from "@quorate/machine";
import {
  createDataDirectory,
  createNodeCrypto,
  joinWords,
  type KillableFiles,
  killableFiles,
  makeKeyPair,
  nodeFiles,
  rotationWords,
  type Transport,
} from "@quorate/replica";
import {
  createMemoryHub,
  type MemoryHub,
  type OpenedReplica,
  openReplica,
  type ReplicaOptions,
} from "@quorate/replica/open";
import { CallError, type RunningReplica, tryCall, type Word } from "@quorate/server";
import { newGenesis } from "../config/genesis-file.ts";
import { allModules, EXTENSIONS } from "../services/services.ts";
import type * as stable from "./stable-types.ts";

/** The stable options, and the hooks for tests. */
export interface LocalClusterOptions
  extends Omit<stable.LocalClusterOptions, "openServers">,
    Pick<ReplicaOptions, "openServers" | "clock" | "files" | "observer" | "absenceBytesMax"> {
  /** Wraps the transport of each replica, for example to record messages. */
  readonly wrapTransport?: (transport: Transport, index: number) => Transport;
}

/** A local cluster that shows the internals of its replicas and links. */
export interface LocalCluster extends stable.LocalCluster {
  readonly replicas: readonly (RunningReplica | undefined)[];
  readonly links: MemoryHub;
  replica(index: number): RunningReplica;
  start(index: number, options?: StartOptions): Promise<RunningReplica>;
}

export type StartOptions = Pick<
  ReplicaOptions,
  "rebuild" | "bootId" | "durability" | "cacheBytes" | "verifiesState" | "onStep"
>;

export async function createLocalCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  const { replicas: count = 3, byzantine = 0, modules = [] } = options;
  const { guard = process.env["NODE_ENV"] !== "production" } = options;
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new ConfigurationError(`a cluster cannot have ${count} replicas`, ["use 1 or more; 3 tolerate one crash"]);
  }
  assertModules(modules);
  const crash = options.crash ?? defaultCrash(count, byzantine);
  const keys = Array.from({ length: count }, makeKeyPair);
  const members = keys.map(({ publicKey }, index) => ({ name: nameOf(index), stake: 1, publicKey }));
  const genesis = newGenesis({
    members,
    fault: { crash, byzantine },
    limits: options.limits,
    services: options.services,
    users: options.users,
    operators: options.operators,
  });
  const isTemporary = options.directory === undefined;
  const directory = options.directory ?? (await mkdtemp(join(tmpdir(), "quorate-")));
  const cluster = new InProcessCluster({
    genesis,
    keys: keys.map(({ privateKey }) => ({ present: privateKey })),
    directory,
    isTemporary,
    options: { ...options, modules: guard ? guardModules(modules) : modules },
  });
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

const nameOf = (index: number): string => `r${index + 1}`;

const forced = (force: boolean): readonly string[] => (force ? ["FORCE"] : []);

interface Parts {
  readonly genesis: Genesis;
  readonly keys: { present: KeyObject; next?: KeyObject }[];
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
  readonly #genesisHash: Uint8Array;
  readonly #running: (Running | undefined)[] = [];
  readonly #ending: Promise<void>[] = [];
  #closing: Promise<void> | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.genesis = parts.genesis;
    this.#genesisHash = genesisHash(parts.genesis, createNodeCrypto({ publicKeys: [] }));
    this.links = createMemoryHub();
    this.replicas = parts.keys.map(() => undefined);
  }

  async create(): Promise<void> {
    const { genesis, options } = this.#parts;
    for (const index of this.#parts.keys.keys()) {
      const directory = this.directoryOf(index);
      await mkdir(directory, { recursive: true });
      const { files } = options;
      await createDataDirectory({
        directory,
        genesisHash: this.#genesisHash,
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

  nameOf(index: number): string {
    return nameOf(index);
  }

  directoryOf(index: number): string {
    return join(this.#parts.directory, nameOf(index));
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
      member: nameOf(index),
      privateKey: key.present,
      nextKey: {
        read: () => key.next,
        adopt: (adopted) => {
          key.present = adopted;
        },
      },
      directory: this.directoryOf(index),
      createTransport: () => wrapTransport(this.links.transport(index), index),
      files,
    });
    this.replicas[index] = replica;
    this.#running[index] = { replica, files };
    void replica.stopped.then(() => {
      if (replica.role === "retired" && this.replicas[index] === replica) void this.stop(index);
    });
    return replica;
  }

  add({ force = false, stake = 1 }: Parameters<LocalCluster["add"]>[0] = {}): Promise<number> {
    return this.#join(["STAKE", stake, ...forced(force)]);
  }

  addObserver(feeders: readonly number[] = []): Promise<number> {
    return this.#join(["OBSERVER", ...(feeders.length > 0 ? ["FROM", feeders.map(nameOf).join(",")] : [])]);
  }

  async replace(index: number, { force = false }: stable.ChangeOptions = {}): Promise<number> {
    const added = await this.#join(["REPLACE", nameOf(index), ...forced(force)]);
    await this.#until(() => this.replicas[index] === undefined);
    return added;
  }

  async remove(index: number, { force = false }: stable.ChangeOptions = {}): Promise<void> {
    await this.#change("MEMBER.REMOVE", nameOf(index), ...forced(force));
    await this.#until(() => this.replicas[index] === undefined);
  }

  async rotateKey(index: number): Promise<void> {
    const key = this.#parts.keys[index];
    if (key === undefined) throw new ConfigurationError(`replica ${index} does not exist`, []);
    if (key.next !== undefined && key.next !== key.present)
      throw new ConfigurationError(`replica ${index} has not finished its last rotation`, ["start it first"]);
    const { privateKey } = makeKeyPair();
    const words = rotationWords({ genesisHash: this.#genesisHash, name: nameOf(index), privateKey });
    key.next = privateKey;
    await this.#change("MEMBER.SET", ...words).catch((error: unknown) => {
      if (error instanceof CallError && error.outcome === "rejected") key.next = key.present;
      throw error;
    });
    await this.#until(() => key.present === privateKey || this.replicas[index] === undefined);
  }

  async #join(options: readonly Word[]): Promise<number> {
    const token = makeKeyPair();
    const { privateKey } = makeKeyPair();
    const index = this.#parts.keys.push({ present: privateKey }) - 1;
    const name = nameOf(index);
    this.replicas[index] = undefined;
    await this.#change("MEMBER.INVITE", name, toHex(token.publicKey), ...options);
    // Links in memory need no address, but the command does.
    const joiner = { genesisHash: this.#genesisHash, name, privateKey, address: "localhost:1" };
    await this.#change("MEMBER.JOIN", ...joinWords({ ...joiner, token: token.privateKey }));
    await this.start(index);
    await this.#until(() => this.replicas[index]?.ready().ready === true);
    return index;
  }

  /**
   * Sends a command that changes the members to the first replica that is ready. Repeats the command as long as the reply or the error is
   * `PREPARING`.
   */
  async #change(name: string, ...words: readonly Word[]): Promise<void> {
    const readyReplica = () => this.replicas.find((replica) => replica?.ready().ready === true);
    for (;;) {
      await this.#until(() => readyReplica() !== undefined);
      const outcome = await tryCall(readyReplica()!, [name, ...words]);
      if (outcome.error === undefined && outcome.value !== "PREPARING") return;
      const { error } = outcome;
      if (error !== undefined && error.code !== "PREPARING") throw error;
      // A replica refuses at once while it waits for a slow member.
      if (error !== undefined) await new Promise((resolve) => setTimeout(resolve, 250));
    }
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) {
      if (this.#closing !== undefined) throw new Error("the cluster was closed");
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  ready(): Promise<void> {
    return this.#until(() => this.replicas.every((replica) => replica?.ready().ready !== false));
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.all(this.replicas.map((_, index) => this.stop(index)));
    if (this.#parts.isTemporary) await rm(this.#parts.directory, { recursive: true, force: true });
  }

  /**
   * Stops or kills the running replica with this index, by calling `how` with it. If the replica is already being stopped or
   * killed, it waits for that instead.
   */
  #end(index: number, how: (running: Running) => Promise<void>): Promise<void> {
    const running = this.#running[index];
    this.#running[index] = undefined;
    this.replicas[index] = undefined;
    if (running !== undefined) this.#ending[index] = how(running);
    return this.#ending[index] ?? Promise.resolve();
  }
}

// A cluster of processes, each a `quorate start` on a loopback port of its own. A replica that was killed starts again with
// its ports and its disk. Members can be added, replaced and removed.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { genesisHash, toHex } from "@quorate/core";
import {
  createNodeCrypto,
  joinWords,
  type LinkFaults,
  makeKeyPair,
  NO_LINK_FAULTS,
  nextKeyPath,
  rotationWords,
  writePrivateKey,
} from "@quorate/replica";
import { describeCluster, InquiryError, requestJoin } from "@quorate/replica/open";
import { printAddress } from "@quorate/server";
import { readGenesis, SERVICES } from "quorate";
import { copyCommand } from "../../../scripts/bundle.mjs";
import { atEnd } from "./clean-up.ts";
import { redisServes } from "./cluster.ts";
import { freePorts } from "./ports.ts";
import { endProcess, environment, spawnGuarded, startProcess } from "./process.ts";
import { RespClient } from "./resp.ts";
import { temporaryDirectory } from "./temporary-directory.ts";
import { pause, waitUntil } from "./wait.ts";

const LOG_LINES = 8;
const JOIN_AGAIN_MS = 1000;
const SERVERS = SERVICES.flatMap(({ name, server }) => (server === undefined ? [] : name));
/** Each replica has a port for its peers, and then one for each server. */
const PORTS = 1 + SERVERS.length;

const HEAP_MIB_MIN = 512;

export interface ProcessClusterOptions {
  readonly replicas?: number;
  readonly byzantine?: number;
  readonly durability?: "fsync" | "os" | "memory";
  /** Start with the content of this backup. */
  readonly backup?: string;
  /** The settings of a ledger, as for `quorate init --ledger`. */
  readonly ledger?: object;
  /** Their public keys. */
  readonly operators?: readonly string[];
  /** The replicas also run the etcd server. */
  readonly etcd?: boolean;
  /** The file with the keys that encrypt the data of every replica, and the backup. */
  readonly encryptionFile?: string;
  /** The bundle of another build. */
  readonly entry?: string;
  /** The Redis port of the first replica. Default: a free one. */
  readonly firstRedisPort?: number;
  /** Flags of `quorate start`, for every replica. */
  readonly flags?: readonly string[];
  /** The digests also cover the counts of ticks and allocations. Every second replica then runs on `QUORATE_OTHER_NODE`, if that is set. */
  readonly digestsCounts?: boolean;
  /** Flags of Node.js, for every replica. */
  readonly nodeFlags?: readonly string[];
  /** How long a replica may take to start. Default: a minute. */
  readonly readyMs?: number;
}

/** The `quorate` command as users run it: a program and its first argument. */
export async function quorateCommand(): Promise<readonly string[]> {
  // Vitest makes one copy before the first test.
  const made = process.env["TEST_COMMAND"];
  if (made !== undefined) return [process.execPath, made];
  const { entry, remove } = await copyCommand(fileURLToPath(new URL("../../..", import.meta.url)));
  atEnd(remove);
  return [process.execPath, entry];
}

/** Resolves when all replicas serve. They end with the test. */
export async function startProcessCluster({
  replicas = 3,
  backup,
  byzantine = 0,
  digestsCounts = false,
  durability = "fsync",
  encryptionFile,
  entry,
  etcd = false,
  firstRedisPort,
  flags = [],
  ledger,
  nodeFlags = [],
  operators,
  readyMs = 60_000,
}: ProcessClusterOptions = {}): Promise<ProcessCluster> {
  const command = [process.execPath, ...nodeFlags, entry ?? (await quorateCommand())[1]!];
  const encryption = encryptionFile === undefined ? [] : ["--encryption-file", encryptionFile];
  // The limits of the cluster fit the heap that the test gives to its replicas.
  const heapMib = nodeFlags.flatMap((flag) => /^--max-old-space-size=(\d+)$/.exec(flag)?.[1] ?? []).map(Number)[0];
  const free = await freePorts(PORTS * replicas);
  const ports = firstRedisPort === undefined ? free : free.with(1 + SERVERS.indexOf("redis"), firstRedisPort);
  const directory = join(temporaryDirectory("cluster"), "cluster");
  const members = Array.from({ length: replicas }, (_, index) => `r${index + 1}=127.0.0.1:${ports[PORTS * index]}`);
  const ledgerFile = join(directory, "../ledger.json");
  if (ledger !== undefined) writeFileSync(ledgerFile, JSON.stringify(ledger));
  const init = startProcess(
    [
      ...[
        ...command,
        ...(backup === undefined ? ["init"] : ["restore", backup, ...encryption]),
        "--members",
        members.join(","),
        "--dir",
        directory,
      ],
      ...["--byzantine", String(byzantine), "--durability", durability],
      ...(heapMib === undefined ? [] : ["--heap-mib", String(Math.max(HEAP_MIB_MIN, heapMib))]),
      ...(ledger === undefined ? [] : ["--ledger", ledgerFile]),
      ...(operators === undefined ? [] : ["--operators", operators.join()]),
    ],
    { stdio: ["ignore", "ignore", "inherit"] },
  );
  const [code] = await once(init, "exit");
  if (code !== 0) throw new Error(`quorate init exited with code ${code}`);
  const cluster = new ProcessCluster({
    command,
    digestsCounts,
    directory,
    durability,
    etcd,
    flags: [...encryption, ...flags, ...(heapMib !== undefined && heapMib < HEAP_MIB_MIN ? ["--unsafe-heap"] : [])],
    ports: [...ports],
    readyMs,
  });
  await Promise.all(members.map((_, index) => cluster.start(index)));
  return cluster;
}

interface Parts {
  readonly command: readonly string[];
  readonly directory: string;
  readonly flags: readonly string[];
  readonly digestsCounts: boolean;
  readonly durability: string;
  readonly etcd: boolean;
  readonly ports: number[];
  readonly readyMs: number;
}

export class ProcessCluster {
  /** Runs the commands that change the members. A cluster with users or operators needs it. */
  administer: ((words: readonly string[]) => Promise<void>) | undefined;
  readonly #parts: Parts;
  readonly #running = new Map<number, ChildProcess>();
  readonly #serving = new Set<number>();
  readonly #started: ChildProcess[] = [];

  constructor(parts: Parts) {
    this.#parts = parts;
    // A restarted replica must also outlive the clients that connected before its restart.
    atEnd(() => Promise.all(this.#started.map((child) => endProcess(child, "SIGKILL"))));
  }

  /** Number of replicas that were ever made. */
  get size(): number {
    return this.#parts.ports.length / PORTS;
  }

  /** The indexes of the replicas that have become ready, and have not ended since. */
  get serving(): readonly number[] {
    return [...this.#serving];
  }

  port(index: number, service: string): number {
    return this.#parts.ports[PORTS * index + 1 + SERVERS.indexOf(service)]!;
  }

  redisPort(index: number): number {
    return this.port(index, "redis");
  }

  httpPort(index: number): number {
    return this.port(index, "http");
  }

  httpUrl(index: number): string {
    return `http://127.0.0.1:${this.httpPort(index)}`;
  }

  etcdUrl(index: number): string {
    return `http://127.0.0.1:${this.port(index, "etcd")}`;
  }

  /** The commands that the counters of the build have stopped or made more expensive, since the serving replicas started. */
  async counterDecisions(): Promise<number> {
    let most = 0;
    for (const index of this.serving) {
      const text = await (await fetch(`${this.httpUrl(index)}/metrics`)).text();
      const samples = [...text.matchAll(/^quorate_(?:raised_costs|runaway_commands)_total\S* (\d+)$/gm)];
      if (samples.length === 0) throw new Error(`r${index + 1} has no metrics of the counters`);
      most = Math.max(
        most,
        samples.reduce((sum, [, count]) => sum + Number(count), 0),
      );
    }
    return most;
  }

  /** The folder with the replica's configuration, key, data and log. */
  directoryOf(index: number): string {
    return join(this.#parts.directory, `r${index + 1}`);
  }

  /** The space that the replica's data use, or only their log. Throws `ENOENT` if the replica removes a folder meanwhile. */
  diskBytes(index: number, part: "" | "log-" = ""): number {
    const data = join(this.directoryOf(index), "data");
    let blocks = 0;
    for (const entry of readdirSync(data, { recursive: true, withFileTypes: true }))
      if (entry.isFile() && entry.parentPath.startsWith(join(data, part)))
        blocks += statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false })?.blocks ?? 0;
    return blocks * 512;
  }

  process(index: number): ChildProcess {
    const child = this.#running.get(index);
    if (child === undefined) throw new Error(`r${index + 1} is not running`);
    return child;
  }

  /** Starts a replica that is not running, with more flags or the bundle of another build if given; resolves when it serves. */
  async start(index: number, more: readonly string[] = [], entry?: string): Promise<void> {
    const { digestsCounts, etcd, flags, readyMs } = this.#parts;
    const servers = SERVERS.filter((name) => etcd || name !== "etcd");
    const otherNode = digestsCounts && index % 2 === 1 ? process.env["QUORATE_OTHER_NODE"] : undefined;
    const command = this.#parts.command
      .with(0, otherNode ?? process.execPath)
      .with(-1, entry ?? this.#parts.command.at(-1)!);
    const path = join(this.directoryOf(index), "log.jsonl");
    const log = openSync(path, "a");
    const child = spawnGuarded(
      [
        ...[...command, "start", "--config", join(this.directoryOf(index), "quorate.yaml")],
        ...servers.flatMap((name) => [`--${name}-listen`, `127.0.0.1:${this.port(index, name)}`]),
        ...flags,
        ...more,
      ],
      { stdio: ["ignore", log, log, "ipc"], env: { ...environment(), TEST_DIGESTS_COUNTS: digestsCounts ? "1" : "" } },
    );
    closeSync(log);
    this.#running.set(index, child);
    this.#started.push(child);
    await new Promise<void>((resolve, reject) => {
      const fail = (problem: string): void => {
        const lines = readFileSync(path, "utf8").split("\n").slice(-LOG_LINES).join("\n");
        reject(new Error(`r${index + 1} ${problem}; the end of its log:\n${lines}`));
      };
      const timer = setTimeout(() => fail(`is not ready after ${readyMs} ms`), readyMs);
      child.on("message", ({ kind }: { readonly kind: string }) => {
        if (kind !== "ready") return;
        clearTimeout(timer);
        resolve();
      });
      child.once("exit", (code, signal) => {
        clearTimeout(timer);
        if (this.#running.get(index) === child) this.#serving.delete(index);
        fail(`ended with ${code ?? signal}`);
      });
    });
    await redisServes(this.redisPort(index));
    this.#serving.add(index);
  }

  /** Makes the files of a new replica, and makes it a learner. `options` are those of `MEMBER.INVITE`. Does not start it. */
  async invite(...options: readonly string[]): Promise<number> {
    const { durability, ports } = this.#parts;
    const index = this.size;
    ports.push(...(await this.#newPorts()));
    const [name, folder, via] = [`r${index + 1}`, this.directoryOf(index), this.#newest];
    const [token, { privateKey }] = [makeKeyPair(), makeKeyPair()];
    await this.#change(via, "MEMBER.INVITE", name, toHex(token.publicKey), ...options);
    const asked = { address: this.peerAddress(via), genesisHash: this.genesisHash, privateKey };
    const { addresses, genesis } = await this.#ask(() => describeCluster(asked, toHex(token.publicKey)));
    const listen = printAddress(this.peerAddress(index));
    const peers = {
      listen,
      addresses: Object.fromEntries([...addresses].map(([peer, at]) => [peer, printAddress(at)])),
    };
    const config = { member: name, genesis: "genesis.json", key: "key.pem", data: "data", durability, peers };
    mkdirSync(folder);
    writeFileSync(join(folder, "genesis.json"), genesis);
    writeFileSync(join(folder, "quorate.yaml"), JSON.stringify(config));
    await writePrivateKey(join(folder, "key.pem"), privateKey);
    const words = joinWords({ ...asked, name, address: listen, token: token.privateKey });
    await this.#ask(async () => {
      const answer = await requestJoin(asked, words);
      if (!("error" in answer)) return;
      throw new (/^(ERR|NOPERM) /.test(answer.error) ? Error : InquiryError)(`${name} cannot join: ${answer.error}`);
    });
    return index;
  }

  /** Resolves with the index of the new member when it serves. */
  async add(...options: readonly string[]): Promise<number> {
    const index = await this.invite(...options);
    await this.start(index);
    return index;
  }

  /** Resolves with the index of the new member when it serves, and the old one has ended. */
  async replace(index: number): Promise<number> {
    const added = await this.add("REPLACE", `r${index + 1}`);
    await this.retired(index);
    return added;
  }

  /** Resolves when the replica has ended. */
  async remove(index: number, ...options: readonly string[]): Promise<void> {
    const via = this.serving.findLast((other) => other !== index)!;
    await this.#change(via, "MEMBER.REMOVE", `r${index + 1}`, ...options);
    await this.retired(index);
  }

  /** Resolves when the replica has replaced its key file; at once after the command if it does not run. */
  async rotateKey(index: number): Promise<void> {
    const { privateKey } = makeKeyPair();
    const path = nextKeyPath(join(this.directoryOf(index), "key.pem"));
    await writePrivateKey(path, privateKey);
    const words = rotationWords({ genesisHash: this.genesisHash, name: `r${index + 1}`, privateKey });
    await this.#change(this.#newest, "MEMBER.SET", ...words);
    await waitUntil(() => !this.#running.has(index) || !existsSync(path), "the new key", this.#parts.readyMs);
  }

  /** Resolves when a running replica has ended by itself. Rejects unless it exits with 0. */
  async retired(index: number): Promise<void> {
    const child = this.#running.get(index);
    if (child === undefined) return;
    await waitUntil(
      () => (child.exitCode ?? child.signalCode) !== null,
      `the end of r${index + 1}`,
      this.#parts.readyMs,
    );
    this.#running.delete(index);
    if (child.exitCode !== 0) throw new Error(`r${index + 1} ended with ${child.exitCode ?? child.signalCode}`);
  }

  peerAddress(index: number): { readonly host: string; readonly port: number } {
    return { host: "127.0.0.1", port: this.#parts.ports[PORTS * index]! };
  }

  get genesisHash(): Uint8Array {
    const path = join(this.#parts.directory, "genesis.json");
    return genesisHash(readGenesis(readFileSync(path, "utf8"), path), createNodeCrypto({ publicKeys: [] }));
  }

  get #newest(): number {
    return this.serving.at(-1)!;
  }

  /** The ports of a stopped replica are free, but it needs them again. */
  async #newPorts(): Promise<readonly number[]> {
    for (;;) {
      const free = await freePorts(PORTS);
      if (free.every((port) => !this.#parts.ports.includes(port))) return free;
    }
  }

  /** Repeats an inquiry until a member answers it, as `quorate join` does. */
  async #ask<Answer>(inquire: () => Promise<Answer>): Promise<Answer> {
    for (const end = performance.now() + this.#parts.readyMs; ; await pause(JOIN_AGAIN_MS)) {
      try {
        return await inquire();
      } catch (error) {
        if (!(error instanceof InquiryError) || performance.now() > end) throw error;
      }
    }
  }

  /** Repeats the command while the replica has no quorum. */
  async #change(via: number, ...words: readonly string[]): Promise<void> {
    if (this.administer !== undefined) return await this.administer(words);
    const client = await RespClient.connect(this.redisPort(via));
    let reply = "";
    const isAnswered = async (): Promise<boolean> => {
      reply = await client.run(...words);
      return !reply.startsWith("-TRYAGAIN NOQUORUM") && !reply.includes("PREPARING");
    };
    await waitUntil(isAnswered, () => `a quorum: ${reply}`, this.#parts.readyMs);
    client.close();
    if (reply.startsWith("-")) throw new Error(`${words[0]} failed: ${reply}`);
  }

  /** Uses the faults of `quorate local`. Without any, it repairs the links of the replica. */
  setLinks(index: number, faults: Partial<LinkFaults> = {}): void {
    const links = { ...NO_LINK_FAULTS, ...faults };
    this.process(index).send({ kind: "local-cluster", members: [], freePlace: 1, links }, () => {});
  }

  /** Ends a replica without warning, as a crash does; resolves when the process is gone. */
  kill(index: number): Promise<void> {
    return this.#end(index, "SIGKILL");
  }

  /** Stops a replica in order. */
  stop(index: number): Promise<void> {
    return this.#end(index, "SIGTERM");
  }

  async #end(index: number, signal: NodeJS.Signals): Promise<void> {
    const child = this.process(index);
    this.#running.delete(index);
    this.#serving.delete(index);
    await endProcess(child, signal);
  }
}

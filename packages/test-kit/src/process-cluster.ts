// A cluster of processes, each a `quorate start` on a loopback port of its own. A replica that was killed starts again with
// its ports and its disk.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { SERVICES } from "quorate";
import { copyCommand } from "../../../scripts/bundle.mjs";
import { atEnd } from "./clean-up.ts";
import { redisServes } from "./cluster.ts";
import { freePorts } from "./ports.ts";
import { endProcess, spawnGuarded, startProcess } from "./process.ts";
import { temporaryDirectory } from "./temporary-directory.ts";

const LOG_LINES = 8;
const SERVERS = SERVICES.flatMap(({ name, server }) => (server === undefined ? [] : name));
/** Each replica has a port for its peers, and then one for each server. */
const PORTS = 1 + SERVERS.length;

export interface ProcessClusterOptions {
  readonly replicas?: number;
  readonly byzantine?: number;
  readonly durability?: "fsync" | "os" | "memory";
  /** Start with the content of this backup. */
  readonly backup?: string;
  /** The settings of a ledger, as for `quorate init --ledger`. */
  readonly ledger?: object;
  /** The Redis port of the first replica. Default: a free one. */
  readonly firstRedisPort?: number;
  /** Flags of `quorate start`, for every replica. */
  readonly flags?: readonly string[];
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
  durability = "fsync",
  firstRedisPort,
  flags = [],
  ledger,
  nodeFlags = [],
  readyMs = 60_000,
}: ProcessClusterOptions = {}): Promise<ProcessCluster> {
  const [node = "", entry = ""] = await quorateCommand();
  const command = [node, ...nodeFlags, entry];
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
        ...(backup === undefined ? ["init"] : ["restore", backup]),
        "--members",
        members.join(","),
        "--dir",
        directory,
      ],
      ...["--byzantine", String(byzantine), "--durability", durability],
      ...(ledger === undefined ? [] : ["--ledger", ledgerFile]),
    ],
    { stdio: ["ignore", "ignore", "inherit"] },
  );
  const [code] = await once(init, "exit");
  if (code !== 0) throw new Error(`quorate init exited with code ${code}`);
  const cluster = new ProcessCluster({ command, directory, flags, ports, readyMs });
  await Promise.all(members.map((_, index) => cluster.start(index)));
  return cluster;
}

interface Parts {
  readonly command: readonly string[];
  readonly directory: string;
  readonly flags: readonly string[];
  readonly ports: readonly number[];
  readonly readyMs: number;
}

export class ProcessCluster {
  readonly size: number;
  readonly #parts: Parts;
  readonly #running = new Map<number, ChildProcess>();
  readonly #started: ChildProcess[] = [];

  constructor(parts: Parts) {
    this.#parts = parts;
    this.size = parts.ports.length / PORTS;
    // A restarted replica must also outlive the clients that connected before its restart.
    atEnd(() => Promise.all(this.#started.map((child) => endProcess(child, "SIGKILL"))));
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

  /** The folder with the replica's configuration, key, data and log. */
  directoryOf(index: number): string {
    return join(this.#parts.directory, `r${index + 1}`);
  }

  process(index: number): ChildProcess {
    const child = this.#running.get(index);
    if (child === undefined) throw new Error(`r${index + 1} is not running`);
    return child;
  }

  /** Starts a replica that is not running, with more flags if given; resolves when it serves. */
  async start(index: number, more: readonly string[] = []): Promise<void> {
    const { command, flags, readyMs } = this.#parts;
    const path = join(this.directoryOf(index), "log.jsonl");
    const log = openSync(path, "a");
    const child = spawnGuarded(
      [
        ...[...command, "start", "--config", join(this.directoryOf(index), "quorate.yaml")],
        ...SERVERS.flatMap((name) => [`--${name}-listen`, `127.0.0.1:${this.port(index, name)}`]),
        ...flags,
        ...more,
      ],
      { stdio: ["ignore", log, log, "ipc"] },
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
        fail(`ended with ${code ?? signal}`);
      });
    });
    await redisServes(this.redisPort(index));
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
    await endProcess(child, signal);
  }
}

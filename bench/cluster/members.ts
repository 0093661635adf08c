// The member processes of a run: replicas of Quorate, or members of etcd. A member that restarts keeps its addresses and
// its disk. All processes and files are removed when this process ends.

import type { ChildProcess } from "node:child_process";
import { closeSync, cpSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defaultCrash, type Genesis } from "@quorate/core";
import { endProcess, startProcess } from "@quorate/test-kit";
import { CONFIG_FILE, makeCluster } from "../../packages/node/src/config/new-cluster.ts";
import { NODE_FLAGS } from "../../scripts/build/bundle.ts";
import type { Bundle } from "./bundle.ts";
import { now, pause } from "./load/clock.ts";
import type { Network } from "./network.ts";

const READY_MS = 120_000;
const POLL_MS = 20;
/** Half of the period of a CPU quota in Linux, Docker and Kubernetes. */
const SLICE_MS = 50;

export interface Program {
  readonly name: string;
  /** Returns the command line that starts a member whose files are in `folder`. */
  command(index: number, folder: string): readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** How the program reports that it is ready: `"message"` for an IPC message, or the pattern of a line in its log. */
  readonly ready: "message" | RegExp;
}

export class Members {
  readonly directory: string;
  readonly #network: Network;
  readonly #program: Program;
  readonly #running = new Map<number, ChildProcess>();
  readonly #onExit = (): void => {
    for (const child of this.#running.values()) child.kill("SIGKILL");
    // A process may still write while it is killed.
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  };

  constructor(network: Network, program: Program) {
    this.directory = mkdtempSync(join(tmpdir(), `${program.name}-bench-`));
    this.#network = network;
    this.#program = program;
    process.once("exit", this.#onExit);
  }

  /** Starts all members, and resolves when all of them serve. */
  async startAll(): Promise<void> {
    try {
      await Promise.all(this.#network.members.map((_, index) => this.restart(index)));
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** Simulates a crash by killing a member with SIGKILL. Resolves when the process has exited. */
  async kill(index: number): Promise<void> {
    const child = this.#process(index);
    this.#running.delete(index);
    await endProcess(child, "SIGKILL");
  }

  freeze(index: number): void {
    this.#process(index).kill("SIGSTOP");
  }

  thaw(index: number): void {
    this.#process(index).kill("SIGCONT");
  }

  /**
   * Halves the CPU time that a member can get, by stopping it for every second slice of time, as a quota of a container does.
   * Returns the function that ends that.
   */
  throttle(index: number): () => void {
    let isStopped = false;
    const timer = setInterval(() => {
      isStopped = !isStopped;
      this.#process(index).kill(isStopped ? "SIGSTOP" : "SIGCONT");
    }, SLICE_MS);
    return () => {
      clearInterval(timer);
      this.thaw(index);
    };
  }

  /** Starts or restarts a member, and resolves when it serves. */
  async restart(index: number): Promise<void> {
    const { command, env, ready } = this.#program;
    const folder = this.folderOf(index);
    const path = this.#logOf(index);
    mkdirSync(folder, { recursive: true });
    const log = openSync(path, "a");
    const logStart = statSync(path).size;
    const child = startProcess(this.#network.atReplica(index, command(index, folder)), {
      stdio: ["ignore", log, log, ...(ready === "message" ? ["ipc" as const] : [])],
      ...(env === undefined ? {} : { env }),
    });
    closeSync(log);
    this.#running.set(index, child);
    let isReady = false;
    child.on("message", ({ kind }: { readonly kind: string }) => (isReady ||= kind === "ready"));
    const deadline = now() + READY_MS;
    while (!isReady) {
      const hasEnded = child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
      if (hasEnded || now() > deadline) {
        const problem = hasEnded
          ? `ended with ${child.exitCode ?? child.signalCode}`
          : `is not ready after ${READY_MS} ms`;
        const lines = readFileSync(path, "utf8").split("\n").slice(-8).join("\n");
        throw new Error(`${nameOf(index)} ${problem}; the end of its log:\n${lines}`);
      }
      await pause(POLL_MS);
      if (ready !== "message") isReady = ready.test(readFileSync(path).toString("utf8", logStart));
    }
  }

  pidOf(index: number): number {
    return this.#process(index).pid!;
  }

  folderOf(index: number): string {
    return join(this.directory, "cluster", nameOf(index));
  }

  /** Copies the logs to a directory that `close` does not remove, and returns it. */
  keepLogs(): string {
    const directory = mkdtempSync(join(tmpdir(), "quorate-logs-"));
    for (const index of this.#network.members.keys())
      cpSync(this.#logOf(index), join(directory, `${nameOf(index)}.jsonl`));
    return directory;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.values()].map((child) => endProcess(child)));
    this.#running.clear();
    process.off("exit", this.#onExit);
    rmSync(this.directory, { recursive: true, force: true });
  }

  #logOf(index: number): string {
    return join(this.folderOf(index), "log.jsonl");
  }

  #process(index: number): ChildProcess {
    const child = this.#running.get(index);
    if (child === undefined) throw new Error(`${nameOf(index)} is not running`);
    return child;
  }
}

export function nameOf(index: number): string {
  return `r${index + 1}`;
}

/** Starts a new cluster of replicas. Resolves when all serve. */
export async function startReplicas(
  network: Network,
  bundle: Bundle,
  byzantine = 0,
  valueMib?: number,
  services?: Genesis["services"],
): Promise<Members> {
  const replicas = new Members(network, {
    name: "quorate",
    command: (_, folder) => [
      ...[process.execPath, ...NODE_FLAGS, bundle.entry, "start", "--config", join(folder, CONFIG_FILE)],
      ...network.flags,
    ],
    ready: "message",
  });
  try {
    await makeCluster({
      directory: join(replicas.directory, "cluster"),
      members: network.members.map(({ http, peer, redis }, index) => ({
        name: nameOf(index),
        stake: 1,
        peer,
        servers: { redis, http },
      })),
      fault: { byzantine, crash: defaultCrash(network.members.length, byzantine) },
      durability: "fsync",
      regions: network.regions,
      valueMib,
      services,
    });
  } catch (error) {
    await replicas.close();
    throw error;
  }
  await replicas.startAll();
  return replicas;
}

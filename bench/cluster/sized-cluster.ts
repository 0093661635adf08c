// Runs replicas in a folder that can outlive the benchmark. Every operation goes through the `quorate` command, as it would for
// an operator. The class samples the memory and the disk usage of its processes. It needs Linux.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { endProcess, pause, startProcess } from "@quorate/test-kit";
import { RedisClient } from "./load/redis.ts";

export const HEAP_MIB = 1024;
const TICKS_PER_SECOND = 100;
const POLL_MS = 100;
const LOG_LINES = 8;

export interface Ports {
  readonly peer: number;
  readonly redis: number;
  readonly http: number;
}

export class SizedCluster {
  readonly #directory: string;
  readonly #command: readonly string[];
  readonly #ports: Readonly<Record<string, Ports>>;
  readonly #replicas = new Map<string, ChildProcess>();
  readonly #processes = new Set<ChildProcess>();

  constructor(directory: string, [node, entry]: readonly string[], ports: Readonly<Record<string, Ports>>) {
    this.#directory = directory;
    this.#command = [node!, `--max-old-space-size=${HEAP_MIB}`, entry!];
    this.#ports = ports;
  }

  get running(): readonly string[] {
    return [...this.#replicas.keys()];
  }

  get pids(): readonly number[] {
    return Array.from(this.#replicas.values(), ({ pid }) => pid!);
  }

  get folder(): string {
    return join(this.#directory, "cluster");
  }

  client(name: string): RedisClient {
    return new RedisClient({ host: "127.0.0.1", port: this.#ports[name]!.redis });
  }

  url(name: string): string {
    return `http://127.0.0.1:${this.#ports[name]!.http}`;
  }

  /** Runs the `quorate` command with the given arguments, and resolves with its output. */
  async run(...words: readonly string[]): Promise<string> {
    const child = this.#track(startProcess([...this.#command, ...words], { stdio: ["ignore", "pipe", "inherit"] }));
    const [output, [code, signal]] = await Promise.all([text(child.stdout!), once(child, "exit")]);
    if (code !== 0) throw new Error(`quorate ${words[0]} ended with ${code ?? signal}`);
    return output;
  }

  /**
   * Creates the folders of the named replicas. `words` are the first arguments of the `quorate` command that does so: `init`, or
   * `restore` with its file.
   */
  async create(names: readonly string[], ...words: readonly string[]): Promise<void> {
    const members = names.map((name) => `${name}=127.0.0.1:${this.#ports[name]!.peer}`);
    await this.run(...words, "--members", members.join(), "--dir", this.folder, "--heap-mib", String(HEAP_MIB));
  }

  /** Starts a replica, and resolves when it serves. */
  start(name: string): Promise<void> {
    return this.#serve(name, ["start", "--config", join(this.folder, name, "quorate.yaml")]);
  }

  /** Starts a new replica that joins the cluster with the join token `token`, and resolves when the replica serves. */
  join(name: string, token: string): Promise<void> {
    const address = `127.0.0.1:${this.#ports[name]!.peer}`;
    const addresses = ["--address", address, "--peers-listen", address];
    return this.#serve(name, ["join", token, "--dir", join(this.folder, name), ...addresses]);
  }

  async end(name: string, signal: NodeJS.Signals): Promise<void> {
    const child = this.#replicas.get(name)!;
    this.#replicas.delete(name);
    await endProcess(child, signal);
  }

  /** Checks that all replicas are still running. If a replica has exited by itself, throws an error with the end of its log. */
  checkRunning(): void {
    for (const [name, { exitCode, signalCode }] of this.#replicas) {
      if ((exitCode ?? signalCode) === null) continue;
      const lines = readFileSync(this.#logOf(name), "utf8").split("\n").slice(-LOG_LINES).join("\n");
      throw new Error(`${name} ended with ${exitCode ?? signalCode}; the end of its log:\n${lines}`);
    }
  }

  /** Returns the CPU time of all child processes so far, including those that have exited. */
  cpuSeconds(): number {
    const ticks = (pid: number | "self", field: number): number => {
      // The name of the program is in parentheses and may contain spaces.
      const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)!.split(" ");
      return Number(fields[field]) + Number(fields[field + 1]);
    };
    return [...this.#processes].reduce((sum, { pid }) => sum + ticks(pid!, 11), ticks("self", 13)) / TICKS_PER_SECOND;
  }

  /**
   * Returns the anonymous resident memory (`RssAnon`) of the child process that has the most. The rest of a replica's memory is
   * the memory-mapped state file, which does not count because the operating system can reclaim those pages.
   */
  memoryBytes(): number {
    const kibOf = ({ pid }: ChildProcess): number =>
      Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0);
    return 1024 * Math.max(0, ...Array.from(this.#processes, kibOf));
  }

  /** The size of the largest folder of a running replica. */
  diskBytes(): number {
    return Math.max(0, ...this.running.map((name) => bytesBelow(join(this.folder, name))));
  }

  async #serve(name: string, words: readonly string[]): Promise<void> {
    const { http, redis } = this.#ports[name]!;
    const listen = ["--redis-listen", `127.0.0.1:${redis}`, "--http-listen", `127.0.0.1:${http}`];
    const log = openSync(this.#logOf(name), "a");
    const child = startProcess([...this.#command, ...words, ...listen], { stdio: ["ignore", log, log] });
    closeSync(log);
    this.#replicas.set(name, this.#track(child));
    while (!(await fetch(`${this.url(name)}/readyz`).catch(() => undefined))?.ok) {
      this.checkRunning();
      await pause(POLL_MS);
    }
  }

  #track(child: ChildProcess): ChildProcess {
    this.#processes.add(child);
    return child.once("exit", () => this.#processes.delete(child));
  }

  #logOf(name: string): string {
    return join(this.#directory, `${name}.jsonl`);
  }
}

/** Returns the disk usage of a file or a directory tree. Files that a replica deletes during the scan count as 0. */
function bytesBelow(path: string): number {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return (stats?.blocks ?? 0) * 512;
  try {
    return readdirSync(path).reduce((sum, name) => sum + bytesBelow(join(path, name)), 0);
  } catch (error) {
    if (existsSync(path)) throw error;
    return 0;
  }
}

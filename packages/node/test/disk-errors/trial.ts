// One case of the sweep: a process of `quorate` on a modelled disk, the writes that it has acknowledged, and the rules for its end.
import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import type { StatusReport } from "@quorate/client/api";
import { atEnd, freePorts, RespClient, waitUntil } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { expect } from "vitest";
import { run, start } from "../cli/run.ts";
import { type Call, type Fault, ModelledDisk } from "./modelled-disk.ts";

/** The time after a failed file system call within which a replica that cannot continue must exit. */
const EXIT_MS_MAX = 10_000;
const TIMEOUT_MS = 60_000;
const MEMBERS_MAX = 3;
const PORTS = 3;

/** The result of a process that has exited. */
export interface Ended {
  readonly status: number | NodeJS.Signals;
  readonly stderr: string;
  readonly unixMs: number;
  readonly calls: readonly Call[];
}

/** A member of the test's cluster: its name, its addresses, and the command-line flags with which it is started. */
export class Member {
  readonly name: string;
  readonly peer: string;
  readonly redisPort: number;
  readonly url: string;
  /** Flags of `quorate start` and `quorate join`. */
  readonly flags: readonly string[];

  constructor(name: string, [peer, redis, http]: readonly number[]) {
    this.name = name;
    this.peer = `127.0.0.1:${peer}`;
    this.redisPort = redis!;
    this.url = `http://127.0.0.1:${http}`;
    this.flags = ["--redis-listen", `127.0.0.1:${redis}`, "--http-listen", `127.0.0.1:${http}`];
  }

  startIn(cluster: string): readonly string[] {
    return ["start", "--config", join(cluster, this.name, "quorate.yaml"), ...this.flags];
  }

  async status(): Promise<StatusReport> {
    return (await (await fetch(`${this.url}/v1/status`)).json()) as StatusReport;
  }
}

export class Victim {
  readonly #child: ChildProcess;
  readonly #disk: ModelledDisk;
  #stderr = "";
  #end: Pick<Ended, "status" | "unixMs"> | undefined;

  constructor(child: ChildProcess, disk: ModelledDisk) {
    this.#child = child;
    this.#disk = disk;
    child.stderr!.on("data", (text: Buffer) => (this.#stderr += text.toString()));
    child.once("close", (code, signal) => (this.#end = { status: code ?? signal!, unixMs: Date.now() }));
  }

  /**
   * Runs `steps`, the actions of a test against this replica process, until they are done or the process has exited. They may
   * fail because the process has closed its servers after a disk fault; the process must then exit soon.
   */
  async during(steps: () => Promise<void>): Promise<void> {
    const attempt = steps().catch((error: unknown) =>
      this.#wait(() => this.#end !== undefined, `an exit after ${String(error)}`, 2 * EXIT_MS_MAX),
    );
    let isOver = false;
    await Promise.race([attempt, this.#wait(() => isOver, "progress or an exit")]).finally(() => (isOver = true));
  }

  async logs(message: string): Promise<void> {
    await waitUntil(() => this.#end !== undefined || this.#stderr.includes(`"${message}"`), message, TIMEOUT_MS);
    if (this.#end !== undefined) throw new Error("the process has ended");
  }

  /** Sends the signal to the process, if one is given, and waits for the process to exit. */
  async end(signal?: NodeJS.Signals): Promise<Ended> {
    if (signal !== undefined) this.#child.kill(signal);
    await this.#wait(() => this.#end !== undefined, "an exit");
    return { ...this.#end!, stderr: this.#stderr, calls: this.#disk.follow() };
  }

  #wait(condition: () => boolean, what: string, timeoutMs = TIMEOUT_MS): Promise<void> {
    return waitUntil(condition, () => `${what}; the process has logged:\n${this.#stderr}`, timeoutMs);
  }
}

export class Trial {
  readonly disk: ModelledDisk;
  /** The three members of the test cluster. Only the first one runs on the simulated disk into which faults are injected. */
  readonly members: readonly [Member, Member, Member];
  readonly #command: readonly string[];
  /**
   * The value of each key whose write was acknowledged. No key is written twice, so a write with an unknown outcome cannot change
   * these values.
   */
  readonly #acknowledged = new Map<string, string>();
  #keys = 0;

  static async create(library: string): Promise<Trial> {
    return new Trial(new ModelledDisk(library), await quorateCommand(), await freePorts(MEMBERS_MAX * PORTS));
  }

  private constructor(disk: ModelledDisk, command: readonly string[], ports: readonly number[]) {
    const member = (index: number): Member => new Member(`r${index + 1}`, ports.slice(index * PORTS));
    this.disk = disk;
    this.members = [member(0), member(1), member(2)];
    this.#command = command;
  }

  launch(words: readonly string[], fault: Fault): Victim {
    return new Victim(this.disk.run([...this.#command, ...words], fault), this.disk);
  }

  /** Writes new keys, one after the other. Rejects at the first write that is not acknowledged. */
  async write({ redisPort }: Member, count: number, bytes: number): Promise<void> {
    const client = await RespClient.connect(redisPort);
    for (let left = count; left > 0; left--) {
      const key = `key:${this.#keys++}`;
      const value = `${key} `.padEnd(bytes, "v");
      let reply = "";
      // The refusal means that the command was not applied. It is usual for some time after a change of the members.
      await waitUntil(
        async () => !(reply = await client.run("SET", key, value)).startsWith("-TRYAGAIN"),
        () => reply,
      );
      if (reply !== "OK") throw new Error(`SET has the reply ${reply}`);
      this.#acknowledged.set(key, value);
    }
    client.close();
  }

  async expectWrites({ redisPort }: Member): Promise<void> {
    const client = await RespClient.connect(redisPort);
    const lost: string[] = [];
    for (const [key, value] of this.#acknowledged) if ((await client.run("GET", key)) !== `"${value}"`) lost.push(key);
    expect(lost, "acknowledged writes that are lost").toEqual([]);
  }

  /**
   * Asserts that a process has handled a disk fault properly. Either it continued and later shut down cleanly, or it exited soon
   * after the fault, with a message that names the path and the error and gives advice.
   */
  expectProperEnd({ calls, status, stderr, unixMs }: Ended): void {
    expectNoCorruption(stderr);
    if (status === 0) return;
    const failed = calls.find(({ result }) => result !== "ok");
    expect(failed, `an exit with ${status} without a failed call:\n${stderr}`).toBeDefined();
    // Service managers do not restart a replica after the codes of a wrong configuration or of corruption.
    expect(status, stderr).toBe(1);
    const message = /^quorate: (.*)/m.exec(stderr)?.[1] ?? stderr;
    expect(message, "the path").toContain(this.disk.root);
    // After a failed write of its header, LMDB may refuse a read before it reports the error of the write.
    expect(message, "the error").toMatch(new RegExp(`${failed!.result}|MDB_PANIC`));
    expect(message, "advice").toMatch(/; (check the device|raise the open file limit), then \w+/);
    expect(unixMs - failed!.unixMs, "milliseconds until the exit").toBeLessThan(EXIT_MS_MAX);
  }
}

export function expectNoCorruption(log: string): void {
  expect(log).not.toMatch(/corrupt|cannot be used|cannot be applied|internal error/);
}

/** Runs a `quorate` subcommand in this process, on the real disk, and asserts that it succeeds. Returns its output. */
export async function succeed(...words: readonly string[]): Promise<string> {
  const { code, stderr, stdout } = await run(...words);
  expect(code, stderr).toBe(0);
  return stdout;
}

/** Runs a replica in this process, on the real disk. Resolves when it is ready, with a function that stops it and returns its log. */
export async function serve(words: readonly string[]): Promise<() => Promise<string>> {
  const replica = start(words);
  const stop = async (): Promise<string> => {
    replica.signal("SIGTERM");
    await replica.code;
    return replica.output.stderr;
  };
  atEnd(stop);
  let code: number | undefined;
  void replica.code.then((ended) => (code = ended));
  const isReady = (): boolean => replica.messages.some((message) => "kind" in message && message.kind === "ready");
  await waitUntil(
    () => code !== undefined || isReady(),
    () => `a ready replica:\n${replica.output.stderr}`,
    TIMEOUT_MS,
  );
  expect(code, replica.output.stderr).toBeUndefined();
  return stop;
}

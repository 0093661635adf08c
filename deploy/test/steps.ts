// Helpers that the tests of the orchestrators share: running programs and steps, and a load of writes.
import { execFile } from "node:child_process";
import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";
import { connect as connectTls } from "node:tls";

/**
 * The timeout in seconds for each wait in the orchestrator tests. It is long because a busy machine takes minutes to start a pod.
 */
export const WITHIN_S = 900;

/** Runs a program, and resolves with its standard output. Rejects with all output if the program fails. */
export function run(program: string, args: readonly string[], input = ""): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, { maxBuffer: 2 ** 26 }, (error, stdout, stderr) =>
      error === null ? resolve(stdout.trim()) : reject(new Error(`${program} ${args.join(" ")}\n${stdout}${stderr}`)),
    );
    child.stdin!.on("error", () => undefined).end(input);
  });
}

/** Repeats `attempt` until it does not throw. */
export async function eventually<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const end = performance.now() + 1000 * WITHIN_S; ; await setTimeout(2_000)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
  }
}

/**
 * Runs the steps of a test in order. `steps` maps the description of each step to its function, which may return measurements to
 * print. Each step builds on the previous one, so the first failure ends the run.
 */
export async function runSteps(
  steps: Readonly<Record<string, () => Promise<unknown>>>,
  diagnose: () => Promise<string>,
): Promise<void> {
  for (const [claim, step] of Object.entries(steps)) {
    const began = performance.now();
    try {
      const figures = await step();
      const seconds = Math.round((performance.now() - began) / 1000);
      console.log(`ok   ${claim} (${seconds} s${typeof figures === "string" ? `; ${figures}` : ""})`);
    } catch (error) {
      console.log(`FAIL ${claim}\n${(error as Error).stack}\n${await diagnose().catch(String)}`);
      process.exit(1);
    }
  }
  console.log(`${Object.keys(steps).length} passed, 0 failed`);
}

export interface RedisTarget {
  readonly host: string;
  readonly port: number;
  readonly token?: string;
  readonly tls?: { readonly ca: string; readonly servername: string };
}

/** Sends one inline command on a new connection. Resolves with the first line of the reply, or with the error of the connection. */
export function redis({ host, port, tls, token }: RedisTarget, command: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = tls === undefined ? connect({ host, port }) : connectTls({ host, port, ...tls });
    const commands = token === undefined ? [command] : [`AUTH ${token}`, command];
    let text = "";
    const end = (result: string): void => {
      resolve(result);
      socket.destroy();
    };
    socket.setTimeout(15_000, () => end("no reply within 15 s"));
    socket.on("error", (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
    socket.on("close", () => end("closed without a reply"));
    socket.on("data", (chunk) => {
      const lines = (text += chunk).split("\r\n");
      if (lines.length > commands.length) end(lines[commands.length - 1]!);
    });
    socket.write(commands.map((line) => `${line}\r\n`).join(""));
  });
}

const WRITES_PER_S = 20;

/** A generator of writes for the deployment tests. Each write adds a number to a Redis set, and uses a new connection. */
export class Writes {
  readonly #target: RedisTarget;
  readonly #key: string;
  readonly #acknowledged: number[] = [];
  #next = 0;

  constructor(target: RedisTarget, key = "written") {
    this.#key = key;
    this.#target = target;
  }

  /**
   * Sends writes at a fixed rate, without waiting for replies, until `task` has ended. Returns the errors and a summary of the
   * measurements.
   */
  async during(
    task: () => Promise<unknown>,
  ): Promise<{ readonly errors: readonly string[]; readonly figures: string }> {
    const replies: Promise<string>[] = [];
    const began = performance.now();
    const timer = setInterval(() => {
      while (replies.length < ((performance.now() - began) * WRITES_PER_S) / 1000) replies.push(this.#write());
    }, 1000 / WRITES_PER_S);
    await task().finally(() => clearInterval(timer));
    const errors = (await Promise.all(replies)).filter((reply) => reply !== ":1");
    return { errors, figures: `${replies.length} writes, ${errors.length} errors` };
  }

  /** Throws if the cluster lacks an acknowledged write. */
  async check(target: RedisTarget = this.#target): Promise<string> {
    const count = this.#acknowledged.length;
    if (count === 0) throw new Error("no write was acknowledged");
    const script = `"local n = 0 for _, m in ipairs(ARGV) do n = n + redis.call('SISMEMBER', KEYS[1], m) end return n"`;
    for (let at = 0; at < count; at += 1000) {
      const numbers = this.#acknowledged.slice(at, at + 1000);
      const found = await eventually(async () => {
        const reply = await redis(target, `EVAL ${script} 1 ${this.#key} ${numbers.join(" ")}`);
        if (!reply.startsWith(":")) throw new Error(reply);
        return Number(reply.slice(1));
      });
      if (found !== numbers.length) throw new Error(`${numbers.length - found} acknowledged writes are lost`);
    }
    return `all ${count} acknowledged writes exist`;
  }

  async #write(): Promise<string> {
    const number = this.#next++;
    const reply = await redis(this.#target, `SADD ${this.#key} ${number}`);
    if (reply === ":1") this.#acknowledged.push(number);
    return reply;
  }
}

// The helpers that the suites of `npm run test:etcd` share: running programs, and checking claims that count as passed or failed.
import { type ChildProcess, execFile } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pause, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import type { Members } from "./clusters.ts";

const START_MS = 120_000;
const END_MS = 400_000;

export interface SuiteOptions {
  /** Starts the members under test. */
  start(): Promise<Members>;
  /** The index of the member that is killed halfway through the test suite, or undefined if no member is killed. */
  readonly victim: number | undefined;
}

interface ProgramOptions {
  readonly input?: string;
  readonly timeoutMs?: number;
  readonly cwd?: string;
}

export class Suite {
  passed = 0;
  failed = 0;
  readonly folder = temporaryDirectory("suite");
  readonly options: SuiteOptions;
  /** The environment variables for all programs that the suite runs. */
  readonly env: NodeJS.ProcessEnv = { ...process.env, no_proxy: "*", NO_PROXY: "*" };

  constructor(options: SuiteOptions) {
    this.options = options;
  }

  /** Runs a program, and resolves with its standard output and standard error as one line, even if it fails. */
  async line(command: readonly string[], options?: ProgramOptions): Promise<string> {
    return (await this.output(command, options)).replace(/\s+/g, " ").trim();
  }

  output(
    [program = "", ...args]: readonly string[],
    { cwd, input = "", timeoutMs = 60_000 }: ProgramOptions = {},
  ): Promise<string> {
    const options = { cwd: cwd ?? this.folder, env: this.env, timeout: timeoutMs, maxBuffer: 2 ** 28 };
    return new Promise((resolve) => {
      const child = execFile(program, args, options, (_, stdout, stderr) => resolve(stdout + stderr));
      child.stdin!.on("error", () => {}).end(input);
    });
  }

  /** Starts a program in the background. The returned `read` gives the output that the program has printed so far. */
  background(name: string, command: readonly string[]): { readonly child: ChildProcess; read(): string } {
    const path = join(this.folder, `${name}.log`);
    const log = openSync(path, "w");
    const child = startProcess(command, { cwd: this.folder, env: this.env, stdio: ["ignore", log, log] });
    closeSync(log);
    return { child, read: () => readFileSync(path, "utf8") };
  }

  /**
   * Starts a program, waits until it has printed `started`, and calls `work` while it runs. Then interrupts the program, and
   * resolves with its output.
   */
  async beside(command: readonly string[], work: () => Promise<void>): Promise<string> {
    const { child, read } = this.background("beside", command);
    await waitUntil(
      () => /^started$/m.test(read()),
      () => `the start of ${command[0]}: ${read()}`,
      START_MS,
    );
    await work();
    child.kill("SIGINT");
    await waitUntil(
      () => (child.exitCode ?? child.signalCode) !== null,
      () => `the end of ${command[0]}: ${read()}`,
      END_MS,
    );
    return read();
  }

  async fault(members: Members): Promise<void> {
    if (this.options.victim !== undefined) await members.kill(this.options.victim);
  }

  /**
   * Checks that the result of `read` matches `expected`, and retries for up to `seconds` if it does not. Records the check under
   * the description `claim` as passed or failed, and returns whether it passed.
   */
  async check(claim: string, expected: RegExp, read: () => Promise<unknown> | unknown, seconds = 0): Promise<boolean> {
    const end = performance.now() + 1000 * seconds;
    for (; ; await pause(500)) {
      const found = String(await read());
      const holds = expected.test(found);
      if (holds || performance.now() > end) return this.count(claim, holds, found);
    }
  }

  count(claim: string, holds: boolean, found = ""): boolean {
    console.log(holds ? `ok   ${claim}` : `FAIL ${claim}: ${found.slice(0, 2000)}`);
    if (holds) this.passed++;
    else this.failed++;
    return holds;
  }
}

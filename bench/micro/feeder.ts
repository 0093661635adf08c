// Applies commands to a state machine and measures the CPU time of this process. Wall-clock time would include other load of
// the machine.
import { type AppliedCommit, encodeCommand } from "@quorate/core";
import { createMachine, type Machine, type Module, POSTPONED, RESUME, type Reply, type Store } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";

export type Words = readonly string[];

type Result = AppliedCommit<Reply>;
type Steps = Generator<undefined, Result>;

const ENTRIES_PER_COMMAND = 2000;

function millisSince(start: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1000;
}

export class Feeder<S extends Store> {
  readonly store: S;
  readonly machine: Machine;
  /** The log time that the next commits get. */
  time = 1_000_000;
  #mustResume = false;

  constructor(store: S, modules: readonly Module[] = []) {
    this.store = store;
    this.machine = createMachine({ modules: [redisModule, ...modules], store });
  }

  /**
   * Applies the commands to the state machine as one commit, and returns the CPU time in milliseconds. Throws if a command fails,
   * unless it exceeded a limit or was postponed to a later commit.
   */
  commit(commands: readonly Words[]): number {
    return this.#apply(commands, (steps) => {
      const start = process.cpuUsage();
      for (;;) {
        const { done, value } = steps.next();
        if (done === true) return { result: value, ms: millisSince(start) };
      }
    });
  }

  /**
   * Applies the commands to the state machine as one commit. The state machine yields from time to time while it applies a
   * commit, so that a replica can do other work. Returns the longest CPU time without such a yield, in milliseconds.
   */
  longestStep(commands: readonly Words[]): number {
    return this.#apply(commands, (steps) => {
      for (let ms = 0; ;) {
        const start = process.cpuUsage();
        const { done, value } = steps.next();
        ms = Math.max(ms, millisSince(start));
        if (done === true) return { result: value, ms };
      }
    });
  }

  #apply(commands: readonly Words[], run: (steps: Steps) => { readonly result: Result; readonly ms: number }): number {
    const payload = (this.#mustResume ? [[RESUME], ...commands] : commands).map(encode);
    const group = { author: 0, timestamp: this.time, payload };
    const context = { index: this.machine.index + 1, time: this.time, chainDigest: "" };
    const { ms, result } = run(this.machine.applyInSteps(context, [group]));
    this.#mustResume = result.replies[0]!.includes(POSTPONED);
    for (const reply of result.replies[0]!) {
      if (reply.kind === "error" && reply !== POSTPONED && !/exceeds? the limit/.test(reply.text))
        throw new Error(`a command failed: ${reply.text}`);
    }
    return ms;
  }

  /** Applies `count` commands, with `commitCommands` commands in each commit. Returns the CPU time per command in microseconds. */
  feed(count: number, commitCommands: number, create: (n: number) => Words, from = 0): number {
    let totalMs = 0;
    for (let start = 0; start < count; start += commitCommands) {
      const length = Math.min(commitCommands, count - start);
      totalMs += this.commit(Array.from({ length }, (_, n) => create(from + start + n)));
    }
    return (totalMs * 1000) / count;
  }

  /**
   * Creates a Redis collection, such as a list or a hash, with `size` entries. `head` is the start of the command that adds
   * entries, and `entry` returns the arguments for the n-th entry.
   */
  fill(size: number, head: Words, entry: (n: number) => Words): void {
    for (let start = 0; start < size; start += ENTRIES_PER_COMMAND) {
      const length = Math.min(ENTRIES_PER_COMMAND, size - start);
      this.commit([[...head, ...Array.from({ length }, (_, n) => entry(start + n)).flat()]]);
    }
  }
}

function encode(words: Words): Uint8Array {
  return encodeCommand({
    words: words.map((word) => Buffer.from(word, "latin1")),
    notAfter: Number.MAX_SAFE_INTEGER,
    session: undefined,
    user: "",
    clientSignature: undefined,
  });
}

// Load through a Redis library, and a record of its answers. Afterwards every acknowledged write must be on every replica,
// and a failed write must be applied once at most. Libraries that send commands again may apply them twice; this is counted.
import { pause, yieldToStarts } from "@quorate/test-kit";

/** A connection to one replica through a Redis client library. This interface is the same for all libraries under test. */
export interface Session {
  write(key: string, value: string): Promise<void>;
  read(key: string): Promise<string | null>;
  increment?(key: string): Promise<number>;
  close(): unknown;
}

export interface Program {
  readonly name: string;
  /** Whether the library by default sends a command again if its reply was lost. */
  readonly resends: boolean;
  open(port: number): Promise<Session>;
}

/** The numbers of completed operations and of errors of a load generator in one period. `Load.cut` starts a new period. */
export interface Tally {
  done: number;
  /** The number of errors, keyed by error code. */
  readonly errors: Map<string, number>;
}

export const newTally = (): Tally => ({ done: 0, errors: new Map() });

export const errorsOf = ({ errors }: Tally): number => [...errors.values()].reduce((sum, count) => sum + count, 0);

const WORKERS = 3;
const READS_AT_ONCE = 64;
/** The pause after a failed operation. It keeps a library that fails immediately from using all CPU time. */
const AFTER_ERROR_MS = 20;

export class Load {
  readonly program: Program;
  tally: Tally = newTally();
  /** Reads that returned another value than was written. */
  readonly wrong: string[] = [];
  readonly #session: Session;
  readonly #prefix: string;
  readonly #written = new Map<string, string>();
  readonly #counter: string;
  #counted = 0;
  #failed = 0;
  #isEnding = false;
  #workers: Promise<unknown> = Promise.resolve();

  private constructor(program: Program, session: Session, name: string) {
    this.program = program;
    this.#session = session;
    this.#prefix = `${name}-${program.name.toLowerCase().replaceAll(/[^a-z0-9]/g, "")}`;
    this.#counter = `${this.#prefix}-count`;
  }

  static async open(program: Program, port: number, name = "load"): Promise<Load> {
    return new Load(program, await program.open(port), name);
  }

  /** The number of acknowledged writes, including increments. */
  get acknowledged(): number {
    return this.#written.size + this.#counted;
  }

  begin(): void {
    this.#isEnding = false;
    this.#workers = Promise.all(Array.from({ length: WORKERS }, (_, index) => this.#work(index)));
  }

  /** Resets the counts of completed operations and of errors, and returns their values up to now. */
  cut(): Tally {
    const { tally } = this;
    this.tally = newTally();
    return tally;
  }

  /** Stops the load, waits for the operations in progress, and closes the connection. */
  async end(): Promise<void> {
    this.#isEnding = true;
    await this.#workers;
    await this.#session.close();
  }

  /**
   * Reads all acknowledged writes back through the replica at `port`. Returns the lost keys, and the number of increments that
   * were applied twice.
   */
  async check(port: number): Promise<{ readonly lost: readonly string[]; readonly twice: number }> {
    const session = await this.program.open(port);
    const lost: string[] = [];
    const entries = [...this.#written];
    for (let at = 0; at < entries.length; at += READS_AT_ONCE) {
      const part = entries.slice(at, at + READS_AT_ONCE);
      const found = await Promise.all(part.map(([key]) => session.read(key)));
      for (const [place, [key, value]] of part.entries()) if (found[place] !== value) lost.push(key);
    }
    const sum = session.increment === undefined ? this.#counted : (await session.increment(this.#counter)) - 1;
    await session.close();
    if (sum < this.#counted) lost.push(`${this.#counted - sum} of ${this.#counter}`);
    return { lost, twice: Math.max(0, sum - this.#counted - this.#failed) };
  }

  async #work(index: number): Promise<void> {
    for (let turn = 0; !this.#isEnding; turn++) {
      const key = `${this.#prefix}-${index}-${turn}`;
      const value = `value of ${key}`;
      const isWritten = await this.#try(async () => {
        await this.#session.write(key, value);
        this.#written.set(key, value);
      });
      if (isWritten)
        await this.#try(async () => {
          const found = await this.#session.read(key);
          if (found !== value) this.wrong.push(`${key} is ${found}`);
        });
      await this.#increment();
      await yieldToStarts();
    }
  }

  async #increment(): Promise<void> {
    const { increment } = this.#session;
    if (increment === undefined) return;
    const isCounted = await this.#try(async () => {
      await increment.call(this.#session, this.#counter);
      this.#counted++;
    });
    if (!isCounted) this.#failed++;
  }

  async #try(act: () => Promise<void>): Promise<boolean> {
    try {
      await act();
      this.tally.done++;
      return true;
    } catch (error) {
      const kind = kindOf(error);
      this.tally.errors.set(kind, (this.tally.errors.get(kind) ?? 0) + 1);
      await pause(AFTER_ERROR_MS);
      return false;
    }
  }
}

/** Returns a label for an error: the code of a Redis error reply, or otherwise the error's class and message. */
function kindOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const [word = ""] = error.message.split(" ");
  return /^[A-Z]{3,}$/.test(word) ? word : `${error.constructor.name}: ${error.message}`.slice(0, 80);
}

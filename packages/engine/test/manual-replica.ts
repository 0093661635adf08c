// A replica on ports that are driven by hand.
import { createMachine, MemoryStore } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { adaptMachine, type CommandTicket } from "@quorate/sim";
import { BLOCK_KIND } from "../src/frame-kinds.ts";
import { spanOf } from "../src/log-outline.ts";
import { DEFAULT_RULES, DEFAULT_TUNING } from "../src/options.ts";
import type { LogRecord } from "../src/ports.ts";
import { createRuntime } from "../src/runtime.ts";
import type { Runtime } from "../src/runtime-interface.ts";
import { committeeOf } from "./committee.ts";

/**
 * A replica that the test drives by hand: the test decides when the replica's pending work runs, when its disk syncs finish, and
 * when frames arrive.
 */
export class ManualReplica {
  /** The commands that the replica has applied, in order. */
  readonly applied: string[] = [];
  readonly machine = adaptMachine(createMachine({ modules: [redisModule], store: new MemoryStore() }), {
    committed: ({ blocks }) => {
      for (const { payload } of blocks) this.applied.push(...payload.map((bytes) => new TextDecoder().decode(bytes)));
    },
  });
  readonly records: LogRecord[] = [];
  readonly sent: { readonly to: number; readonly frame: Uint8Array }[] = [];
  readonly runtime: Runtime<CommandTicket>;
  #iterations: (() => void)[] = [];
  #synced: (() => void) | undefined;
  #wake: { readonly time: number; readonly run: () => void } = { time: Number.POSITIVE_INFINITY, run: () => undefined };
  #now = 1;

  constructor(self: number, members: number, { lostDisk = false, records = [] as readonly LogRecord[] } = {}) {
    this.records.push(...records);
    const committee = committeeOf(members, (members - 1) >> 1);
    this.runtime = createRuntime<CommandTicket>(
      { committee, self, rules: DEFAULT_RULES, tuning: DEFAULT_TUNING },
      {
        loop: {
          now: () => this.#now,
          wall: () => 1000 + this.#now,
          defer: (run) => this.#iterations.push(run),
          wakeAt: (time, run) => {
            this.#wake = { time, run };
          },
        },
        blockLog: {
          append: (round, bytes) => this.records.push({ position: this.records.length + 1, round, bytes }),
          sync: (done) => {
            this.#synced = done;
          },
          find: () => undefined,
          read: (from, _bytesMax, done) => done(this.records.filter(({ position }) => position >= from)),
          forget: () => undefined,
        },
        links: { send: (to, _channel, frame) => this.sent.push({ to, frame }), flush: () => undefined },
        machine: this.machine,
      },
    );
    this.runtime.start({ span: spanOf(this.records), lostDisk });
  }

  /** Advances the clock by one millisecond, and runs the work that is due. */
  iterate(): void {
    this.#now += 1;
    const { run, time } = this.#wake;
    if (time <= this.#now) {
      this.#wake = { time: Number.POSITIVE_INFINITY, run };
      run();
    }
    for (const run of this.#iterations.splice(0)) run();
  }

  finishSync(): void {
    const done = this.#synced;
    this.#synced = undefined;
    done?.();
  }

  submit(text: string): string[] {
    const outcomes: string[] = [];
    this.runtime.submit(new TextEncoder().encode(text), {
      reply: () => outcomes.push("applied"),
      fail: (outcome) => outcomes.push(outcome),
    });
    return outcomes;
  }

  get blocksSent(): number {
    return this.sent.filter(({ frame }) => frame[0] === BLOCK_KIND).length;
  }
}

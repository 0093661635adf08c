// The time from the submission of a command to its reply, in message delays. Simulated: every message takes exactly one delay.
// docs/reference/measurements.md contains the table.
import { encodeCommand, encodeUtf8, type FaultBounds } from "@quorate/core";
import { DETOUR, encodeMessage } from "@quorate/engine/internals";
import { type Adversaries, committeeOf, equalStakes, World } from "@quorate/sim";

/** The random seed of all simulated benchmarks. */
export const SEED = 1;

export interface LatencyOptions {
  readonly members: number;
  readonly fault: FaultBounds;
  /** Duration of a sync, in message delays. */
  readonly sync?: number;
  /**
   * The condition of the last honest member during the measurement. If this option is set, that member gets no commands from
   * clients, even if it is up.
   */
  readonly last?: "up" | "down" | "slow disk";
  readonly adversaries?: Adversaries;
  /** Returns whether the first Byzantine member withholds this frame from the member `to`. */
  readonly withholds?: (frame: Uint8Array, to: number) => boolean;
  /**
   * Pairs of an author and a receiver. The first Byzantine member forwards each block of the author that has a certificate to the
   * receiver, although the receiver has not asked for it.
   */
  readonly passesOn?: readonly { readonly author: number; readonly to: number }[];
  readonly seed?: number;
  /** The number of commands in a measurement under load. Default: 2,000. */
  readonly loadedCommands?: number;
}

interface LatencyRow {
  readonly cluster: string;
  readonly members: "all up" | "one down";
  /** The lowest latency of a command in an idle cluster, in message delays. */
  readonly "idle: least": number;
  readonly mean: number;
  readonly most: number;
  /**
   * The mean latency of a command in a busy cluster, in message delays. Several commands are submitted within each message delay,
   * to all members in turn.
   */
  readonly "under load: mean": number;
  readonly read: number;
}

const DELAY_MS = 10;
/** The duration of a disk sync, in message delays, at the member that is simulated with a slow disk. */
const SLOW_SYNC = 100;
const SETTLE_MS = 1_000;
const IDLE_COMMANDS = 40;
const LOADED_COMMANDS = 2_000;

const CLUSTERS: readonly (readonly [string, LatencyOptions])[] = [
  ["n=3 c=1", { members: 3, fault: { crash: 1, byzantine: 0 } }],
  ["n=4 c=1", { members: 4, fault: { crash: 1, byzantine: 0 } }],
  ["n=5 c=2", { members: 5, fault: { crash: 2, byzantine: 0 } }],
  ["n=7 c=3", { members: 7, fault: { crash: 3, byzantine: 0 } }],
  ["n=4 f=1", { members: 4, fault: { crash: 0, byzantine: 1 } }],
  ["n=6 f=1 c=1", { members: 6, fault: { crash: 1, byzantine: 1 } }],
  ["n=7 f=2", { members: 7, fault: { crash: 0, byzantine: 2 } }],
];

export function benchLatency(): readonly LatencyRow[] {
  return CLUSTERS.flatMap(([cluster, options]) =>
    [options, { ...options, last: "down" as const }].map((cases) => {
      const idle = idleLatencies(cases);
      return {
        cluster,
        members: "last" in cases ? "one down" : "all up",
        "idle: least": Math.min(...idle),
        mean: mean(idle),
        most: Math.max(...idle),
        "under load: mean": mean(loadedLatencies(cases)),
        read: mean(readLatencies(cases)),
      };
    }),
  );
}

/**
 * Returns the latencies of commands in an idle cluster, in message delays. The commands go through all members in turn, with
 * pauses between them.
 */
export function idleLatencies(options: LatencyOptions): readonly number[] {
  return new Measurement(options).run({ count: IDLE_COMMANDS, pauseMs: 20 * DELAY_MS });
}

/** Returns the latencies of commands under continuous load, in message delays. */
export function loadedLatencies(options: LatencyOptions): readonly number[] {
  return new Measurement(options).run({ count: options.loadedCommands ?? LOADED_COMMANDS, pauseMs: 0.17 * DELAY_MS });
}

function readLatencies(options: LatencyOptions): readonly number[] {
  return new Measurement(options).run({ count: IDLE_COMMANDS, pauseMs: 20 * DELAY_MS, isRead: true });
}

export const mean = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

class Measurement {
  readonly #world: World;
  /** The indexes of the members to which the measurement submits commands. */
  readonly #live: readonly number[];
  readonly #latencies: number[] = [];

  constructor({ adversaries, fault, last, members, passesOn = [], seed = SEED, sync = 0, withholds }: LatencyOptions) {
    this.#world = new World({
      seed,
      committee: committeeOf({ stakes: equalStakes(members), fault }),
      delays: { kind: "constant", ms: DELAY_MS },
      disk: { syncMs: sync * DELAY_MS, syncTailMs: 0, flushEveryMs: 50 },
      ...(adversaries === undefined ? {} : { adversaries }),
    });
    const { events, honest, network, replicas } = this.#world;
    if (withholds !== undefined)
      network.tamper = (frame, from, to) =>
        from === adversaries?.members[0] && withholds(frame, to) ? undefined : frame;
    events.runUntil(SETTLE_MS);
    for (const { author, to } of passesOn)
      replicas[adversaries!.members[0]!]!.receive(to, encodeMessage({ kind: DETOUR, author, after: 0, upTo: 2 ** 30 }));
    this.#live = honest.slice(0, last === undefined ? undefined : -1).map(({ self }) => self);
    const weak = honest.at(-1)!;
    if (last === "slow disk") weak.disk.model = { syncMs: SLOW_SYNC * DELAY_MS, syncTailMs: 0, flushEveryMs: 50 };
    if (last === "down") weak.crash();
    // Commands take longer while the crashed member still owns slots, so run some commands before the measurement.
    if (last === "down") this.run({ count: 100, pauseMs: 2 * DELAY_MS });
    this.#latencies.length = 0;
  }

  run({ count, isRead = false, pauseMs }: { count: number; isRead?: boolean; pauseMs: number }): readonly number[] {
    const { events, replicas } = this.#world;
    const words = [encodeUtf8("GET"), encodeUtf8("key")];
    const command = encodeCommand({
      words: [encodeUtf8("INCR"), encodeUtf8("counter")],
      notAfter: Number.MAX_SAFE_INTEGER,
      session: undefined,
      user: "",
      clientSignature: undefined,
    });
    for (let nth = 0; nth < count; nth++) {
      const replica = replicas[this.#live[nth % this.#live.length]!]!;
      const sentAt = events.now;
      const done = ({ kind }: { readonly kind: string }): void => {
        if (kind !== "reply") throw new Error(`member ${replica.self} gave no reply: ${kind}`);
        this.#latencies.push((events.now - sentAt) / DELAY_MS);
      };
      if (isRead) replica.read(words, done);
      else replica.submit(command, done);
      events.runUntil(events.now + pauseMs);
    }
    events.runUntil(events.now + SETTLE_MS);
    // A mean must not leave out the slowest commands.
    if (this.#latencies.length < count)
      throw new Error(`only ${this.#latencies.length} of ${count} commands got a reply`);
    return this.#latencies;
  }
}

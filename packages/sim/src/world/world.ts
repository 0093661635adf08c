// The simulated world: virtual time, a network, and one replica for each member. Everything follows from the options and the seed.
import type { AuthorIndex, Committee, Millis } from "@quorate/core";
import { DEFAULT_RULES, DEFAULT_TUNING, type Rules, type Tuning } from "@quorate/engine";
import { createMachine, type Machine, MemoryStore } from "@quorate/machine";
import { redisModule } from "@quorate/redis/module";
import { type Behaviour, Coalition } from "../adversary/adversary.ts";
import { ByzantineMember, falsify } from "../adversary/byzantine-member.ts";
import { createRng, type Rng } from "../rng.ts";
import { Clock } from "./clock.ts";
import { type DelayModel, LAN } from "./delays.ts";
import { Disk, type DiskModel, FAST_DISK } from "./disk.ts";
import { Events } from "./events.ts";
import { Network } from "./network.ts";
import { Replica, type ReplicaObserver, type Wire } from "./replica.ts";
import { createToyCrypto } from "./toy-crypto.ts";
import { describeFrame, EVENT, Trace } from "./trace.ts";

/** Byzantine members, and what they do. */
export interface Adversaries {
  readonly members: readonly AuthorIndex[];
  readonly behaviours: readonly Behaviour[];
}

export interface WorldOptions {
  readonly seed: number | string;
  readonly committee: Committee;
  readonly rules?: Partial<Rules>;
  readonly tuning?: Partial<Tuning>;
  readonly delays?: DelayModel;
  /** Shortest and longest time until members notice a link that broke silently. */
  readonly noticeMs?: readonly [Millis, Millis];
  readonly disk?: DiskModel;
  readonly adversaries?: Adversaries;
  readonly createMachine?: () => Machine;
  /** Gets what the honest replicas do. */
  readonly observer?: Partial<ReplicaObserver>;
  /** Receives the lines of the trace. */
  readonly sink?: (line: string) => void;
}

export class World {
  readonly events: Events = new Events();
  readonly rng: Rng;
  readonly trace: Trace;
  readonly committee: Committee;
  readonly network: Network;
  readonly replicas: readonly Replica[];
  readonly honest: readonly Replica[];
  readonly coalition: Coalition;

  constructor(options: WorldOptions) {
    const { adversaries, committee, delays = LAN, noticeMs = [1, 3] } = options;
    this.rng = createRng(options.seed);
    this.trace = new Trace(() => this.events.now, options.sink);
    this.committee = committee;
    this.coalition = new Coalition(
      this.rng.fork("adversaries"),
      adversaries?.members ?? [],
      adversaries?.behaviours ?? [],
    );
    const isByzantine = (member: AuthorIndex): boolean => this.coalition.members.includes(member);
    const endpoints = committee.members.map((_, self) =>
      isByzantine(self) ? this.#createByzantineMember(self, options) : this.#createHonest(self, options),
    );
    this.replicas = endpoints.map((endpoint) => (endpoint instanceof Replica ? endpoint : endpoint.replica));
    this.honest = this.replicas.filter(({ self }) => !isByzantine(self));
    this.network = new Network(this.events, this.rng.fork("network"), endpoints, { delays, noticeMs });
    for (const replica of this.replicas) replica.start();
  }

  get now(): Millis {
    return this.events.now;
  }

  #createHonest(self: AuthorIndex, options: WorldOptions): Replica {
    const { observer = {} } = options;
    return this.#createReplica(self, options, observer, {
      connect: () => this.network.connect(self),
      disconnect: (how) => this.network.disconnect(self, how),
      send: (to, channel, frame) => {
        this.trace.add(EVENT.frame, self, to, frame.length);
        this.trace.line(self, () => `sends ${describeFrame(frame, this.committee.members.length)} to ${to}`);
        this.network.send(self, to, channel, frame);
      },
    });
  }

  #createByzantineMember(self: AuthorIndex, options: WorldOptions): ByzantineMember {
    const { createMachine = newMachine } = options;
    const { coalition, committee, events } = this;
    const lies = coalition.behaviours.has("misreport");
    const own = { ...options, createMachine: lies ? () => falsify(createMachine()) : createMachine };
    return new ByzantineMember({
      coalition,
      committee,
      crypto: this.#cryptoOf(self),
      self,
      events,
      rng: this.rng.fork(`commands of ${self}`),
      network: () => this.network,
      createReplica: (wire, failed) => this.#createReplica(self, own, { failed }, wire),
    });
  }

  #createReplica(
    self: AuthorIndex,
    { createMachine = newMachine, disk = FAST_DISK, rules, tuning }: WorldOptions,
    observer: Partial<ReplicaObserver>,
    wire: Wire,
  ): Replica {
    const { committee, events, trace } = this;
    return new Replica({
      self,
      committee,
      rules: { ...DEFAULT_RULES, ...rules },
      tuning: { ...DEFAULT_TUNING, ...tuning },
      crypto: this.#cryptoOf(self),
      clock: new Clock(() => events.now),
      disk: new Disk(events, this.rng.fork(`disk of ${self}`), disk),
      events,
      rng: this.rng.fork(`replica ${self}`),
      trace,
      wire,
      createMachine,
      observer,
    });
  }

  #cryptoOf(self: AuthorIndex): ReturnType<typeof createToyCrypto> {
    return createToyCrypto({ self, seed: 1 });
  }
}

function newMachine(): Machine {
  return createMachine({ modules: [redisModule], store: new MemoryStore() });
}

// A run of the playground: settings, and what the user did when. The same run always ends in the same state.
import { createCommittee, WINDOW_MEMBERS_MAX } from "@quorate/core";
import { BLOCK_KIND, Block, type GraphRound } from "@quorate/engine";
import { printReply } from "@quorate/machine";
import { Operator } from "@quorate/sim/world";
import { startClients } from "./clients.ts";
import { type ClusterOptions, DISK, memberName, SimulatedCluster } from "./cluster.ts";
import { MessageTrace, type SceneMember, type SceneMessage, type Simulation, type WriteResult } from "./scene.ts";

export interface RunSettings extends ClusterOptions {
  /** The number of clients that write continuously. */
  readonly clients: number;
}

export const ACTIONS = ["crash", "start", "erase", "cut", "slow", "write", "add", "remove"] as const;

export interface Action {
  readonly kind: (typeof ACTIONS)[number];
  readonly member: number;
  /** The virtual time of the action, in whole milliseconds. */
  readonly at: number;
  /** The command line to run, if the kind of the action is `write`. */
  readonly text?: string;
}

export interface ManualWrite {
  readonly action: Action;
  readonly reply: string | undefined;
}

export interface RunMember extends SceneMember {
  /** The member's number, which identifies it in actions. */
  readonly number: number;
  readonly isLearner: boolean;
}

const CLIENT_PAUSE_MS = 60;
const SLOW_SYNC_MS = 150;
/** The key of the counter that all simulated clients increase. */
const COUNTER = "hits";

export class Run implements Simulation {
  readonly settings: RunSettings;
  readonly cluster: SimulatedCluster;
  /** The actions in the order of their time. The first `#done` of them have happened. */
  #actions: readonly Action[];
  #done = 0;
  readonly results: readonly WriteResult[];
  readonly writes: ManualWrite[] = [];
  readonly #groups: number[];
  readonly #operator: Operator;
  readonly #trace = new MessageTrace();

  constructor(settings: RunSettings, actions: readonly Action[]) {
    this.settings = settings;
    this.#actions = actions;
    this.cluster = new SimulatedCluster(settings);
    const { events, network, replicas, rng } = this.cluster.world;
    this.#groups = replicas.map(() => 0);
    this.#operator = new Operator(this.cluster.world, () => true);
    network.sent = (from, to, frame, arrivesAt) => {
      if (frame[0] !== BLOCK_KIND) return;
      const hasCommands = new Block(frame, replicas[from]!.runtime!.epoch.members.length).commands > 0;
      this.#trace.add({ from, to, sentAt: events.now, arrivesAt, hasCommands });
    };
    this.results = startClients(settings.clients, {
      events,
      rng: rng.fork("clients"),
      members: replicas.length,
      pauseMs: CLIENT_PAUSE_MS,
      write: (place, done) => {
        const { members } = this.#operator.roster;
        this.cluster.write(members[place % members.length]!.number, ["INCR", COUNTER], (reply) =>
          done(reply !== undefined),
        );
      },
    });
  }

  get now(): number {
    return this.cluster.world.now;
  }

  get messages(): readonly SceneMessage[] {
    const numbers = this.#numbers;
    return this.#trace
      .at(this.now)
      .map((message) => ({ ...message, from: numbers.indexOf(message.from), to: numbers.indexOf(message.to) }))
      .filter(({ from, to }) => from >= 0 && to >= 0);
  }

  /** The replicas to show: first the members, then the learners. */
  get members(): readonly RunMember[] {
    const { learners } = this.#operator.roster;
    return this.#numbers.map((number) => {
      const { runtime } = this.cluster.world.replicas[number]!;
      const isReady = runtime?.availability === "ready" && this.#reachesQuorum(number);
      return {
        number,
        name: memberName(number),
        isLearner: learners.some((learner) => learner.number === number),
        state: runtime === undefined ? "down" : isReady ? "ready" : "waiting",
        group: this.#groups[number]!,
        note: runtime === undefined ? "" : this.valueAt(number),
      };
    });
  }

  get #numbers(): readonly number[] {
    const { learners, members } = this.#operator.roster;
    return [...members, ...learners].map(({ number }) => number);
  }

  /**
   * Whether the member can reach a quorum, judged from the true state of the simulated network. The member's own view is not
   * used, because it notices only after a delay that it is cut off.
   */
  #reachesQuorum(member: number): boolean {
    const { roster } = this.#operator;
    const reached = roster.members.filter(
      ({ number }) => this.cluster.world.replicas[number]!.isUp && this.#groups[number] === this.#groups[member],
    );
    return reached.reduce((sum, { stake }) => sum + stake, 0) >= createCommittee(roster).thresholds.quorum;
  }

  /**
   * The member number that a new member would get if the action `add` ran now. Undefined if another change of the members is in
   * progress, if the window allows no further member, or if the simulation has no unused replica left.
   */
  get nextNumber(): number | undefined {
    const { members, nextNumber, window } = this.#operator.roster;
    if (window > 1 && members.length >= WINDOW_MEMBERS_MAX) return undefined;
    return this.#operator.isBusy || nextNumber >= this.cluster.world.replicas.length ? undefined : nextNumber;
  }

  canRemove(member: number): boolean {
    const { members } = this.#operator.roster;
    return !this.#operator.isBusy && members.length > 1 && members.some(({ number }) => number === member);
  }

  isSlow(member: number): boolean {
    return this.cluster.world.replicas[member]!.disk.model.syncMs > DISK.syncMs;
  }

  /** Returns the value of the clients' counter in the member's local state. */
  valueAt(member: number): string {
    const reply = this.cluster.peek(member, ["GET", COUNTER]);
    return reply?.kind === "bulk" ? reply.value : "0";
  }

  graph(rounds: number): readonly GraphRound[] {
    return this.cluster.graph(rounds);
  }

  /** The actions that have happened so far. */
  get actions(): readonly Action[] {
    return this.#actions.slice(0, this.#done);
  }

  /**
   * Replaces the planned actions that have not happened yet. `actions` is the whole new plan, from the start of the simulation.
   * If n actions have already happened, its first n entries are ignored.
   */
  schedule(actions: readonly Action[]): void {
    this.#actions = [...this.actions, ...actions.slice(this.#done)];
  }

  runUntil(time: number): void {
    for (
      let next = this.#actions[this.#done];
      next !== undefined && next.at <= time;
      next = this.#actions[this.#done]
    ) {
      this.cluster.world.events.runUntil(Math.max(this.now, next.at));
      this.#done += 1;
      this.#perform(next);
    }
    this.cluster.world.events.runUntil(time);
  }

  #perform(action: Action): void {
    const { kind, member, text = "" } = action;
    const replica = this.cluster.world.replicas[member]!;
    if (kind === "add" ? member === this.nextNumber : kind === "remove" && this.canRemove(member))
      this.#operator.request({ verb: "change", change: kind === "add" ? "add" : "remove", member });
    else if (!this.#numbers.includes(member)) return;
    else if (kind === "crash" && replica.isUp) replica.crash();
    else if ((kind === "start" || kind === "erase") && !replica.isUp) {
      if (kind === "erase") replica.disk.replace();
      replica.start();
    } else if (kind === "slow") replica.disk.model = this.isSlow(member) ? DISK : { ...DISK, syncMs: SLOW_SYNC_MS };
    else if (kind === "cut") this.#regroup(member);
    else if (kind === "write") this.#write(action, text);
  }

  /**
   * Moves the member to the other side of the simulated network partition. Afterwards its links to the members on its new side
   * work, and its links to all other members are blocked.
   */
  #regroup(member: number): void {
    this.#groups[member] = 1 - this.#groups[member]!;
    for (const other of this.#groups.keys())
      if (other !== member)
        this.cluster.world.network.block(member, other, this.#groups[other] !== this.#groups[member]);
  }

  #write(action: Action, text: string): void {
    const at = this.writes.push({ action, reply: undefined }) - 1;
    this.cluster.write(action.member, text.trim().split(/\s+/), (reply) => {
      this.writes[at] = { action, reply: reply === undefined ? "" : printReply(reply) };
    });
  }
}

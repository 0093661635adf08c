// A small Raft, to compare: elections, replication and commits as in Figure 2 of "In Search of an Understandable Consensus
// Algorithm". It has no snapshots, and reads are not simulated. It runs on the same links and disks as the other simulations.
import { createRng, type Endpoint, Events, Network, type Rng } from "@quorate/sim/world";
import { startClients } from "./clients.ts";
import { MessageTrace, type SceneMember, type SceneMessage, type Simulation, type WriteResult } from "./scene.ts";

interface Entry {
  readonly term: number;
  readonly command: string;
}

type Message =
  | { readonly kind: "vote?"; readonly term: number; readonly lastTerm: number; readonly length: number }
  | { readonly kind: "vote"; readonly term: number; readonly isGranted: boolean }
  | {
      readonly kind: "append";
      readonly term: number;
      /**
       * The number of log entries that precede the entries in this message (Raft's `prevLogIndex`). `beforeTerm` is the Raft term
       * of the last of these earlier entries.
       */
      readonly before: number;
      readonly beforeTerm: number;
      readonly entries: readonly Entry[];
      readonly committed: number;
    }
  | { readonly kind: "appended"; readonly term: number; readonly isAccepted: boolean; readonly length: number }
  /** The message with which a member forwards a client's command to the Raft leader. The leader answers with a `done` message. */
  | { readonly kind: "forward"; readonly command: string }
  | { readonly kind: "done"; readonly command: string };

export interface RaftOptions {
  readonly seed: number;
  readonly members: number;
  readonly delayMs: number;
  readonly clients: number;
}

const SYNC_MS = 2;
const CLIENT_PAUSE_MS = 60;

export class RaftMember implements Endpoint {
  readonly #raft: Raft;
  readonly self: number;
  // On disk.
  term = 0;
  #votedFor: number | undefined;
  log: Entry[] = [];
  // In memory.
  isUp = true;
  role: "follower" | "candidate" | "leader" = "follower";
  committed = 0;
  #leader: number | undefined;
  #votes = new Set<number>();
  /** For each member, the length of the prefix of its log that is known to equal the leader's log. */
  #matched: number[] = [];
  #next: number[] = [];
  #waiting = new Map<string, () => void>();
  /** The number of the current timer. It increases with each new timer, so that older timers have no effect. */
  #timer = 0;
  #generation = 0;

  constructor(raft: Raft, self: number) {
    this.#raft = raft;
    this.self = self;
    this.#awaitLeader();
  }

  linkUp(): void {}
  linkDown(): void {}

  crash(): void {
    this.isUp = false;
    this.#generation += 1;
    this.#timer += 1;
    this.#raft.network.disconnect(this.self, { silently: false });
  }

  start(): void {
    this.isUp = true;
    this.role = "follower";
    this.committed = 0;
    this.#leader = undefined;
    this.#waiting = new Map();
    this.#raft.network.connect(this.self);
    this.#awaitLeader();
  }

  /** Accepts a client's command. `done` is called when it is committed. */
  write(command: string, done: () => void): void {
    this.#waiting.set(command, done);
    if (this.role === "leader") this.#append(command);
    else if (this.#leader !== undefined) this.#send(this.#leader, { kind: "forward", command });
  }

  receive(from: number, frame: Uint8Array): void {
    const message = JSON.parse(new TextDecoder().decode(frame)) as Message;
    if ("term" in message && message.term > this.term) {
      this.term = message.term;
      this.#votedFor = undefined;
      this.role = "follower";
      this.#leader = undefined;
    }
    if (message.kind === "vote?") this.#answerVote(from, message);
    else if (message.kind === "vote") this.#countVote(from, message);
    else if (message.kind === "append") this.#accept(from, message);
    else if (message.kind === "appended") this.#countCopy(from, message);
    else if (message.kind === "forward") {
      if (this.role !== "leader") return;
      this.#waiting.set(message.command, () => this.#send(from, { kind: "done", command: message.command }));
      this.#append(message.command);
    } else this.#finish(message.command);
  }

  /** Restarts the election timer. The member becomes a candidate unless it hears from a leader in time. */
  #awaitLeader(): void {
    const { electionMs, events, rng } = this.#raft;
    const timer = ++this.#timer;
    events.after(electionMs * (1 + rng.next()), () => {
      if (timer === this.#timer && this.isUp) this.#stand();
    });
  }

  #stand(): void {
    this.role = "candidate";
    this.term += 1;
    this.#votedFor = this.self;
    this.#leader = undefined;
    this.#votes = new Set([this.self]);
    const { length } = this.log;
    const request: Message = { kind: "vote?", term: this.term, lastTerm: this.log.at(-1)?.term ?? 0, length };
    this.#afterSync(() => this.#sendAll(() => request));
    this.#awaitLeader();
  }

  #answerVote(from: number, { lastTerm, length, term }: Extract<Message, { kind: "vote?" }>): void {
    const ownTerm = this.log.at(-1)?.term ?? 0;
    const isCurrent = lastTerm > ownTerm || (lastTerm === ownTerm && length >= this.log.length);
    const isGranted = term === this.term && isCurrent && (this.#votedFor ?? from) === from;
    if (isGranted) {
      this.#votedFor = from;
      this.#awaitLeader();
    }
    this.#afterSync(() => this.#send(from, { kind: "vote", term, isGranted }));
  }

  #countVote(from: number, { isGranted, term }: Extract<Message, { kind: "vote" }>): void {
    if (this.role !== "candidate" || term !== this.term || !isGranted) return;
    this.#votes.add(from);
    if (this.#votes.size < this.#raft.quorum) return;
    this.role = "leader";
    this.#leader = this.self;
    this.#matched = this.#raft.replicas.map(() => 0);
    this.#next = this.#raft.replicas.map(() => this.log.length);
    // An entry of its own term commits those of earlier terms.
    this.#append("");
    this.#beat();
  }

  #beat(): void {
    const timer = ++this.#timer;
    this.#replicate();
    this.#raft.events.after(this.#raft.electionMs / 5, () => {
      if (timer === this.#timer && this.isUp && this.role === "leader") this.#beat();
    });
  }

  #append(command: string): void {
    this.log.push({ term: this.term, command });
    const { length } = this.log;
    const { term } = this;
    this.#replicate();
    this.#afterSync(() => {
      if (this.term === term && this.role === "leader")
        this.#countCopy(this.self, { kind: "appended", term, isAccepted: true, length });
    });
  }

  #replicate(): void {
    this.#sendAll((member) => {
      const before = this.#next[member]!;
      this.#next[member] = this.log.length;
      return {
        kind: "append",
        term: this.term,
        before,
        beforeTerm: this.log[before - 1]?.term ?? 0,
        entries: this.log.slice(before),
        committed: this.committed,
      };
    });
  }

  #accept(from: number, { before, beforeTerm, committed, entries, term }: Extract<Message, { kind: "append" }>): void {
    if (term < this.term) {
      this.#send(from, { kind: "appended", term: this.term, isAccepted: false, length: 0 });
      return;
    }
    this.role = "follower";
    this.#leader = from;
    this.#awaitLeader();
    if (before > this.log.length || (before > 0 && this.log[before - 1]!.term !== beforeTerm)) {
      this.#send(from, { kind: "appended", term, isAccepted: false, length: Math.min(before - 1, this.log.length) });
      return;
    }
    for (const [at, entry] of entries.entries()) {
      if (this.log[before + at]?.term === entry.term) continue;
      this.log.length = before + at;
      this.log.push(entry);
    }
    const length = before + entries.length;
    this.#commit(Math.min(committed, length));
    this.#afterSync(() => this.#send(from, { kind: "appended", term, isAccepted: true, length }));
  }

  #countCopy(from: number, { isAccepted, length, term }: Extract<Message, { kind: "appended" }>): void {
    if (this.role !== "leader" || term !== this.term) return;
    if (!isAccepted) {
      this.#next[from] = Math.max(0, length);
      return;
    }
    this.#matched[from] = Math.max(this.#matched[from]!, length);
    const held = this.#matched.toSorted((a, b) => b - a)[this.#raft.quorum - 1]!;
    if (held > this.committed && this.log[held - 1]!.term === this.term) this.#commit(held);
  }

  #commit(upTo: number): void {
    while (this.committed < upTo) {
      this.committed += 1;
      const { command } = this.log[this.committed - 1]!;
      this.#raft.check(this.committed, this.log[this.committed - 1]!);
      if (this.role === "leader") this.#finish(command);
    }
  }

  #finish(command: string): void {
    this.#waiting.get(command)?.();
    this.#waiting.delete(command);
  }

  #sendAll(messageFor: (member: number) => Message): void {
    for (const { self } of this.#raft.replicas) if (self !== this.self) this.#send(self, messageFor(self));
  }

  #send(to: number, message: Message): void {
    this.#raft.network.send(this.self, to, "blocks", new TextEncoder().encode(JSON.stringify(message)));
  }

  /**
   * Calls `run` after a simulated disk sync, unless the member has crashed meanwhile. Raft requires that a member has written its
   * term, vote and log entries to disk before it confirms them in a message.
   */
  #afterSync(run: () => void): void {
    const generation = this.#generation;
    this.#raft.events.after(SYNC_MS, () => {
      if (generation === this.#generation && this.isUp) run();
    });
  }
}

export class Raft implements Simulation {
  readonly events = new Events();
  readonly rng: Rng;
  readonly network: Network;
  readonly replicas: readonly RaftMember[];
  readonly quorum: number;
  /** The minimum election timeout. Raft's authors advise a timeout far above a round trip. */
  readonly electionMs: number;
  readonly results: readonly WriteResult[];
  /** The entries that any member has committed, in log order. */
  readonly #committed: Entry[] = [];
  readonly #trace = new MessageTrace();
  #commands = 0;

  constructor({ clients, delayMs, members, seed }: RaftOptions) {
    this.rng = createRng(seed);
    this.quorum = Math.floor(members / 2) + 1;
    this.electionMs = 10 * delayMs;
    this.replicas = Array.from({ length: members }, (_, self) => new RaftMember(this, self));
    const delays = { kind: "even", from: delayMs, to: 1.2 * delayMs } as const;
    this.network = new Network(this.events, this.rng.fork("network"), this.replicas, { delays, noticeMs: [1, 3] });
    this.network.sent = (from, to, frame, arrivesAt) =>
      this.#trace.add({ from, to, sentAt: this.events.now, arrivesAt, hasCommands: frame.length > 110 });
    for (const { self } of this.replicas) this.network.connect(self);
    this.results = startClients(clients, {
      events: this.events,
      rng: this.rng.fork("clients"),
      members,
      pauseMs: CLIENT_PAUSE_MS,
      write: (member, done) => {
        if (this.replicas[member]!.isUp) this.replicas[member]!.write(`command ${this.#commands++}`, () => done(true));
        else done(false);
      },
    });
  }

  get now(): number {
    return this.events.now;
  }

  get leader(): RaftMember | undefined {
    const leaders = this.replicas.filter(({ isUp, role }) => isUp && role === "leader");
    return leaders.toSorted((a, b) => b.term - a.term)[0];
  }

  get members(): readonly SceneMember[] {
    const { leader } = this;
    return this.replicas.map((member) => ({
      name: String.fromCharCode(65 + member.self),
      state: !member.isUp ? "down" : leader === undefined ? "waiting" : "ready",
      group: 0,
      note: "",
      ...(member.isUp ? { role: member.role } : {}),
      isLeader: member === leader,
    }));
  }

  get messages(): readonly SceneMessage[] {
    return this.#trace.at(this.now);
  }

  runUntil(time: number): void {
    this.events.runUntil(time);
  }

  /** Throws if another member has committed a different entry at this index. */
  check(index: number, entry: Entry): void {
    const known = (this.#committed[index - 1] ??= entry);
    if (known.term !== entry.term || known.command !== entry.command)
      throw new Error(`two entries are committed at ${index}`);
  }
}

// Drives the engine's runtime for one replica: gives it the commands and reads of clients, and reports its status.

import type { ExplainReport, GraphRound } from "@quorate/client/api";
import {
  type BlockRef,
  type CommitIndex,
  checkCommand,
  commandBytesMax,
  encodeCommand,
  type MachineSnapshot,
  type Millis,
  writeCommand,
} from "@quorate/core";
import {
  type Availability,
  type Crypto,
  createRuntime,
  type EngineOptions,
  MARKS,
  MachineAdapter,
  type Mark,
  type MarkFacts,
  type Runtime,
  type Start,
} from "@quorate/engine";
import { byteString, type Machine, type Reply } from "@quorate/machine";
import type { Log, Outcome, RefusalReason, Submission, Words } from "@quorate/server";
import type { BlockLog } from "../disk/log/block-log.ts";
import type { LmdbStore } from "../disk/state/index.ts";
import type { InstanceOptions } from "../instance-options.ts";
import { limitLines } from "../telemetry/limited-log.ts";
import type { Transport } from "../transport/transport.ts";
import { DivergenceError } from "./divergence.ts";
import { DiskLog, MemoryLog } from "./log.ts";
import { NodeLoop } from "./loop.ts";
import { type CommandTicket, machineHooks, type ReplicaHooks } from "./machine.ts";
import { Reads } from "./reads.ts";
import { type ConsensusStatus, readinessOf, type Standing, statusOf, waitingOf } from "./status.ts";

export interface ConsensusOptions
  extends Pick<InstanceOptions, "clock" | "log" | "observer" | "onCommit" | "onFailure" | "skip"> {
  readonly machine: Machine;
  readonly store: LmdbStore;
  /** Undefined with durability `memory`. */
  readonly blockLog: BlockLog | undefined;
  readonly transport: Transport;
  readonly crypto: Crypto;
  readonly engine: EngineOptions;
  /** Bytes that the state of another member may take from the disk. */
  readonly room: () => number;
  readonly marker: string;
}

const REFUSALS: Readonly<Record<Availability, RefusalReason>> = {
  ready: "overloaded",
  overloaded: "overloaded",
  "no-quorum": "no-quorum",
  recovering: "recovering",
  diverged: "diverged",
  removed: "stopping",
  stopped: "stopping",
};

const CHECK_MS = 1000;
/** Rounds that displays show. */
const GRAPH_ROUNDS = 60;

interface ClientCommandOptions extends Pick<InstanceOptions, "clock" | "observer"> {
  /** Why the replica refuses commands now. */
  readonly refusal: () => Outcome;
}

/** Orders the commands of clients, and answers their reads. Every `answer` is called once. */
export class Consensus {
  readonly #options: ConsensusOptions;
  readonly #runtime: Runtime<CommandTicket>;
  readonly #hooks: ReplicaHooks;
  readonly #machine: MachineAdapter<Reply>;
  readonly #loop: NodeLoop;
  readonly #reads: Reads;
  readonly #pending: ClientCommandOptions;
  /** A Byzantine member can cause some marks without end. */
  readonly #marks: Log;
  /** When each member last sent a frame, by the monotonic clock. */
  readonly #heardAt: Millis[];
  #begun: () => void = () => undefined;
  #checking: NodeJS.Timeout | undefined;
  #isStopped = false;
  #closing: Promise<void> | undefined;

  constructor(options: ConsensusOptions) {
    const { blockLog, clock, crypto, engine, machine, observer, onCommit, transport } = options;
    const synced = observer.synced.bind(observer);
    const failed = (cause: unknown): void => this.fail(cause);
    this.#options = options;
    this.#marks = limitLines(options.log);
    this.#heardAt = engine.committee.members.map(() => clock.monotonic());
    this.#pending = { clock, observer, refusal: this.#refusal };
    this.#loop = new NodeLoop(clock, this.#turn);
    this.#hooks = machineHooks({
      ...options,
      applied: (index) => {
        this.#reads.applied();
        onCommit(index);
      },
    });
    this.#machine = new MachineAdapter(machine, this.#hooks);
    this.#runtime = createRuntime<CommandTicket>(engine, {
      loop: this.#loop,
      log: blockLog === undefined ? new MemoryLog() : new DiskLog({ blockLog, guard: this.#guard, failed, synced }),
      links: transport,
      crypto,
      machine: this.#machine,
      mark: (mark, facts) => this.#logMark(mark, facts),
    });
    this.#reads = new Reads({ machine, runtime: this.#runtime, failed, ...this.#pending });
  }

  /** Resolves after the first turn, or when this stops. */
  async start(start: Start<CommandTicket>): Promise<void> {
    const begun = new Promise<void>((resolve) => {
      this.#begun = resolve;
    });
    this.#guard(() => this.#runtime.start(start));
    this.#checking = setInterval(() => this.#check(), CHECK_MS).unref();
    const { clock, transport } = this.#options;
    await transport.open({
      up: (peer, isLoopback) => {
        if (isLoopback) this.#loop.loopbackPeers.add(peer);
        this.#guard(() => this.#runtime.linkUp(peer));
      },
      down: (peer) => {
        this.#loop.loopbackPeers.delete(peer);
        this.#guard(() => this.#runtime.linkDown(peer));
      },
      frame: (from, bytes) => {
        this.#heardAt[from] = clock.monotonic();
        this.#guard(() => this.#runtime.receive(from, bytes));
      },
    });
    await begun;
    this.#hooks.started();
  }

  get #standing(): Standing {
    const { clock, engine } = this.#options;
    const now = clock.monotonic();
    return {
      committee: engine.committee,
      roundsBehindMax: engine.rules.gcDepth / 2,
      status: this.#runtime.status(),
      silentMs: this.#heardAt.map((at, member) => (member === engine.self ? 0 : now - at)),
      isStopped: this.#isStopped,
    };
  }

  /** The log time that a commit would have now. */
  get time(): Millis {
    return this.#runtime.time;
  }

  /** How far that time is ahead of the members' wall clocks after a jump; otherwise 0. */
  get aheadMs(): Millis {
    return this.#runtime.aheadMs;
  }

  /** Whether commands or reads wait for an answer. */
  get isWaiting(): boolean {
    return this.#reads.size > 0 || this.#runtime.status().waitingBytes > 0;
  }

  submit({ words, notAfter, user, session, clientSignature }: Submission, answer: (outcome: Outcome) => void): void {
    const command = { words, notAfter, user, session, clientSignature };
    const refused = checkCommand(command);
    if (refused !== undefined) {
      answer({ kind: "refused", reason: refused.code === "too-large" ? "too-large" : "bad-command" });
      return;
    }
    const ticket = new ClientCommand(this.#pending, answer);
    const { commands } = this.#runtime;
    const bytesMax = commandBytesMax(command);
    if (bytesMax > commands.bytesMax) {
      const bytes = encodeCommand(command);
      if (bytes.length > commands.bytesMax) answer({ kind: "refused", reason: "too-large" });
      else this.#runtime.submit(bytes, ticket);
      return;
    }
    const at = commands.begin(bytesMax);
    if (at < 0) ticket.fail("not-applied");
    else commands.end(writeCommand(commands.buffer, at, command), ticket);
  }

  read(words: Words, answer: (outcome: Outcome) => void, user: string): void {
    this.#reads.add(words, answer, user);
  }

  readStale(words: Words, user: string): Outcome {
    // The state is closed by then, but servers that are closing still read.
    if (this.#isStopped) return { kind: "refused", reason: "stopping" };
    if (this.#runtime.availability === "diverged") {
      const command = this.#options.machine.commands.get(byteString(words[0]!).toLowerCase());
      if (command?.flags.includes("when-diverged") !== true) return this.#refusal();
    }
    try {
      return this.#reads.stale(words, user);
    } catch (error) {
      this.fail(error);
      return { kind: "refused", reason: "stopping" };
    }
  }

  /** The state after the last commit that this replica has begun to apply. */
  snapshot(): MachineSnapshot | undefined {
    let snapshot: MachineSnapshot | undefined;
    this.#guard(() => {
      snapshot = this.#machine.machineSnapshot();
    });
    return snapshot;
  }

  witnesses({ author, round }: BlockRef): number {
    return this.#runtime.witnesses(round, author);
  }

  /** The last rounds of the block graph. */
  graph(): readonly GraphRound[] {
    return this.#runtime.graph(this.#runtime.status().round - GRAPH_ROUNDS);
  }

  status(): ConsensusStatus {
    return statusOf(this.#standing);
  }

  ready(): { readonly ready: boolean; readonly why: string } {
    return readinessOf(this.#standing);
  }

  waitingFor(): ExplainReport["waiting"] {
    return waitingOf(this.#standing);
  }

  /** The state of this commit is durable. */
  flushed(index: CommitIndex): void {
    this.#guard(() => this.#runtime.stateDurable(index));
  }

  /** Stops, and reports the failure of something that consensus relies on. */
  fail(cause: unknown): void {
    if (this.#isStopped) return;
    this.#end();
    this.#options.onFailure(cause instanceof Error ? cause : new Error(String(cause)));
  }

  /** Fails what waits, and closes the links. Does nothing more when it returns. May be called twice. */
  stop(): Promise<void> {
    this.#end();
    this.#closing ??= this.#options.transport.close();
    return this.#closing;
  }

  #end(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    clearInterval(this.#checking);
    this.#loop.stop();
    this.#runtime.stop();
    this.#reads.stop();
    this.#begun();
  }

  #logMark(mark: Mark, { member, ...facts }: MarkFacts): void {
    const name = typeof member === "number" && this.#options.engine.committee.members[member]?.name;
    this.#marks[MARKS[mark].level]({ mark, ...(name && { member: name }), ...facts }, MARKS[mark].text);
  }

  /** Runs every second. */
  #check(): void {
    const divergence = this.#runtime.availability === "diverged" ? this.#runtime.status().divergence : undefined;
    if (divergence?.isFinal !== true) return;
    this.#options.observer.diverged();
    this.fail(new DivergenceError(divergence, this.#options.engine.committee));
  }

  readonly #guard = (run: () => void): void => {
    if (this.#isStopped) return;
    try {
      run();
    } catch (error) {
      this.fail(error);
    }
  };

  readonly #turn = (run: () => void): void => {
    const { clock, observer } = this.#options;
    const startedAt = clock.monotonic();
    this.#guard(run);
    this.#begun();
    observer.turned({ tookMs: clock.monotonic() - startedAt });
  };

  readonly #refusal = (): Outcome => {
    const { availability } = this.#runtime;
    const reason = availability === "stopped" && !this.#isStopped ? "recovering" : REFUSALS[availability];
    return { kind: "refused", reason };
  };
}

/** A command of a client until it is answered. */
class ClientCommand implements CommandTicket {
  readonly #options: ClientCommandOptions;
  readonly #answer: (outcome: Outcome) => void;
  readonly #since: Millis;

  constructor(options: ClientCommandOptions, answer: (outcome: Outcome) => void) {
    this.#options = options;
    this.#answer = answer;
    this.#since = options.clock.monotonic();
  }

  reply(reply: Reply, index: CommitIndex, block: BlockRef): void {
    this.#finish({ kind: "reply", reply, index, block });
  }

  fail(outcome: "not-applied" | "unknown"): void {
    if (outcome === "not-applied") this.#finish(this.#options.refusal());
    else
      this.#finish({ kind: "indeterminate", why: "this replica stopped or fell behind before the command was final" });
  }

  #finish(outcome: Outcome): void {
    const { clock, observer } = this.#options;
    observer.answered(outcome.kind, clock.monotonic() - this.#since);
    this.#answer(outcome);
  }
}

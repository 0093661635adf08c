// One run of a scenario: creates the cluster, starts clients and faults, ends the faults, and waits until everything is
// answered and applied.
//
//   start ── clients and faults ──► ending ── clients and probes ──► clients end ── until all replicas have the same commit ──► end
import { type AuthorIndex, type Command, encodeCommand, type Millis, type Round } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import type { CommandResult } from "../checkers/types.ts";
import { Nemesis } from "../fault/nemesis.ts";
import { operatorsOfSimulator } from "../fault/operator.ts";
import { HistoryRecorder } from "../history/recorder.ts";
import { BASIC_WORKLOAD, type MachineClients } from "../machine/machine-workload.ts";
import { type Words, wordsOf } from "../machine/words.ts";
import type { Rng } from "../rng.ts";
import { committeeOf, type Scenario } from "../scenario/scenario.ts";
import type { WorkloadHost, WorkloadSpec } from "../workload/workload.ts";
import type { Replica } from "../world/replica.ts";
import { World } from "../world/world.ts";
import { PauseWatch } from "./pauses.ts";
import { ProgressProbes } from "./progress.ts";
import { RunRecorder } from "./recorder.ts";

export interface RunOptions {
  readonly seed: number | string;
  /** A function that receives each line of the trace. Without it, the trace creates no text. */
  readonly sink?: (line: string) => void;
}

/** Time for the links to come up before the clients start. */
const WARM_UP_MS = 100;
const SAMPLE_MS = 20;
const OBSERVER_LAG_MS = 2_000;

export class ScenarioRun implements WorkloadHost {
  readonly scenario: Scenario;
  readonly world: World;
  readonly recorder: RunRecorder;
  readonly nemesis: Nemesis;
  readonly history: HistoryRecorder = new HistoryRecorder();
  readonly spec: WorkloadSpec;
  readonly rng: Rng;
  /** The honest members. */
  readonly replicas: readonly Replica[];
  readonly clients: MachineClients;
  readonly results: CommandResult[] = [];
  /**
   * The time at which each command was first sent. A command is removed if it fails or its outcome is unknown, because the
   * cluster need not apply it then.
   */
  readonly submitted: Map<string, Millis> = new Map();
  readonly latencies: Millis[] = [];
  /** The measurements that the scenario's script has recorded for its check, by name. */
  readonly notes: Map<string, number> = new Map();
  /**
   * The test writes and reads that check that every replica makes progress after the faults have ended. Undefined until then, and
   * if the scenario sets no `ending.progressMs`.
   */
  probes: ProgressProbes | undefined;
  readonly pauses: PauseWatch | undefined;
  /** Why the script has ended the run before the cluster was quiet, if it has. Progress is then not checked. */
  abandoned: string | undefined;
  /** The kinds of help that the simulated operator has had to give. */
  readonly interventions: Set<string> = new Set();
  #open = true;
  #isPaused = false;
  #mustAnswer = false;
  #round: Round = 0;
  /** The highest round of each epoch. */
  readonly #rounds: Round[] = [];
  /** The virtual time at which the cluster was last seen to reach a new round. */
  #roundAt: Millis = 0;
  #clientsAt: Millis = 0;
  #healedAt: Millis = Number.POSITIVE_INFINITY;
  #quietAt: Millis | undefined;

  constructor(scenario: Scenario, { seed, sink }: RunOptions) {
    const { adversaries, delays, disk, noticeMs, rules, tuning, uses = BASIC_WORKLOAD } = scenario;
    this.scenario = scenario;
    this.recorder = new RunRecorder(
      scenario,
      () => this.now,
      () => this.clients,
    );
    this.world = new World({
      seed: `${scenario.name} ${seed}`,
      committee: committeeOf(scenario),
      spares: scenario.spares,
      operators: scenario.spares > 0 && scenario.fault.byzantine > 0 ? operatorsOfSimulator() : undefined,
      rules,
      tuning,
      delays,
      bandwidth: scenario.bandwidth,
      noticeMs,
      disk,
      commitMs: scenario.commitMs,
      adversaries,
      survivesFatalWork: scenario.survivesFatalWork,
      riderShare: scenario.riderShare,
      sparedShare: scenario.sparedShare,
      createMachine: (...args) => uses.createMachine(...args),
      observer: this.recorder,
      ...(sink === undefined ? {} : { sink }),
    });
    this.nemesis = new Nemesis(this.world);
    this.recorder.onEvent = (member, event) => this.nemesis.traced(member, event);
    this.replicas = this.world.honest;
    this.pauses = scenario.pauseMsMax === undefined ? undefined : new PauseWatch(scenario.pauseMsMax);
    this.spec = scenario.workload;
    this.rng = this.world.rng.fork("clients");
    this.clients = uses.open(this);
  }

  get now(): Millis {
    return this.world.now;
  }

  get open(): boolean {
    return this.#open;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get mustAnswer(): boolean {
    return this.#mustAnswer;
  }

  /** The virtual time at which the clients started. The times of faults are relative to it. */
  get clientsAt(): Millis {
    return this.#clientsAt;
  }

  /** When the faults ended. */
  get healedAt(): Millis {
    return this.#healedAt;
  }

  /**
   * The virtual time at the end of the run by which all operations were answered, and all replicas had applied all commits.
   * Undefined if that did not happen.
   */
  get quietAt(): Millis | undefined {
    return this.#quietAt;
  }

  /** The number of operations that got a reply. */
  get operations(): number {
    return this.latencies.length;
  }

  /** The sum of the highest rounds of all epochs so far. It is updated at regular intervals, so it may lag slightly. */
  get round(): Round {
    return this.#round;
  }

  /**
   * Messages that say where the run fell short of its scenario. A scenario requires a minimum number of rounds and of operations,
   * and there is one message for each minimum that the run did not reach before its time limit.
   */
  get short(): readonly string[] {
    const { operations, rounds } = this.scenario;
    const within = `within ${(this.now / 1000).toFixed(1)} virtual seconds`;
    return [
      ...(this.#round < rounds ? [`${this.#round} of at least ${rounds} rounds ${within}`] : []),
      ...(this.operations < operations ? [`${this.operations} of at least ${operations} operations ${within}`] : []),
    ];
  }

  /** Submits a command to a member on behalf of a scenario's script. `done` receives the reply, if there is one. */
  submit(
    member: AuthorIndex,
    words: Words,
    done: (reply: Reply) => void = () => undefined,
    { notAfter = Number.MAX_SAFE_INTEGER, session }: Partial<Pick<Command, "notAfter" | "session">> = {},
  ): void {
    const bytes = encodeCommand({ words: wordsOf(words), notAfter, session, user: "", clientSignature: undefined });
    this.world.replicas[member]!.submit(bytes, (answer) => answer.kind === "reply" && done(answer.reply));
  }

  /**
   * Returns the honest members and observers that must still make progress. It leaves out those that the scenario has stopped for
   * good or has removed from the cluster.
   */
  remaining(): readonly Replica[] {
    return this.replicas.filter(({ self }) => !this.nemesis.isGone(self));
  }

  /** Ends the run, because the cluster may rightly not continue. */
  abandon(why: string): void {
    this.world.trace.line("!", () => `the run ends: ${why}`);
    this.abandoned ??= why;
  }

  /** Records a named measurement for the scenario's check. */
  note(name: string, value: number): void {
    this.notes.set(name, value);
  }

  after(delay: Millis, run: () => void): void {
    this.world.events.after(delay, run);
  }

  started(command: string): void {
    this.submitted.set(command, this.now);
  }

  ended(command: string, outcome: "ok" | "fail" | "info"): void {
    if (outcome !== "ok") this.submitted.delete(command);
  }

  confirmed(result: CommandResult): void {
    this.results.push(result);
  }

  completed(latency: Millis): void {
    this.latencies.push(latency);
  }

  run(): void {
    const { chaosMs, faults, calmMs, boundMs, rounds, commits, operations, script } = this.scenario;
    const { events } = this.world;
    this.#sampleRegularly();
    events.runUntil(WARM_UP_MS);
    this.#clientsAt = this.now;
    for (const { at, fault } of faults) this.after(at, () => this.nemesis.apply(fault));
    script?.(this);
    this.clients.start();
    const [least, most] = chaosMs;
    events.runUntil(this.#clientsAt + least);
    const isLong = (): boolean =>
      (this.#round >= rounds && this.recorder.highest >= commits && this.operations >= operations) ||
      this.abandoned !== undefined ||
      this.recorder.failures.length + this.recorder.violations.size > 0;
    // Stop waiting if the rounds stall, because a member that stays away may leave the others without a quorum.
    events.runUntil(this.#clientsAt + most, () => isLong() || this.now > this.#roundAt + least);
    this.#endFaults();
    events.runUntil(this.now + calmMs);
    // If the faults prevented a quorum for most of the time, the run reaches its length now.
    events.runUntil(this.now + most, isLong);
    this.#open = false;
    // Requests to a Byzantine member end only when the client gives up.
    const { attempts, timeoutMs } = this.scenario.workload;
    const patience = this.scenario.adversaries.members.length === 0 ? 0 : attempts * timeoutMs;
    events.runUntil(this.now + boundMs + patience, () => this.abandoned !== undefined || this.#isQuiet());
    this.#quietAt = this.#isQuiet() || this.#settleObservers() ? this.now : undefined;
    this.#sample();
  }

  #endFaults(): void {
    const { ending } = this.scenario;
    const { faults = [], idleMs, probesAfterMs, progressMs } = ending;
    const { events } = this.world;
    const endsAt = this.now - Math.min(0, ...faults.map(({ at }) => at));
    for (const { at, fault } of faults) if (at < 0) events.at(endsAt + at, () => this.nemesis.apply(fault));
    if (endsAt > this.now) events.runUntil(endsAt);
    if (idleMs !== undefined) {
      this.#isPaused = true;
      events.runUntil(this.now + idleMs);
      this.#isPaused = false;
    }
    this.nemesis.end(ending);
    this.#healedAt = this.now;
    this.#mustAnswer = true;
    this.probes = progressMs === undefined ? undefined : new ProgressProbes(this, progressMs);
    if (probesAfterMs === undefined) this.probes?.start();
    else this.after(probesAfterMs, () => this.probes?.start());
  }

  /**
   * Gives observers extra time to catch up at the end of a run. Returns whether all operations are then answered and all replicas
   * are up to date.
   *
   * Removed observers are stopped first, because they may be too far behind to learn of their removal. The other observers only
   * need to reach the commit that is the newest at the time of this call, because Byzantine members may keep writing forever. The
   * same holds for a member that is always a commit behind those writes, because it is far away or needs vouchers.
   */
  #settleObservers(): boolean {
    const { highest } = this.recorder;
    const observers = this.replicas.filter(({ runtime }) => runtime?.role === "observer");
    const trailing = this.scenario.adversaries.members.length > 0 ? this.replicas : observers;
    if (trailing.length === 0) return false;
    for (const observer of observers) if (this.nemesis.isGone(observer.self)) observer.crash();
    const isQuiet = (): boolean => this.#isQuiet((replica) => trailing.includes(replica) && replica.index >= highest);
    this.world.events.runUntil(this.now + OBSERVER_LAG_MS, isQuiet);
    return isQuiet();
  }

  /**
   * Whether the run can end. All operations must be answered, and no membership change may be in progress. Each honest replica
   * that the scenario has not left faulty must have reported its feature level, and must satisfy `hasEnough`, or have
   * the newest commit and the certificate of an epoch that this commit ends.
   */
  #isQuiet(hasEnough: (replica: Replica) => boolean = () => false): boolean {
    const { clients, nemesis, recorder, replicas } = this;
    const hasAll = (replica: Replica): boolean => {
      const { index, machine, runtime, self } = replica;
      if (nemesis.isGone(self)) return true;
      if (runtime === undefined || machine.levelToReport(self) !== undefined) return false;
      return (index === recorder.highest && runtime.epoch.epoch >= machine.membership.epoch) || hasEnough(replica);
    };
    const isAnswered = clients.waiting === 0 && this.probes?.isDone !== false;
    return replicas.every(hasAll) && isAnswered && !nemesis.operator.isBusy;
  }

  #sampleRegularly(): void {
    this.#sample();
    this.after(SAMPLE_MS, () => this.#sampleRegularly());
  }

  #sample(): void {
    // An ending can make members Byzantine.
    if (!this.#mustAnswer) this.pauses?.sample(this.replicas, this.now);
    for (const replica of this.replicas) {
      const status = replica.runtime?.status();
      if (status === undefined) continue;
      const { epoch } = replica.runtime!.epoch;
      const gained = status.round - (this.#rounds[epoch] ?? 0);
      if (gained > 0) {
        this.#rounds[epoch] = status.round;
        this.#round += gained;
        this.#roundAt = this.now;
      }
      this.recorder.sample(replica, status);
    }
  }
}

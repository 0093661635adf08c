// Applies faults to the simulated cluster, and ends all of them at the end of the scenario. A member that has lost its state or a
// part of its log counts against the fault bounds until it has recovered. If the data loss of one more member would exceed the
// bounds, the fault only crashes that member.
//
// A fault is counted only if it changed something.
import type { AuthorIndex, Composition, Millis } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";
import { Racer, randomRace, SILENCE } from "../adversary/racer.ts";
import type { DiskModel } from "../world/disk.ts";
import type { Replica } from "../world/replica.ts";
import { EVENT } from "../world/trace.ts";
import type { World } from "../world/world.ts";
import type { Ending, Fate } from "./ending.ts";
import { type Fault, type FaultVerb, printFault, shiftFault, type TimedFault } from "./fault.ts";
import { Operator } from "./operator.ts";

type Speed = Pick<Extract<Fault, { readonly verb: "slow" }>, "commitMs" | "factor" | "syncMs" | "iterationMs">;

const RIGHT_SPEED: Speed = { factor: 1, syncMs: 0, iterationMs: 0 };

const ROUND_CHECK_MS = 1;

const stakeOf = ({ members }: Composition, numbers: readonly AuthorIndex[]): number =>
  members.reduce((sum, { number, stake }) => sum + (numbers.includes(number) ? stake : 0), 0);

export class Nemesis {
  readonly #world: World;
  readonly #disk: DiskModel;
  /** Members that lost their state or a part of their log, and may not have recovered. */
  readonly #incomplete = new Set<AuthorIndex>();
  readonly operator: Operator;
  /** Members that never start again. */
  readonly #gone = new Set<AuthorIndex>();
  /** The members that were honest until the scenario's faults ended, and that the scenario has then made Byzantine. */
  readonly #turned = new Set<AuthorIndex>();
  /**
   * The replicas that were down when the scenario's faults ended, and that restart only after the further delay `Ending.lateMs`.
   */
  readonly #late = new Set<AuthorIndex>();
  readonly #retired = new Set<AuthorIndex>();
  /** The links that are cut for good. */
  readonly #cuts: (readonly [AuthorIndex, AuthorIndex])[] = [];
  #aims: { readonly event: TraceEvent; readonly faults: readonly TimedFault[]; left: number }[] = [];
  #hasEnded = false;
  /**
   * The number of faults that had an effect, by their verb. The lasting conditions in which the scenario leaves members are
   * counted too, under names such as `ends-down`.
   */
  readonly applied: Map<FaultVerb | `ends-${Fate | "idle"}`, number> = new Map();

  constructor(world: World) {
    this.#world = world;
    this.#disk = world.replicas[0]!.disk.model;
    this.operator = new Operator(world, (committee) => this.#tolerates(committee, this.#lasting));
  }

  apply(fault: Fault): void {
    if (!this.#hasEnded) this.#apply(fault);
  }

  #apply(fault: Fault): void {
    const { trace } = this.#world;
    const counted = this.#perform(fault);
    trace.add(EVENT.fault, 0, fault.verb.length, counted?.length ?? 0);
    trace.line("!", () => {
      const isPlain = counted === fault.verb || fault.verb === "aim";
      const remark = isPlain ? "" : counted === undefined ? " (no effect)" : ` (only a ${counted})`;
      return `${printFault(fault)}${remark}`;
    });
    if (counted !== undefined) this.#count(counted);
  }

  #count(name: FaultVerb | `ends-${Fate | "idle"}`): void {
    this.applied.set(name, (this.applied.get(name) ?? 0) + 1);
  }

  /**
   * Handles a trace event of an honest replica. A scenario can declare, with the verb `aim`, faults that wait for a certain trace
   * event; this method starts those that wait for this one. If the event says that the replica was removed from the cluster, it
   * also stops the replica.
   */
  traced(member: AuthorIndex, event: TraceEvent): void {
    const { events, replicas } = this.#world;
    // A retired replica exits.
    if (event === "member-retired" || event === "follower-removed")
      events.after(0, () => {
        this.#retired.add(member);
        replicas[member]!.crash();
      });
    for (const aim of this.#aims) {
      if (aim.event !== event || aim.left === 0) continue;
      aim.left -= 1;
      this.#count("aim");
      // An `aim` fault from before the ending must not trigger faults after the ending.
      const strike = (fault: Fault): void => {
        if (this.#aims.includes(aim)) this.#apply(shiftFault(fault, member, replicas.length));
      };
      for (const { at, fault } of aim.faults) events.after(at, () => strike(fault));
    }
  }

  /**
   * Whether the simulation no longer expects this replica to apply new commits. That is so if the replica stays down for good,
   * has been made Byzantine, or is neither a member nor an observer.
   */
  isGone(member: AuthorIndex): boolean {
    const { members, observers } = this.operator.roster;
    const present = [...members, ...observers.filter(({ removedAt }) => removedAt === 0)];
    return this.#gone.has(member) || this.#turned.has(member) || present.every(({ number }) => number !== member);
  }

  /**
   * Ends all active faults, so that the cluster can recover. Afterwards only the members in `ending.fates` are faulty. It also
   * schedules the faults in `ending.faults`, which happen after this end.
   */
  end(ending: Ending): void {
    const { events, honest, network, trace } = this.#world;
    const { fates, faults = [], idleMs, lateMs = 0 } = ending;
    this.#hasEnded = true;
    this.#aims = [];
    this.operator.dropRequests();
    if (lateMs > 0) for (const { isUp, self } of honest) if (!isUp) this.#late.add(self);
    const met = new Set<AuthorIndex>();
    for (const { fate, member } of fates) {
      if (met.has(member) || !this.#meet(this.#world.replicas[member]!, fate, ending)) continue;
      trace.line("!", () => `member ${member} ends as ${fate}`);
      this.#count(`ends-${fate}`);
      met.add(member);
    }
    if (idleMs !== undefined) {
      trace.line("!", () => "all replicas lose power");
      this.#count("ends-idle");
      for (const replica of honest) replica.crash({ silently: true });
    }
    trace.add(EVENT.fault, 0, 0, 0);
    trace.line("!", () => "end of all faults");
    network.heal();
    for (const replica of honest) {
      replica.clock.correct();
      replica.disk.isFull = false;
      this.#slow(replica, RIGHT_SPEED);
      replica.crashAtAction(Number.POSITIVE_INFINITY);
      replica.resume();
      this.#start(replica);
    }
    for (const member of this.#late)
      events.after(lateMs, () => {
        this.#late.delete(member);
        this.#start(this.#world.replicas[member]!);
      });
    for (const { at, fault } of faults) if (at >= 0) events.after(at, () => this.#apply(fault));
  }

  /**
   * Puts a replica into the condition (`fate`) in which the scenario leaves it, such as down for good or silent. Returns false,
   * and changes nothing, if that would exceed the cluster's fault tolerance.
   */
  #meet(replica: Replica, fate: Fate, { idleMs, race }: Ending): boolean {
    const { coalition, events, network, replicas, rng } = this.#world;
    const { disk, self } = replica;
    const isByzantine = coalition.members.includes(self);
    // The operator waits for a learner, so a learner must be able to catch up.
    if (this.isGone(self) && !(replica.isUp && (fate === "empty" || fate === "stateless"))) return false;
    if (fate === "silent" || fate === "racing") {
      if (!isByzantine && !this.#mayTurn(self)) return false;
      const plan = fate === "silent" ? SILENCE : (race ?? randomRace(replicas.length, rng.fork(`race of ${self}`)));
      network.gates.set(self, new Racer(events, plan, () => replica.submitNoise()));
      if (isByzantine) return true;
      this.#turned.add(self);
      replica.loseClients();
      return true;
    }
    if (isByzantine ? fate !== "down" : !this.#mayLoseLog(self)) return false;
    replica.crash({ silently: idleMs !== undefined });
    if (fate === "empty") disk.replace();
    if (fate === "stateless") disk.loseState();
    if (!isByzantine) (fate === "down" ? this.#gone : this.#incomplete).add(self);
    return true;
  }

  /**
   * Performs a fault, and returns its verb, or undefined if it had no effect. A fault that should crash a member and destroy its
   * data sometimes only crashes it, for example if the loss would exceed the cluster's fault tolerance. The result is then
   * `crash`.
   */
  #perform(fault: Fault): FaultVerb | undefined {
    const { honest, network } = this.#world;
    const { verb } = fault;
    const changed = (isChanged: boolean): FaultVerb | undefined => (isChanged ? verb : undefined);
    switch (verb) {
      case "partition": {
        const group = (member: AuthorIndex): number => fault.groups.findIndex((members) => members.includes(member));
        return changed(this.#block((a, b) => group(a) >= 0 && group(b) >= 0 && group(a) !== group(b), true));
      }
      case "cut": {
        const cuts = [...this.#cuts, fault.ends];
        const isTolerated = this.operator.committees.every((each) => this.#tolerates(each, this.#lasting, cuts));
        if (!isTolerated || !network.cut(...fault.ends, fault.isOneWay)) return undefined;
        this.#cuts.push(fault.ends);
        return verb;
      }
      case "aim":
        this.#aims.push({ event: fault.event, faults: fault.faults, left: fault.times });
        // An `aim` fault is counted when its trace event occurs.
        return undefined;
      case "change":
      case "window":
        this.operator.request(fault);
        return verb;
      case "heal":
        return changed(this.#block(() => true, false));
      case "hold":
        return changed(fault.from.filter((member) => network.hold(member)).length > 0);
      case "release":
        return changed(fault.from.filter((member) => network.release(member)).length > 0);
      case "lose":
        network.loss = fault.share;
        this.#world.events.after(fault.forMs, () => {
          network.loss = 0;
        });
        return verb;
      case "blackout": {
        const running = honest.filter(({ isUp }) => isUp);
        for (const replica of honest) this.#crash(replica, fault.restartMs, { silently: true });
        return changed(running.length > 0);
      }
      default: {
        const replica = honest.find(({ self }) => self === fault.member);
        return replica === undefined ? undefined : this.#performOn(replica, fault);
      }
    }
  }

  #performOn(
    replica: Replica,
    fault: Exclude<Extract<Fault, { readonly member: AuthorIndex }>, { readonly verb: "change" }>,
  ): FaultVerb | undefined {
    const { disk, self } = replica;
    const { verb } = fault;
    switch (verb) {
      case "restart":
        if (replica.isUp) return undefined;
        replica.start();
        return verb;
      case "skew":
        replica.clock.skew(fault.rate);
        return verb;
      case "jump":
        replica.clock.jump(fault.by);
        return verb;
      case "slow":
        this.#slow(replica, fault);
        this.#world.events.after(fault.forMs, () => this.#slow(replica, RIGHT_SPEED));
        return verb;
      case "pause":
        return replica.pause() ? verb : undefined;
      case "resume":
        return replica.resume() ? verb : undefined;
    }
    if (!replica.isUp) return undefined;
    switch (verb) {
      case "crash":
        replica.crash({ silently: fault.power });
        return verb;
      case "reboot":
        disk.sync(() => this.#crash(replica, 0));
        return verb;
      case "outlast":
        if (!this.#world.network.hold(self)) return undefined;
        this.#releaseAfterRounds(replica, fault);
        return verb;
      case "crash-at":
        replica.crashAtAction(fault.action, () => this.restart(replica, fault.restartMs));
        return verb;
      case "fill":
        disk.isFull = true;
        this.#world.events.after(fault.restartMs, () => {
          disk.isFull = false;
          this.#start(replica);
        });
        return verb;
      case "truncate":
      case "corrupt":
      case "wipe": {
        this.#crash(replica, fault.restartMs);
        if (!this.#mayLoseLog(self)) return "crash";
        if (verb === "wipe") disk.replace();
        else if (verb === "corrupt") disk.loseState();
        else if (!disk.truncate()) return "crash";
        this.#incomplete.add(self);
        return verb;
      }
    }
  }

  #releaseAfterRounds(replica: Replica, fault: Extract<Fault, { readonly verb: "outlast" }>): void {
    const { events, network } = this.#world;
    const status = replica.runtime?.status();
    if (status === undefined || this.#hasEnded || status.undecidedRound >= status.round + fault.rounds)
      events.after(fault.afterMs, () => network.release(replica.self));
    else events.after(ROUND_CHECK_MS, () => this.#releaseAfterRounds(replica, fault));
  }

  #slow(replica: Replica, { commitMs = 0, factor, syncMs, iterationMs }: Speed): void {
    this.#world.network.slow(replica.self, factor);
    replica.iterationMs = iterationMs;
    replica.addedCommitMs = commitMs;
    replica.disk.model = { ...this.#disk, syncMs: this.#disk.syncMs + syncMs };
  }

  #crash(replica: Replica, restartMs: Millis, how?: Parameters<Replica["crash"]>[0]): void {
    replica.crash(how);
    this.restart(replica, restartMs);
  }

  /** Starts a replica after a delay, unless the scenario keeps it down. */
  restart(replica: Replica, restartMs: Millis): void {
    this.#world.events.after(restartMs, () => this.#start(replica));
  }

  #start(replica: Replica): void {
    const { self } = replica;
    const isKeptDown = this.#gone.has(self) || this.#retired.has(self) || this.#late.has(self);
    if (!isKeptDown && self < this.operator.roster.nextNumber) replica.start();
  }

  /**
   * Whether the cluster would stay within its fault tolerance if this member lost a part of its log now, in addition to the
   * members that are already faulty.
   */
  #mayLoseLog(member: AuthorIndex): boolean {
    const faulty = [...this.#lasting, member];
    return this.operator.committees.every((committee) => this.#tolerates(committee, faulty));
  }

  /** Whether the cluster would stay within its fault tolerance if this member became Byzantine now. */
  #mayTurn(member: AuthorIndex): boolean {
    const byzantine = [...this.#world.coalition.members, ...this.#turned, member];
    const isBounded = (committee: Composition): boolean =>
      committee.fault.byzantine > 0 && stakeOf(committee, byzantine) <= committee.fault.byzantine;
    return this.#mayLoseLog(member) && this.operator.committees.every(isBounded);
  }

  /**
   * The members whose lasting faults count against the cluster's fault tolerance now. They have lost data and not yet recovered,
   * stay down for good, or have been made Byzantine during the run. Members that were Byzantine from the start are not included.
   */
  get #lasting(): readonly AuthorIndex[] {
    for (const lost of this.#incomplete) {
      const availability = this.#world.replicas[lost]!.runtime?.availability;
      if (availability === "ready" || availability === "overloaded") this.#incomplete.delete(lost);
    }
    // A crash can lose all records of a new log while the state survives.
    for (const { isLogComplete, isUp, self } of this.#world.honest)
      if (!isUp && !isLogComplete) this.#incomplete.add(self);
    return [...this.#incomplete, ...this.#gone, ...this.#turned];
  }

  /** A member needs its own links to a quorum. So for each end of a cut link, the other end counts as faulty. */
  #tolerates(committee: Composition, faulty: readonly AuthorIndex[], cuts = this.#cuts): boolean {
    const cutOffFrom = (end: AuthorIndex) => cuts.flatMap(([a, b]) => (a === end ? b : b === end ? a : []));
    const views = [faulty, ...cuts.flat().map((end) => [...faulty, ...cutOffFrom(end)])];
    return views.every((missing) => this.#isWithinBounds(committee, missing));
  }

  #isWithinBounds(committee: Composition, faulty: readonly AuthorIndex[]): boolean {
    const { byzantine, crash } = committee.fault;
    const unused = Math.max(0, byzantine - stakeOf(committee, this.#world.coalition.members));
    return stakeOf(committee, faulty) <= crash + unused;
  }

  /** Blocks or unblocks the links that `isChosen` selects. Returns whether that changed something. */
  #block(isChosen: (a: AuthorIndex, b: AuthorIndex) => boolean, isBlocked: boolean): boolean {
    const { network, replicas } = this.#world;
    let isChanged = false;
    for (let b = 0; b < replicas.length; b++)
      for (let a = 0; a < b; a++) if (isChosen(a, b) && network.block(a, b, isBlocked)) isChanged = true;
    return isChanged;
  }
}

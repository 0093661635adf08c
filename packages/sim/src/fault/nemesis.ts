// Applies faults to the simulated cluster, and ends them all. A member without its complete log counts against the fault bounds until it
// has recovered. If another one would exceed the bounds, the fault is only a crash.
//
// A fault is counted only if it changed something.
import type { AuthorIndex, Composition, Millis } from "@quorate/core";
import type { Mark } from "@quorate/engine";
import type { DiskModel } from "../world/disk.ts";
import type { Replica } from "../world/replica.ts";
import { EVENT } from "../world/trace.ts";
import type { World } from "../world/world.ts";
import { type Fault, type FaultVerb, printFault, shiftFault, type TimedFault } from "./fault.ts";
import { Operator } from "./operator.ts";

type Speed = Pick<Extract<Fault, { readonly verb: "slow" }>, "factor" | "syncMs" | "turnMs">;

const RIGHT_SPEED: Speed = { factor: 1, syncMs: 0, turnMs: 0 };

const ROUND_CHECK_MS = 1;

export class Nemesis {
  readonly #world: World;
  readonly #disk: DiskModel;
  /** Members that lost a part of their log and may not have recovered. */
  readonly #incomplete = new Set<AuthorIndex>();
  readonly operator: Operator;
  /** Members that never start again. */
  readonly #gone = new Set<AuthorIndex>();
  readonly #retired = new Set<AuthorIndex>();
  readonly #aims: { readonly mark: Mark; readonly faults: readonly TimedFault[]; left: number }[] = [];
  #hasEnded = false;
  /** Number of effective faults by verb. */
  readonly applied: Map<FaultVerb, number> = new Map();

  constructor(world: World) {
    this.#world = world;
    this.#disk = world.replicas[0]!.disk.model;
    this.operator = new Operator(world, (committee) => this.#tolerates(committee, this.#lasting));
  }

  apply(fault: Fault): void {
    const { trace } = this.#world;
    if (this.#hasEnded) return;
    const counted = this.#perform(fault);
    trace.add(EVENT.fault, 0, fault.verb.length, counted?.length ?? 0);
    trace.line("!", () => {
      const isPlain = counted === fault.verb || fault.verb === "aim";
      const remark = isPlain ? "" : counted === undefined ? " (no effect)" : ` (only a ${counted})`;
      return `${printFault(fault)}${remark}`;
    });
    if (counted !== undefined) this.applied.set(counted, (this.applied.get(counted) ?? 0) + 1);
  }

  /** An honest replica has reached a mark: starts the faults that are aimed at it. */
  marked(member: AuthorIndex, mark: Mark): void {
    const { events, replicas } = this.#world;
    // The process of a retired replica ends.
    if (mark === "member-retired" || mark === "follower-removed")
      events.after(0, () => {
        this.#retired.add(member);
        replicas[member]!.crash();
      });
    for (const aim of this.#aims) {
      if (aim.mark !== mark || aim.left === 0 || this.#hasEnded) continue;
      aim.left -= 1;
      this.applied.set("aim", (this.applied.get("aim") ?? 0) + 1);
      for (const { at, fault } of aim.faults)
        events.after(at, () => this.apply(shiftFault(fault, member, replicas.length)));
    }
  }

  /** Whether the replica need not apply later commits: it stays down, or it is neither a member nor an observer. */
  isGone(member: AuthorIndex): boolean {
    const { members, observers } = this.operator.roster;
    const present = [...members, ...observers.filter(({ removedAt }) => removedAt === 0)];
    return this.#gone.has(member) || present.every(({ number }) => number !== member);
  }

  /** Ends all faults. The members of `staysDown` crash for good, as far as the fault bounds allow. */
  end(staysDown: readonly AuthorIndex[] = []): void {
    const { honest, network, trace } = this.#world;
    this.#hasEnded = true;
    this.operator.dropRequests();
    for (const member of staysDown) {
      const replica = honest.find(({ self }) => self === member);
      if (replica === undefined || !this.#mayLoseLog(member)) continue;
      trace.line("!", () => `member ${member} stays down`);
      replica.crash();
      this.#gone.add(member);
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
  }

  /** Returns the verb of what happened; undefined if nothing did. */
  #perform(fault: Fault): FaultVerb | undefined {
    const { honest, network } = this.#world;
    const { verb } = fault;
    const changed = (isChanged: boolean): FaultVerb | undefined => (isChanged ? verb : undefined);
    switch (verb) {
      case "partition": {
        const group = (member: AuthorIndex): number => fault.groups.findIndex((members) => members.includes(member));
        return changed(this.#block((a, b) => group(a) >= 0 && group(b) >= 0 && group(a) !== group(b), true));
      }
      case "aim":
        this.#aims.push({ mark: fault.mark, faults: fault.faults, left: fault.times });
        // Counted when it hits.
        return undefined;
      case "change":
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
        replica.crashAtAction(fault.action, () => this.#restart(replica, fault.restartMs));
        return verb;
      case "fill":
        disk.isFull = true;
        this.#world.events.after(fault.restartMs, () => {
          disk.isFull = false;
          this.#start(replica);
        });
        return verb;
      case "truncate":
      case "wipe": {
        this.#crash(replica, fault.restartMs);
        if (!this.#mayLoseLog(self)) return "crash";
        if (verb === "wipe") disk.replace();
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

  #slow(replica: Replica, { factor, syncMs, turnMs }: Speed): void {
    this.#world.network.slow(replica.self, factor);
    replica.turnMs = turnMs;
    replica.disk.model = { ...this.#disk, syncMs: this.#disk.syncMs + syncMs };
  }

  #crash(replica: Replica, restartMs: Millis, how?: Parameters<Replica["crash"]>[0]): void {
    replica.crash(how);
    this.#restart(replica, restartMs);
  }

  #restart(replica: Replica, restartMs: Millis): void {
    this.#world.events.after(restartMs, () => this.#start(replica));
  }

  #start(replica: Replica): void {
    const { self } = replica;
    if (!this.#gone.has(self) && !this.#retired.has(self) && self < this.operator.roster.nextNumber) replica.start();
  }

  /** Whether one more member may lose a part of its log now. */
  #mayLoseLog(member: AuthorIndex): boolean {
    const faulty = [...this.#lasting, member];
    return this.operator.committees.every((committee) => this.#tolerates(committee, faulty));
  }

  /** The honest members that count against the fault bounds. */
  get #lasting(): readonly AuthorIndex[] {
    for (const lost of this.#incomplete) {
      const availability = this.#world.replicas[lost]!.runtime?.availability;
      if (availability === "ready" || availability === "overloaded") this.#incomplete.delete(lost);
    }
    // A crash can take all records of a new log, and leave a state.
    for (const { isLogComplete, isUp, self } of this.#world.honest)
      if (!isUp && !isLogComplete) this.#incomplete.add(self);
    return [...this.#incomplete, ...this.#gone];
  }

  #tolerates({ fault, members }: Composition, faulty: readonly AuthorIndex[]): boolean {
    const stakeOf = (numbers: readonly AuthorIndex[]): number =>
      members.reduce((sum, { number, stake }) => sum + (numbers.includes(number) ? stake : 0), 0);
    return stakeOf(faulty) <= fault.crash + Math.max(0, fault.byzantine - stakeOf(this.#world.coalition.members));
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

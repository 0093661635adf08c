// Changes the members of the simulated cluster as an operator does: one change at a time, repeated until it has happened.
import { getPublicKey, sign } from "@noble/ed25519";
import {
  applyChange,
  type Change,
  type Composition,
  ConfigurationError,
  defaultCrash,
  type EpochMember,
  encodeCommand,
  equalBytes,
  type MemberNumber,
  memberStatement,
  type Observer,
  OPERATORS_PANEL,
  type Operators,
  type Round,
  toHex,
  totalStake,
} from "@quorate/core";
import { ballotMessage, type Reply, type Roster } from "@quorate/machine";
import { type Words, wordsOf } from "../machine/words.ts";
import type { Rng } from "../rng.ts";
import type { Replica } from "../world/replica.ts";
import { CLUSTER, toyKey, toyKeys } from "../world/toy-crypto.ts";
import type { World } from "../world/world.ts";
import type { Fault } from "./fault.ts";

type Request = Extract<Fault, { readonly verb: "change" | "window" }>;

/**
 * A membership change that the simulated operator is making. `next` returns the command to send now, or undefined if the operator
 * only has to wait.
 */
interface Task {
  readonly after: Composition;
  isDone(roster: Roster): boolean;
  next(roster: Roster): Words | undefined;
}

const POLL_MS = 10;
/** The time after which the operator resends a command that has no answer. */
const REPEAT_MS = 3_000;
/** The time for which a member must be dead before a spare replaces it. */
export const SPARE_AFTER_MS = 200;
const TOKEN = toyKey(255, 0);

const SECRET_KEY = new Uint8Array(32).fill(0x0b);
let operators: Operators | undefined;

/**
 * Returns the keys and the threshold of the operators, the panel that must approve membership changes in Byzantine mode. In
 * simulated clusters, the simulated operator is its only voter.
 */
export function operatorsOfSimulator(): Operators {
  operators ??= { keys: [toHex(getPublicKey(SECRET_KEY))], threshold: 1 };
  return operators;
}

export class Operator {
  readonly #world: World;
  readonly #rng: Rng;
  readonly #isTolerated: (composition: Composition) => boolean;
  readonly #requests: Request[] = [];
  #task: Task | undefined;
  #repeatAt = 0;
  /**
   * The committees that may still need a quorum. The injected faults must not exceed what any of them tolerates. The list has all
   * committees since the last moment at which every member of the then newest epoch was running that epoch.
   */
  #open: Composition[];
  /**
   * The newest list of members, learners and observers that any honest replica has, with the index of the commit at which it was
   * read.
   */
  #newest: { readonly index: number; readonly roster: Roster };
  #isPolling = false;
  /** The number of completed membership changes. */
  changes = 0;

  /**
   * Creates the simulated operator, which changes the members. It begins a change only if `isTolerated` returns that the
   * resulting committee would work despite the members that have lost data or stay faulty.
   */
  constructor(world: World, isTolerated: (composition: Composition) => boolean) {
    this.#world = world;
    this.#rng = world.rng.fork("operator");
    this.#isTolerated = isTolerated;
    this.#open = [world.first];
    this.#newest = { index: 0, roster: world.honest[0]!.machine.membership };
  }

  get isBusy(): boolean {
    return this.#task !== undefined;
  }

  get roster(): Roster {
    for (const { index, machine } of this.#world.honest)
      if (index > this.#newest.index && !machine.isApplying) this.#newest = { index, roster: machine.membership };
    return this.#newest.roster;
  }

  get committees(): readonly Composition[] {
    const { roster } = this;
    const runs = ({ number }: EpochMember): boolean => {
      const { runtime } = this.#world.replicas[number]!;
      return runtime?.epoch.epoch === roster.epoch && runtime.status().round > 0;
    };
    if (!this.isBusy && roster.members.every(runs)) this.#open = [roster];
    const spares = [...roster.learners, ...roster.invitations].filter(({ spareAfterMs }) => spareAfterMs > 0);
    if (spares.length === 0) return this.#open;
    // Each of these replicas can get any seat at any time.
    const stake = Math.max(...roster.members.map((member) => member.stake));
    return [...this.#open, { ...roster, members: [...roster.members, ...spares].map((one) => ({ ...one, stake })) }];
  }

  request(request: Request): void {
    this.#requests.push(request);
    if (!this.#isPolling) this.#poll();
  }

  /**
   * Discards the requested changes of the members that the simulated operator has not begun yet. A change that is in progress
   * continues.
   */
  dropRequests(): void {
    this.#requests.length = 0;
  }

  #poll(): void {
    const { roster } = this;
    if (this.#task?.isDone(roster) === true) {
      this.#task = undefined;
      this.changes += 1;
    }
    while (this.#task === undefined && this.#requests.length > 0) this.#begin(this.#requests.shift()!, roster);
    const words = this.#world.now < this.#repeatAt ? undefined : this.#task?.next(roster);
    if (words !== undefined) this.#submit(words, roster);
    this.#isPolling = this.isBusy;
    if (this.#isPolling) this.#world.events.after(POLL_MS, () => this.#poll());
  }

  #submit(words: Words, { fault, members }: Roster): void {
    const replica = this.#rng.pick(
      this.#world.honest.filter(({ self }) => members.some(({ number }) => number === self)),
    );
    const task = this.#task;
    if (fault.byzantine === 0 || words[0] === "MEMBER.JOIN") this.#send(replica, words, () => undefined);
    else
      this.#send(replica, ["VOTE.OPEN", OPERATORS_PANEL, "change", 2 ** 31, "THEN", words.length, ...words], (id) => {
        if (id.kind === "integer" && task === this.#task) this.#approve(replica, Number(id.value));
      });
  }

  #approve(replica: Replica, id: number): void {
    const answer = replica.machine.query(wordsOf(["VOTE.GET", id]), 0);
    const fields = "reply" in answer && answer.reply.kind === "map" ? answer.reply.entries : [];
    const digest = fields.find(([name]) => name.kind === "bulk" && name.value === "digest")?.[1];
    if (digest?.kind !== "bulk") return;
    const voter = `key:${operatorsOfSimulator().keys[0]}`;
    const signature = toHex(sign(ballotMessage(CLUSTER, digest.value, voter, "yes"), SECRET_KEY));
    this.#send(replica, ["VOTE.CAST", id, voter, "yes", "SIGNATURE", signature], () => undefined);
  }

  #send(replica: Replica, words: Words, then: (reply: Reply) => void): void {
    const command = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
    this.#repeatAt = this.#world.now + REPEAT_MS;
    replica.submit(encodeCommand({ ...command, words: wordsOf(words) }), (answer) => {
      this.#repeatAt = 0;
      if (answer.kind === "reply") then(answer.reply);
    });
  }

  #begin(request: Request, roster: Roster): void {
    try {
      const task = request.verb === "window" ? windowTask(request.rounds, roster) : this.#taskOf(request, roster);
      if (task === undefined || !this.#isTolerated(task.after)) return;
      const what =
        request.verb === "window" ? `set the window to ${request.rounds}` : `${request.change} ${request.member}`;
      this.#world.trace.line("!", () => `the operator begins to ${what}`);
      this.#open = [...this.committees, task.after];
      this.#task = task;
      this.#repeatAt = 0;
    } catch (error) {
      if (!(error instanceof ConfigurationError)) throw error;
    }
  }

  #taskOf({ change, member: place }: Extract<Request, { readonly verb: "change" }>, roster: Roster): Task | undefined {
    const member =
      roster.members.find(({ number }) => number === place) ?? roster.members[place % roster.members.length]!;
    const { name, number } = member;
    const find = ({ members }: Roster): EpochMember | undefined => members.find((other) => other.number === number);
    const direct = (made: Change, words: Words, isDone: Task["isDone"]): Task => ({
      after: applyChange(roster, made),
      isDone,
      next: () => [...words, "FORCE"],
    });
    switch (change) {
      case "add":
        return this.#joining(roster, undefined);
      case "spare":
        // A spare could take the seat of a Byzantine member, which could then return in a seat with more stake and exceed the
        // bound.
        if (this.#world.coalition.members.length > 0 && roster.members.some(({ stake }) => stake !== member.stake))
          return undefined;
        return this.#joining(roster, undefined, true);
      case "replace":
        return this.#joining(roster, member);
      case "observe":
      case "feed":
        return this.#observing(roster, change === "feed");
      case "unobserve": {
        const present = roster.observers.filter(({ removedAt }) => removedAt === 0);
        const observer = present.find((other) => other.number === place) ?? present[place % present.length];
        const isRemoved = (other: Observer): boolean => other.number === observer!.number && other.removedAt > 0;
        return (
          observer && {
            after: roster,
            isDone: (now) => now.observers.some(isRemoved),
            next: () => ["MEMBER.REMOVE", observer.name],
          }
        );
      }
      case "remove":
        return direct({ kind: "remove", number }, ["MEMBER.REMOVE", name], (now) => find(now) === undefined);
      case "stake": {
        // Each member gains stake once, so a repeated command changes nothing. Byzantine stake must stay within its bound.
        const stake = (this.#world.first.members[number]?.stake ?? 1) + 1;
        if (member.stake >= stake || this.#world.coalition.members.includes(number)) return undefined;
        const made = { kind: "put", member: { ...member, stake } } as const;
        return direct(made, ["MEMBER.SET", name, "STAKE", stake], (now) => find(now)?.stake === stake);
      }
      case "model": {
        if (this.#world.coalition.members.length > 0) return undefined;
        const byzantine = roster.fault.byzantine > 0 ? 0 : 1;
        const crash = defaultCrash(totalStake(roster.members.map(({ stake }) => stake)), byzantine);
        const named = byzantine === 0 ? [] : ["OPERATORS", 1, ...operatorsOfSimulator().keys];
        return {
          after: applyChange({ ...roster, window: 1 }, { kind: "fault", fault: { crash, byzantine } }),
          isDone: ({ fault }) => fault.byzantine === byzantine,
          // Byzantine mode has no window.
          next: ({ window }) =>
            window > 1 ? ["MEMBER.WINDOW", 1] : ["MEMBER.FAULTS", crash, byzantine, "FORCE", ...named],
        };
      }
      case "rotate": {
        if (member.publicKey[1] !== 0) return undefined;
        const publicKey = toyKey(number, 1);
        const key = toHex(publicKey);
        this.#world.replicas[number]!.publicKeys.push(publicKey);
        const words = ["MEMBER.SET", name, "KEY", key, signed(publicKey, ["key", name, key])];
        const isDone = (now: Roster): boolean => equalBytes(find(now)!.publicKey, publicKey);
        return direct({ kind: "put", member: { ...member, publicKey } }, words, isDone);
      }
    }
  }

  #observing(roster: Roster, isFed: boolean): Task | undefined {
    const number = roster.nextNumber;
    const replica = this.#world.replicas[number];
    if (replica === undefined) return undefined;
    const name = `m${number}`;
    const publicKey = toyKey(number, 0);
    const statement = ["join", name, toHex(publicKey), `${name}:9000`];
    const feeders = roster.observers.filter(
      ({ feeders, removedAt }) => isFed && removedAt === 0 && feeders.length === 0,
    );
    const names = feeders.slice(-2).map((feeder) => feeder.name);
    const from = names.length === 0 ? [] : ["FROM", names.join(",")];
    let isStarted = false;
    return {
      after: roster,
      isDone: () => isStarted,
      next: ({ invitations, observers }) => {
        if (invitations.some((other) => other.number === number))
          return ["MEMBER.JOIN", ...statement.slice(1), signed(TOKEN, statement), signed(publicKey, statement)];
        isStarted = observers.some((other) => other.number === number);
        if (isStarted) replica.start();
        return isStarted ? undefined : ["MEMBER.INVITE", name, toHex(TOKEN), "OBSERVER", ...from, "TTL", 2 ** 31];
      },
    };
  }

  #joining(roster: Roster, replaced: EpochMember | undefined, isSpare = false): Task | undefined {
    const number: MemberNumber = roster.nextNumber;
    const replica = this.#world.replicas[number];
    if (replica === undefined) return undefined;
    const name = `m${number}`;
    const publicKey = toyKey(number, 0);
    const address = `m${number}:9000`;
    const member = { number, name, stake: replaced?.stake ?? 1, publicKey, address, directory: "" };
    const statement = ["join", name, toHex(publicKey), address];
    const has = (list: readonly EpochMember[]): boolean => list.some((other) => other.number === number);
    let isStarted = false;
    return {
      after: isSpare ? roster : applyChange(roster, { kind: "put", member, replaces: replaced?.number }),
      isDone: ({ members }) => has(members) || (isSpare && isStarted),
      next: ({ invitations, learners }) => {
        if (has(invitations))
          return ["MEMBER.JOIN", ...statement.slice(1), signed(TOKEN, statement), signed(publicKey, statement)];
        const replaces = replaced === undefined ? [] : ["REPLACE", replaced.name];
        const spare = isSpare ? ["SPARE", SPARE_AFTER_MS] : [];
        if (!has(learners))
          return ["MEMBER.INVITE", name, toHex(TOKEN), ...replaces, ...spare, "TTL", 2 ** 31, "FORCE"];
        if (!isStarted) replica.start();
        isStarted = true;
        return undefined;
      },
    };
  }
}

const windowTask = (window: Round, roster: Roster): Task => ({
  after: applyChange(roster, { kind: "window", window }),
  isDone: (now) => now.window === window,
  next: () => ["MEMBER.WINDOW", window],
});

export function signed(publicKey: Uint8Array, words: readonly string[]): string {
  return toHex(toyKeys([publicKey]).sign(publicKey, memberStatement(CLUSTER, words)));
}

// The order in which waiting commands enter the log. Users take turns, and so do the connections of one user (deficit round-robin).
//
// Guarantees:
// - The commands of a connection keep their order.
// - A turn lasts for the same load, whatever the number of commands. A user or connection that has used more leaves out turns until
//   it has made up for that. So a pipeline of large commands gets no more than a pipeline of small ones.
// - A new user or connection comes after all that wait, and each round of turns ends. So every command gets its turn, however many
//   commands arrive later.
import type { Submission } from "./submission.ts";

/** The load of one turn (see `TimedWork.load`). At a member's rate limit, a turn lasts 16 ms. */
export const TURN_LOAD: number = 1 / 64;

export interface Queued {
  readonly submission: Submission;
}

/** Returns the connection in whose turns a command enters the log; undefined for the replica's own commands. */
export const connectionOf = ({ connection, origin }: Submission): object | undefined => connection ?? origin;

/** The standing of a user or a connection among those with which it takes turns. */
class Account {
  /** The load that is left of the current turn, or of the next one. A negative credit is a debt. */
  credit: number = TURN_LOAD;
  /** The number of a connection's waiting commands, or of a user's connections that have any. */
  waiting = 0;
  /** The number of commands that have left the queue, and whose charge is not settled. */
  unsettled = 0;
  /** Whether a command has run since the last one left the queue. */
  hasRun = false;

  addCredit(load: number): void {
    this.credit = Math.min(TURN_LOAD, this.credit + load);
  }
}

/** Accounts in the order of their turns. An account stays until it has no commands and no debt. */
class Round<Member extends Account> {
  #accounts = new Set<Member>();
  readonly #onLeave: ((account: Member) => void) | undefined;

  constructor(onLeave?: (account: Member) => void) {
    this.#onLeave = onLeave;
  }

  get accounts(): Iterable<Member> {
    return this.#accounts;
  }

  add(account: Member): void {
    this.#accounts.add(account);
  }

  delete(account: Member): void {
    this.#accounts.delete(account);
  }

  putFirst(accounts: Iterable<Member>): void {
    this.#accounts = new Set([...accounts, ...this.#accounts]);
  }

  /** Returns the account whose turn it is. At least one account must have a waiting command. */
  next(): Member {
    let left = this.#accounts.size;
    let debtMin = Infinity;
    // The iterator also visits the accounts that the loop adds again.
    for (const account of this.#accounts) {
      if (account.waiting > 0 && account.credit > 0) return account;
      this.#accounts.delete(account);
      account.addCredit(TURN_LOAD);
      if (account.waiting > 0) debtMin = Math.min(debtMin, -account.credit);
      if (account.waiting > 0 || account.unsettled > 0 || account.credit <= 0) this.#accounts.add(account);
      else this.#onLeave?.(account);
      if (--left > 0) continue;
      // Skip the rounds in which all waiting accounts would still be in debt.
      if (debtMin > 0) for (const each of this.#accounts) each.addCredit(debtMin);
      left = this.#accounts.size;
      debtMin = Infinity;
    }
    throw new Error("no account has a waiting command");
  }
}

class User<Item> extends Account {
  readonly name: string;
  readonly lanes = new Round<Lane<Item>>();

  constructor(name: string) {
    super();
    this.name = name;
  }
}

interface Link<Item> {
  readonly item: Item;
  next: Link<Item> | undefined;
}

/** The waiting commands of one connection. */
class Lane<Item> extends Account {
  /** The user in whose turns the lane is served: that of its first command. */
  user: User<Item> | undefined;
  #first: Link<Item> | undefined;
  #last: Link<Item> | undefined;

  get first(): Item | undefined {
    return this.#first?.item;
  }

  append(item: Item): void {
    const link = { item, next: undefined };
    if (this.waiting++ === 0) this.#first = link;
    else this.#last!.next = link;
    this.#last = link;
  }

  prepend(item: Item): void {
    this.#first = { item, next: this.#first };
    if (this.waiting++ === 0) this.#last = this.#first;
  }

  shift(): Item {
    const { item, next } = this.#first!;
    this.#first = next;
    if (--this.waiting === 0) this.#last = undefined;
    return item;
  }

  /** Moves the commands that `select` chooses to `removed`. */
  remove(select: Selection<Item>, removed: Item[]): void {
    let kept: Link<Item> | undefined;
    for (let link = this.#first; link !== undefined; link = link.next) {
      const choice = select(link.item);
      if (choice === "keep-rest") return;
      if (choice === "keep") kept = link;
      else {
        removed.push(link.item);
        this.waiting--;
        if (kept === undefined) this.#first = link.next;
        else kept.next = link.next;
      }
    }
    this.#last = kept;
  }
}

/** Decides about a waiting command. `keep-rest` also keeps all later commands of its connection. */
type Selection<Item> = (item: Item) => "remove" | "keep" | "keep-rest";

/** The load that a user and a connection have paid in advance for a command, because its real load is known only afterwards. */
export class Charge {
  readonly #accounts: readonly Account[];
  readonly #load: number;

  constructor(accounts: readonly Account[], load: number) {
    this.#accounts = accounts;
    this.#load = load;
    for (const account of accounts) {
      account.credit -= load;
      account.unsettled++;
      account.hasRun = false;
    }
  }

  /** Replaces the charge by the real load of the command, which is 0 if the command has not run. Call it once. */
  settle(load: number): void {
    for (const account of this.#accounts) {
      account.addCredit(this.#load - load);
      account.unsettled--;
      account.hasRun ||= load > 0;
    }
  }
}

export class FairQueue<Item extends Queued> {
  /** The replica's own commands, which come before all others. */
  readonly #own = new Lane<Item>();
  readonly #lanes = new WeakMap<object, Lane<Item>>();
  readonly #users = new Map<string, User<Item>>();
  #round = this.#newRound();
  #size = 0;

  #newRound(): Round<User<Item>> {
    return new Round(({ name }) => this.#users.delete(name));
  }

  get size(): number {
    return this.#size;
  }

  get hasOwn(): boolean {
    return this.#own.waiting > 0;
  }

  add(item: Item): void {
    const lane = this.#laneOf(item);
    this.#change(lane, () => lane.append(item));
  }

  /**
   * Puts commands that have not run before the others of their connections. Their users and connections get the lost turn back,
   * in the order of `items`, unless another of their commands has run in that turn.
   */
  putBack(items: readonly Item[]): void {
    for (const item of items.toReversed()) {
      const lane = this.#laneOf(item);
      this.#change(lane, () => lane.prepend(item));
    }
    const lanes = new Set(items.map((item) => this.#laneOf(item)));
    lanes.delete(this.#own);
    const byUser = Map.groupBy(lanes, ({ user }) => user!);
    const hasNotRun = ({ hasRun }: Account): boolean => !hasRun;
    for (const [user, own] of byUser) user.lanes.putFirst(own.filter(hasNotRun));
    this.#round.putFirst([...byUser.keys()].filter(hasNotRun));
  }

  /** Removes the command whose turn it is, and charges the load that `estimate` returns for it. The queue must not be empty. */
  take(estimate: (item: Item) => number): { readonly item: Item; readonly load: number; readonly charge: Charge } {
    const user = this.hasOwn ? undefined : this.#round.next();
    const lane = user?.lanes.next() ?? this.#own;
    const item = lane.first!;
    this.#change(lane, () => lane.shift());
    const load = estimate(item);
    return { item, load, charge: new Charge(user === undefined ? [] : [user, lane], load) };
  }

  /** Removes the commands that `select` chooses. The result has the commands of each connection in their order. */
  remove(select: Selection<Item>): Item[] {
    const removed: Item[] = [];
    const lanes = [...this.#round.accounts].flatMap((user) => [...user.lanes.accounts]);
    for (const lane of [this.#own, ...lanes]) this.#change(lane, () => lane.remove(select, removed));
    return removed;
  }

  /** Cancels all debts. The queue must be empty, and all charges settled. */
  forgive(): void {
    if (this.#users.size === 0) return;
    this.#users.clear();
    this.#round = this.#newRound();
  }

  #laneOf({ submission }: Item): Lane<Item> {
    const connection = connectionOf(submission);
    if (connection === undefined) return this.#own;
    let lane = this.#lanes.get(connection);
    if (lane === undefined) this.#lanes.set(connection, (lane = new Lane()));
    return lane;
  }

  /** Changes the commands of a lane, and then files the lane under the user of its first command. */
  #change(lane: Lane<Item>, change: () => void): void {
    const { user: before, waiting } = lane;
    change();
    this.#size += lane.waiting - waiting;
    if (lane === this.#own) return;
    if (waiting > 0) before!.waiting--;
    if (lane.first === undefined) return;
    const { submission } = lane.first;
    const user = this.#userOf(submission.turnUser ?? submission.user);
    user.waiting++;
    user.lanes.add(lane);
    if (user === before) return;
    // A debt concerns only the connections among which it arose.
    before?.lanes.delete(lane);
    lane.user = user;
    lane.credit = TURN_LOAD;
    lane.hasRun = false;
  }

  #userOf(name: string): User<Item> {
    let user = this.#users.get(name);
    if (user === undefined) {
      this.#users.set(name, (user = new User(name)));
      this.#round.add(user);
    }
    return user;
  }
}

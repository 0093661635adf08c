// Tells servers when a user loses access. A command is checked when it runs, but a subscription or a wait outlasts that check.
import {
  ALL_CHANNELS_RULE,
  ALL_KEYS_RULE,
  ByteMap,
  DEFAULT_USER,
  OPEN_USER,
  type Selector,
  type User,
} from "@quorate/machine";
import type { ReplicaApi } from "../replica-api.ts";
import type { KnownUser, UserDirectory } from "./user-directory.ts";

interface Observed {
  /** The user's secrets and permissions as of the last check for changes. Undefined if the user did not exist. */
  user: KnownUser | undefined;
  readonly listeners: Set<() => void>;
}

export class Revocations {
  readonly #users: UserDirectory;
  readonly #observed = new ByteMap<Observed>();
  #revision: number | undefined;

  /**
   * Starts to watch the commits for changes of users. Create this object before the servers, so that its commit listener runs
   * before theirs.
   */
  constructor(replica: ReplicaApi, users: UserDirectory) {
    this.#users = users;
    replica.onCommit(() => this.#check());
  }

  listen(name: string, listener: () => void): () => void {
    if (this.#observed.size === 0) this.#revision = this.#users.revision;
    const observed = this.#observed.get(name) ?? { user: this.#find(name), listeners: new Set() };
    this.#observed.set(name, observed);
    observed.listeners.add(listener);
    return () => {
      if (observed.listeners.delete(listener) && observed.listeners.size === 0) this.#observed.delete(name);
    };
  }

  #find(name: string): KnownUser | undefined {
    return this.#users.find(name || DEFAULT_USER);
  }

  #check(): void {
    if (this.#observed.size === 0) return;
    const { revision } = this.#users;
    if (revision === undefined || revision === this.#revision) return;
    this.#revision = revision;
    // Without users, nothing is revoked. This is the first state of a replica that had none.
    if (revision === 0) return;
    for (const [name, observed] of [...this.#observed]) {
      const before = observed.user;
      observed.user = this.#find(name);
      const isClosed = name === "" && observed.user?.nopass !== true;
      const isSignedOut = before && observed.user && this.#users.endsSignIns(before, observed.user);
      if (isClosed || isSignedOut || hasLost(before ?? (name === "" ? EVERYTHING : undefined), observed.user))
        for (const listener of [...observed.listeners]) listener();
    }
  }
}

const EVERYTHING: User = { ...OPEN_USER, name: DEFAULT_USER, stepsMax: 0, tenant: 0 };

const isWithin = (part: readonly string[], whole: readonly string[]): boolean =>
  part.every((each) => whole.includes(each));

/**
 * Whether a change of a user removes a secret or a permission, or disables the user. The comparison of rules is conservative:
 * unless the new rules clearly allow everything that the old ones did, the result is true.
 */
function hasLost(before: User | undefined, after: User | undefined): boolean {
  if (after?.enabled !== true) return true;
  if (before === undefined) return false;
  return !(
    (after.nopass || (!before.nopass && isWithin(before.passwords, after.passwords))) &&
    isWithin(before.tokens, after.tokens) &&
    before.tenant === after.tenant &&
    before.selectors.every((selector, at) => covers(after.selectors[at], selector))
  );
}

function covers(after: Selector | undefined, { channels, commands, keys }: Selector): boolean {
  if (after === undefined) return false;
  const isExtended = after.commands.every((rule, at) =>
    at < commands.length ? rule === commands[at] : rule[0] === "+",
  );
  return (
    (after.commands.join() === "+@all" || (isExtended && after.commands.length >= commands.length)) &&
    (after.keys.includes(ALL_KEYS_RULE) || isWithin(keys, after.keys)) &&
    (after.channels.includes(ALL_CHANNELS_RULE) || isWithin(channels, after.channels))
  );
}

// The keys of users, and the members to which users are bound. `features/replies/admission.ts` enforces both.
//
// A cluster is guarded if it is in Byzantine mode and has users. Only leaving Byzantine mode ends that.
//
// A binding names a seat. The seat of a member is its number, or the seat of the member of the same name that it has replaced. So a
// member that only takes the name of a removed one gets none of its users.
import type { MemberNumber, SignInStamp } from "@quorate/core";
import { type ByteString, utf8 } from "../base/byte-string.ts";
import { packList, sized, Unpacker, varint } from "../base/packing.ts";
import type { Members } from "../cluster/members.ts";
import type { Batch } from "../store/batch.ts";
import { SYSTEM } from "./principals.ts";
import type { Users } from "./users.ts";

export interface Binding {
  readonly name: ByteString;
  readonly seat: number;
}

/** A user has keys or bindings, never both. */
export interface Trust {
  /** Ed25519 public keys, in hex. */
  readonly keys: readonly ByteString[];
  readonly bindings: readonly Binding[];
}

export const NO_TRUST: Trust = { keys: [], bindings: [] };

interface GuardParts {
  readonly batch: Batch;
  readonly members: Members;
  readonly users: Users;
}

const TRUST = "ak";
const SEAT = "as";

export class Guard {
  /** The commands that this process has refused, by the name of their author. */
  readonly refused: Map<string, number> = new Map();
  readonly #parts: GuardParts;
  /** Valid while its record is the current one. */
  #decoded: { readonly record: ByteString; readonly trust: Trust } | undefined;

  constructor(parts: GuardParts) {
    this.#parts = parts;
  }

  get isOn(): boolean {
    return this.#parts.members.isByzantine && this.#parts.users.revision > 0;
  }

  /** Costs no steps, because the record has a small limit. */
  trustOf(user: string): Trust {
    const record = this.#parts.batch.peek(TRUST + utf8(user));
    if (record === undefined) return NO_TRUST;
    if (this.#decoded?.record !== record) this.#decoded = { record, trust: this.#unpack(record) };
    return this.#decoded.trust;
  }

  isBound(user: string, member: MemberNumber): boolean {
    const seat = this.seatOf(member);
    return this.trustOf(user).bindings.some((binding) => binding.seat === seat);
  }

  setTrust(user: ByteString, { bindings, keys }: Trust): void {
    const { batch, members, users } = this.#parts;
    if (this.trustOf(user).keys.some((key) => !keys.includes(key))) users.revoke(user);
    const bound = bindings.map(({ name, seat }) => sized(name) + varint(seat)).join("");
    if (keys.length + bindings.length > 0) batch.put(TRUST + user, sized(members.cluster.id) + packList(keys) + bound);
    else if (batch.peek(TRUST + user) !== undefined) batch.delete(TRUST + user);
  }

  /**
   * Whether a server would let the client in again, or the sign-in outlasts the changes since its stamp. `SYSTEM` is a client of a
   * cluster that had no users. Costs no steps.
   */
  holdsSignIn(user: string, { isConfirmed, usersRevision }: SignInStamp): boolean {
    const { users } = this.#parts;
    if (users.revision <= usersRevision) return true;
    if (user === SYSTEM) return users.isDefaultUnlimited && !this.isOn;
    return (users.idOf(user) ?? 0) <= usersRevision && (isConfirmed || users.revokedAt(user) <= usersRevision);
  }

  /** Whether the user must not use the category `admin`, although its permissions may include it. */
  isBarredFromAdministration(user: string): boolean {
    return this.isOn && !this.hasKeys(user);
  }

  /** Whether a member in Byzantine mode needs a signature of this user to write a command in its name. */
  hasKeys(user: string): boolean {
    return this.trustOf(user).keys.length > 0;
  }

  seatOf(member: MemberNumber): number {
    const record = this.#parts.batch.peek(this.#seatKey(member));
    return record === undefined ? member : new Unpacker(record).varint();
  }

  passSeat(from: MemberNumber, to: MemberNumber): void {
    this.#parts.batch.put(this.#seatKey(to), varint(this.seatOf(from)));
  }

  #seatKey(member: MemberNumber): ByteString {
    return SEAT + varint(member) + this.#parts.members.cluster.id;
  }

  /** In the backup of another cluster, the numbers mean other members. There, a binding counts for the first member of its name. */
  #unpack(record: ByteString): Trust {
    const { first, id } = this.#parts.members.cluster;
    const from = new Unpacker(record);
    const [cluster, keys] = [from.sized(), from.list()];
    const bindings: Binding[] = [];
    while (!from.done) {
      const [name, stored] = [from.sized(), from.varint()];
      const seat = cluster === id ? stored : first.members.find((member) => member.name === name)?.number;
      if (seat !== undefined) bindings.push({ name, seat });
    }
    return { keys, bindings };
  }
}

// The keys of users, and the members to which users are bound. `features/replies/admission.ts` enforces both.
//
// A cluster is in signed-command mode if it is in Byzantine mode and has users. Only leaving Byzantine mode ends that.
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

/**
 * How a user's commands are authenticated in signed-command mode: by the user's public keys, or by the members to which the user
 * is bound. A user never has both.
 */
export interface Trust {
  /** The user's Ed25519 public keys, in hex. */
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
  /**
   * The number of commands that this process has refused under the rules of signed-command mode, by the name of the member whose
   * block contained them.
   */
  readonly refused: Map<string, number> = new Map();
  readonly #parts: GuardParts;
  /**
   * A cache of the last record with a user's keys and bindings that was decoded. It is used only if the requested record is equal
   * to `record`.
   */
  #decoded: { readonly record: ByteString; readonly trust: Trust } | undefined;

  constructor(parts: GuardParts) {
    this.#parts = parts;
  }

  get isOn(): boolean {
    return this.#parts.members.isByzantine && this.#parts.users.revision > 0;
  }

  /**
   * Returns a user's public keys, and the members to which the user is bound. It costs no steps, because the record has a small
   * size limit.
   */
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
   * Whether a client's sign-in as `user` is still valid. The check costs no steps. `usersRevision` is the version of the users
   * that the server had read when it authenticated the client.
   *
   * The sign-in has ended if the user with this name was created after that version. If that version may have been out of date
   * (`isConfirmed` is false), the sign-in has also ended if the user has lost a secret since.
   *
   * A client that connected while the cluster had no users is signed in as `SYSTEM`. That sign-in stays valid as long as clients
   * may do everything without signing in, and the cluster is not in signed-command mode.
   */
  holdsSignIn(user: string, { isConfirmed, usersRevision }: SignInStamp): boolean {
    const { users } = this.#parts;
    if (users.revision <= usersRevision) return true;
    if (user === SYSTEM) return users.isDefaultUnlimited && !this.isOn;
    return (users.idOf(user) ?? 0) <= usersRevision && (isConfirmed || users.revokedAt(user) <= usersRevision);
  }

  /**
   * Whether the user must not run commands of the category `admin`, even if its permissions include them. In signed-command mode,
   * this applies to every user without a signing key.
   */
  isBarredFromAdministration(user: string): boolean {
    return this.isOn && !this.hasKeys(user);
  }

  /** Whether the user has public keys. If so, in Byzantine mode, a command in this user's name needs the user's signature. */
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

  /**
   * Decodes the record with a user's public keys and the members to which the user is bound. The record identifies members by
   * number. If it comes from another cluster's backup, those numbers mean other members here, so the user is bound to this
   * cluster's initial members of the same names instead.
   */
  #unpack(record: ByteString): Trust {
    const { first, id } = this.#parts.members.cluster;
    const from = new Unpacker(record);
    const cluster = from.sized();
    const keys = from.list();
    const bindings: Binding[] = [];
    while (!from.done) {
      const name = from.sized();
      const stored = from.varint();
      const seat = cluster === id ? stored : first.members.find((member) => member.name === name)?.number;
      if (seat !== undefined) bindings.push({ name, seat });
    }
    return { keys, bindings };
  }
}

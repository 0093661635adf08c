// Suspended work: work that has failed, and that would otherwise run again in each commit. It does not run until an administrator
// retries or drops it. A skip can also suspend a command, a user, or a whole kind of work (features/work/).
//
//   z n number       subject, kind, tenant, commit and error
//   z s subject      number
//   z e              the log time and the number of each suspension that ends by itself, earliest first
import type { CommitIndex, Millis } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments } from "../base/command.ts";
import { endOf, hash48 } from "../base/layout.ts";
import { packReply, shortened, unpackReply } from "../base/pack-reply.ts";
import { readU48, sized, Unpacker, u48, varint } from "../base/packing.ts";
import type { Reply } from "../base/reply.ts";
import type { Batch } from "../store/batch.ts";
import { STORE_KEY_BYTES_MAX } from "../store/store.ts";
import type { Meta } from "./meta.ts";

export interface Suspension {
  /** The serial number of the suspension. It is never reused. */
  readonly number: number;
  /**
   * The identifier of the work that has failed and is suspended: the key of a deadline, or a value from `SUBJECTS` or
   * `commandSubject` for other work.
   */
  readonly subject: ByteString;
  /** The kind of the suspended work as operators see it, such as `eviction` or the name of a kind of deadline. */
  readonly kind: string;
  readonly tenant: number;
  readonly commit: CommitIndex;
  readonly error: Reply;
}

/**
 * The identifiers of the kinds of background work other than deadlines. If such work fails, the state machine suspends it: it
 * stores a record with the work's identifier, and does not run the work while that record exists.
 *
 * For a suspended deadline, the record has the deadline's store key instead. That key begins with a different letter than these
 * identifiers, so the two cannot collide.
 */
export const SUBJECTS = {
  eviction: "e",
  garbage: "g",
  module: (name: string): ByteString => `m${name}`,
  derivedIndex: (id: number): ByteString => `p${id}`,
  /** The commands of one user, and its deadlines that run commands. */
  user: (id: number): ByteString => `u${id}`,
  /** All work of one kind. */
  kind: (kind: string): ByteString => `k${kind}`,
  /** The work of one kind in one tenant, or outside of all tenants if `tenant` is 0. */
  kindOfTenant: (kind: string, tenant: number): ByteString => `t${varint(tenant)}${kind}`,
} as const;

const COMMAND = "c";
const LABEL_AT = COMMAND.length + 3 * 6;
const LABEL_BYTES_MAX = 128;

/**
 * Returns the identifier of a command, or of the commands of a transaction. `label` describes them for operators.
 *
 * While a command is suspended, each command of the log is hashed without a charge. So the hash is fast, and not cryptographic. A
 * collision only refuses another command with the same user, database and label.
 */
export function commandSubject(
  user: number,
  database: number,
  commands: readonly Arguments[],
  label: ByteString,
): ByteString {
  // A hash for each short word would take long, and a copy of each long word would take much memory.
  const shorten = (word: ByteString): ByteString => (word.length > LABEL_BYTES_MAX ? hash48(word) : word);
  const hash = hash48(commands.map((words) => words.map(shorten).join("\xfe")).join("\xff"));
  return COMMAND + u48(user) + u48(database) + hash + label.slice(0, LABEL_BYTES_MAX);
}

/** Returns the label of a result of `commandSubject`, and undefined for any other subject. */
export const commandLabel = (subject: ByteString): ByteString | undefined =>
  subject[0] === COMMAND ? subject.slice(LABEL_AT) : undefined;

const BY_NUMBER = "zn";
const BY_SUBJECT = "zs";
const ENDS = "ze";
const END_BYTES = 12;
/** The maximum number of suspensions that end by themselves. With this many, their list is still a small record. */
const ENDS_MAX = 256;
export const SUBJECT_BYTES_MAX: number = STORE_KEY_BYTES_MAX - BY_SUBJECT.length;

export class Suspensions {
  readonly #batch: Batch;
  readonly #meta: Meta;

  constructor(batch: Batch, meta: Meta) {
    this.#batch = batch;
    this.#meta = meta;
  }

  /** Whether the work with the identifier `subject` is suspended because it has failed. Costs no steps. */
  has(subject: ByteString): boolean {
    return this.#meta.suspendedCount > 0 && this.#batch.peek(BY_SUBJECT + subject) !== undefined;
  }

  /** Whether all work of this kind is suspended for this tenant. Costs no steps. */
  hasKind(kind: string, tenant: number): boolean {
    if (this.#meta.suspendedCount === 0) return false;
    return this.has(SUBJECTS.kind(kind)) || this.has(SUBJECTS.kindOfTenant(kind, tenant));
  }

  /** Whether the user with this id is suspended. Costs no steps. */
  hasUser(id: number): boolean {
    return this.#meta.suspendedCount > 0 && this.has(SUBJECTS.user(id));
  }

  /** The log time at which the next suspension ends by itself; `Infinity` if there is none. Costs no steps. */
  get nextEnd(): Millis {
    const ends = this.#meta.suspendedCount === 0 ? undefined : this.#batch.peek(ENDS);
    return ends === undefined ? Infinity : readU48(ends, 0);
  }

  add({ subject, kind, tenant, commit, error }: Omit<Suspension, "number">): void {
    this.remove(subject);
    const number = u48(++this.#meta.lastSuspension);
    const origin = sized(subject) + sized(kind) + varint(tenant) + varint(commit);
    this.#batch.put(BY_NUMBER + number, origin + packReply(shortened(error)));
    this.#batch.put(BY_SUBJECT + subject, number);
    this.#meta.suspendedCount++;
  }

  /** Adds a suspension that ends by itself. If there are too many of those, the earliest one ends now. */
  addUntil(suspension: Omit<Suspension, "number">, until: Millis): void {
    this.add(suspension);
    if (this.#ends.length === ENDS_MAX) this.#removeEarliest();
    this.#setEnds([...this.#ends, u48(until) + u48(this.#meta.lastSuspension)].sort());
  }

  /** Removes the suspensions whose time is over. */
  removeEnded(): void {
    while (this.nextEnd <= this.#meta.time) this.#removeEarliest();
  }

  remove(subject: ByteString): void {
    if (!this.has(subject)) return;
    const number = this.#batch.peek(BY_SUBJECT + subject)!;
    if (this.nextEnd !== Infinity) this.#setEnds(this.#ends.filter((end) => !end.endsWith(number)));
    this.#batch.delete(BY_NUMBER + number);
    this.#batch.delete(BY_SUBJECT + subject);
    this.#meta.suspendedCount--;
  }

  read(number: number): Suspension | undefined {
    return this.list(number - 1, 1).find((each) => each.number === number);
  }

  /** Returns up to `limit` suspensions with a number above `after`, oldest first. */
  list(after: number, limit: number): readonly Suspension[] {
    const page = this.#batch.range({ from: BY_NUMBER + u48(after + 1), to: endOf(BY_NUMBER), limit });
    return page.map(([key, record]) => {
      const from = new Unpacker(record);
      const origin = { subject: from.sized(), kind: from.sized(), tenant: from.varint(), commit: from.varint() };
      return { number: readU48(key, BY_NUMBER.length), ...origin, error: unpackReply(from.rest()) };
    });
  }

  firstSubject(prefix: ByteString): ByteString | undefined {
    const from = BY_SUBJECT + prefix;
    return this.#batch.range({ from, to: endOf(from), limit: 1 })[0]?.[0].slice(BY_SUBJECT.length);
  }

  get #ends(): readonly ByteString[] {
    const ends = this.#batch.peek(ENDS) ?? "";
    return Array.from({ length: ends.length / END_BYTES }, (_, at) => ends.slice(at * END_BYTES, (at + 1) * END_BYTES));
  }

  #setEnds(ends: readonly ByteString[]): void {
    if (ends.length === 0) this.#batch.delete(ENDS);
    else this.#batch.put(ENDS, ends.join(""));
  }

  #removeEarliest(): void {
    this.remove(this.read(readU48(this.#ends[0]!, END_BYTES / 2))!.subject);
  }
}

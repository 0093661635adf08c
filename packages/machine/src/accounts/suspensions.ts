// Suspended work: work that has failed, and that would otherwise run again in each commit. It does not run until an administrator
// retries or drops it.
//
//   z n number       subject, kind, tenant, commit and error
//   z s subject      number
import type { CommitIndex } from "@quorate/core";
import type { ByteString } from "../base/byte-string.ts";
import { endOf } from "../base/layout.ts";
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
   * The identifier of the work that has failed and is suspended: the key of a deadline, or a value from `SUBJECTS` for other
   * work.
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
} as const;

const BY_NUMBER = "zn";
const BY_SUBJECT = "zs";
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

  add({ subject, kind, tenant, commit, error }: Omit<Suspension, "number">): void {
    this.remove(subject);
    const number = u48(++this.#meta.lastSuspension);
    const origin = sized(subject) + sized(kind) + varint(tenant) + varint(commit);
    this.#batch.put(BY_NUMBER + number, origin + packReply(shortened(error)));
    this.#batch.put(BY_SUBJECT + subject, number);
    this.#meta.suspendedCount++;
  }

  remove(subject: ByteString): void {
    if (!this.has(subject)) return;
    this.#batch.delete(BY_NUMBER + this.#batch.peek(BY_SUBJECT + subject)!);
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
}

// Submits the commands of key users. In a guarded cluster, the author of a block pays for each command in it.
//
// A Byzantine member can repeat a key user's sign-in here, and knows all signed commands of the log. An observer can forward
// commands without a sign-in. Neither may use up the rate limit of this member, or make it look like a forger. So a command needs a
// valid signature, and its repetitions are limited.
import { toHex, unsignedCommand, userCommandStatement } from "@quorate/core";
import { byteString, guardErrors, payloadBytes } from "@quorate/machine";
import type { Outcome, ReplicaApi, Submission } from "../replica-api.ts";
import { isGuarded, isSignedBy, keysOfUser } from "./guarded.ts";

/** Of one signature. All expired commands together have as many in a second. */
const SUBMISSIONS_MAX = 8;
/** An expired command counts once for so many bytes. */
const EXPIRED_BYTES = 16 * 1024;
const REMEMBERED_MAX = 100_000;
const REPEATED = "INDETERMINATE the signed command was repeated too often, or has expired; read its result";

export class SignedCommands {
  readonly #replica: ReplicaApi;
  /** The submissions of each signature, and of expired commands by the second. `#older` is forgotten when `#newer` is full. */
  #newer = new Map<string | number, number>();
  #older = new Map<string | number, number>();

  constructor(replica: ReplicaApi) {
    this.#replica = replica;
  }

  submit(submission: Submission, answer: (outcome: Outcome) => void): void {
    const replica = this.#replica;
    const refuse = (text: string): void =>
      answer({ kind: "reply", reply: { kind: "error", text }, index: 0, block: undefined });
    if (replica.epoch.fault.byzantine === 0 || !isGuarded(replica)) replica.submit(submission, answer);
    else if (!this.#isSigned(submission)) refuse(guardErrors.guardSignature.reply().text);
    else if (!this.#submitCounted(submission, answer)) refuse(REPEATED);
  }

  #isSigned({ clientSignature, notAfter, session, user, words }: Submission): boolean {
    if (clientSignature === undefined) return false;
    const unsigned = unsignedCommand({ words, notAfter, session, user });
    const statement = userCommandStatement(toHex(this.#replica.genesisHash), unsigned);
    return isSignedBy(keysOfUser(this.#replica, user), statement, clientSignature);
  }

  /** Returns false at the limit. */
  #submitCounted(submission: Submission, answer: (outcome: Outcome) => void): boolean {
    const now = this.#replica.now();
    const isExpired = submission.notAfter < now;
    const id = isExpired ? Math.floor(now / 1000) : byteString(submission.clientSignature!.subarray(0, 16));
    const count = isExpired ? Math.ceil(payloadBytes(submission.words) / EXPIRED_BYTES) : 1;
    if (this.#countOf(id) + count > SUBMISSIONS_MAX) return false;
    this.#add(id, count);
    this.#replica.submit(submission, (outcome) => {
      // A client repeats its command while the replica is overloaded, or has no quorum.
      if (outcome.kind === "refused") this.#add(id, -count);
      answer(outcome);
    });
    return true;
  }

  #countOf(id: string | number): number {
    return this.#newer.get(id) ?? this.#older.get(id) ?? 0;
  }

  #add(id: string | number, count: number): void {
    this.#newer.set(id, this.#countOf(id) + count);
    if (this.#newer.size >= REMEMBERED_MAX) [this.#older, this.#newer] = [this.#newer, new Map()];
  }
}

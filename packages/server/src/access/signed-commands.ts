// Submits the commands of key users. In signed-command mode, the author of a block pays for each command in it.
//
// A Byzantine member can repeat a key user's sign-in here, and knows all signed commands of the log. An observer can forward
// commands without a sign-in. Neither may use up the rate limit of this member, or make it look like a forger. So a command needs a
// valid signature, and its repetitions are limited.
import { toHex, unsignedCommand, userCommandStatement } from "@quorate/core";
import { byteString, payloadBytes, signedModeErrors } from "@quorate/machine";
import type { Outcome, ReplicaApi, Submission } from "../replica-api.ts";
import { hasSignedCommands, isSignedBy, keysOfUser } from "./signed-command-mode.ts";

/**
 * The maximum number of times that this replica submits the same signed command. The same number also limits the signed commands
 * that the replica submits per second although their expiry time has already passed, for all users together.
 */
const SUBMISSIONS_MAX = 8;
/**
 * For the limit on how many expired signed commands are submitted per second, a command counts once for each this many bytes of
 * its size.
 */
const EXPIRED_BYTES = 16 * 1024;
const REMEMBERED_MAX = 100_000;
const REPEATED = "INDETERMINATE the signed command was repeated too often, or has expired; read its result";

export class SignedCommands {
  readonly #replica: ReplicaApi;
  /**
   * How often this replica has submitted signed commands, for enforcing the limit `SUBMISSIONS_MAX`. A signed command that has
   * not expired has its own count, whose key is the first 16 bytes of its signature. All expired commands that are submitted in
   * the same second share one count, whose key is that second. To bound the memory, this map replaces `#older` when it is full,
   * and the counts that were in `#older` are forgotten.
   */
  #newer = new Map<string | number, number>();
  #older = new Map<string | number, number>();

  constructor(replica: ReplicaApi) {
    this.#replica = replica;
  }

  submit(submission: Submission, answer: (outcome: Outcome) => void): void {
    const replica = this.#replica;
    const refuse = (text: string): void =>
      answer({ kind: "reply", reply: { kind: "error", text }, index: 0, block: undefined });
    if (replica.epoch.fault.byzantine === 0 || !hasSignedCommands(replica)) replica.submit(submission, answer);
    else if (!this.#isSigned(submission)) refuse(signedModeErrors.signedModeSignature.reply().text);
    else if (!this.#submitCounted(submission, answer)) refuse(REPEATED);
  }

  #isSigned({ clientSignature, notAfter, session, user, words }: Submission): boolean {
    if (clientSignature === undefined) return false;
    const unsigned = unsignedCommand({ words, notAfter, session, user });
    const statement = userCommandStatement(toHex(this.#replica.genesisHash), unsigned);
    return isSignedBy(keysOfUser(this.#replica, user), statement, clientSignature);
  }

  /**
   * Submits a signed command, unless that would exceed a limit, and returns whether it did. There are two limits. This replica
   * submits the same signed command at most `SUBMISSIONS_MAX` times. It also submits at most that many expired signed commands
   * per second, of all users together.
   */
  #submitCounted(submission: Submission, answer: (outcome: Outcome) => void): boolean {
    const now = this.#replica.now();
    const isExpired = submission.notAfter < now;
    const id = isExpired ? Math.floor(now / 1000) : byteString(submission.clientSignature!.subarray(0, 16));
    const count = isExpired ? Math.ceil(payloadBytes(submission.words) / EXPIRED_BYTES) : 1;
    if (this.#countOf(id) + count > SUBMISSIONS_MAX) return false;
    this.#add(id, count);
    this.#replica.submit(submission, (outcome) => {
      // A refused command does not count, because a client repeats its command while the replica is overloaded or has no quorum.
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

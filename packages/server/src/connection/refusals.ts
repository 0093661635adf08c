// Reports to the audit log the commands that a server refuses for lack of a permission. The state machine never sees those
// commands.
//
// A report has the name of the command and at most one further word, so no secret enters the log. A report is sent once, and is
// lost without a quorum.
//
// In signed-command mode, a member reports only for its own users. The signed command of a key user goes to the log instead, where
// the machine refuses and records it.
import {
  type Attempt,
  attemptIn,
  byteString,
  bytesOf,
  compileRules,
  coversRefused,
  type KeyTest,
  REFUSAL_WINDOW_MS,
  REFUSALS_MAX,
  REPORT_REFUSAL,
  utf8,
} from "@quorate/machine";
import { speaksFor } from "../access/signed-command-mode.ts";
import type { ReplicaApi } from "../replica-api.ts";
import type { Entry } from "./entry.ts";

/**
 * The length to which each word of a refused command is cut before the command is compared with the audit rules. It is longer
 * than any key.
 */
const WORD_BYTES_MAX = 2048;
const WORDS_MAX = 1024;
const REPORT_MS = 10_000;

export class Refusals {
  readonly #replica: ReplicaApi;
  #window = 0;
  /** For each user, the number of refused commands that were reported to the audit log in the current time window. */
  readonly #counts = new Map<string, number>();

  constructor(replica: ReplicaApi) {
    this.#replica = replica;
  }

  /**
   * Handles a command that the server has found to lack a permission, and returns what the caller must do with it. If it is an
   * administrative command, or a write to a key with an audit rule, the refusal is reported to the audit log.
   *
   * Normally the result is `refuse`. It is `submit` if the command is signed and this member may not act in the user's name, and
   * so cannot report the refusal itself. The caller must then submit the command, so that the state machine refuses it and
   * records that refusal.
   */
  take({ options, user, words }: Entry, database: number, refusal: string): "refuse" | "submit" {
    if (!this.#isDue(user, refusal)) return "refuse";
    const short = words.slice(0, WORDS_MAX).map((word) => byteString(word.subarray(0, WORD_BYTES_MAX)));
    let test: KeyTest | undefined;
    const attempt = attemptIn(this.#replica.commands, short, (key) =>
      coversRefused((test ??= this.#keyTest()), database, key),
    );
    if (attempt === undefined) return "refuse";
    if (options.clientSignature !== undefined && !speaksFor(this.#replica, user)) {
      this.#count(user);
      return "submit";
    }
    this.report(user, database, refusal, attempt);
    return "refuse";
  }

  report(user: string, database: number, refusal: string, [command, subject]: Attempt): void {
    if (!this.#isDue(user, refusal) || !speaksFor(this.#replica, user)) return;
    this.#count(user);
    const words = [REPORT_REFUSAL, utf8(user), String(database), command, ...(subject === undefined ? [] : [subject])];
    this.#replica.submit(
      { words: words.map(bytesOf), user: "", notAfter: this.#replica.now() + REPORT_MS },
      () => undefined,
    );
  }

  #count(user: string): void {
    this.#counts.set(user, (this.#counts.get(user) ?? 0) + 1);
  }

  /**
   * Whether a refused command may be reported to the audit log. The error must be `NOPERM`, and the user must have fewer than
   * `REFUSALS_MAX` reports in the current time window. Clients that have not signed in are not reported, so that they cannot
   * cause writes to the log.
   */
  #isDue(user: string, refusal: string): boolean {
    if (user === "" || !refusal.startsWith("NOPERM")) return false;
    const window = Math.floor(this.#replica.now() / REFUSAL_WINDOW_MS);
    if (window !== this.#window) this.#counts.clear();
    this.#window = window;
    return (this.#counts.get(user) ?? 0) < REFUSALS_MAX;
  }

  #keyTest(): KeyTest {
    const outcome = this.#replica.readStale([bytesOf("AUDIT.RULES")]);
    const items = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
    const rules = items.flatMap((item) => {
      const [pattern, only] = item.kind === "array" ? item.items : [];
      return pattern?.kind === "bulk"
        ? { pattern: pattern.value, database: only?.kind === "integer" ? Number(only.value) : undefined }
        : [];
    });
    return compileRules(rules);
  }
}

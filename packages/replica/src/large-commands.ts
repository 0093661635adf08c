// Submits commands that are larger than a block, in parts. The machine runs the command when it has the last part.
//
// Only a few parts are in flight at a time, so that other commands find room in the blocks between them. The last part is sent
// when all others are in the state: until then the command was certainly not applied.
import { randomBytes } from "node:crypto";
import { checkCommand, commandBytesMax, encodeCommand } from "@quorate/core";
import { bytesOf, extended, type MachineConfig, PART, PARTS_MAX } from "@quorate/machine";
import type { Outcome, RunningReplica, Submission } from "@quorate/server";
import { isExpiry, SEEN_BY_OTHERS } from "./ports/client-command.ts";

const ID_BYTES = 16;
const OPEN_PARTS = 4;
/**
 * A command that is too large for a block is split into parts. This is the number of bytes that each part needs in addition to
 * its share of the command.
 */
const PART_OVERHEAD = 256;
const PART_BYTES_MIN = 64;

type Submit = RunningReplica["submit"];
type Answer = (outcome: Outcome) => void;

export interface LargeCommandOptions {
  /** Submits a command that fits into a block. */
  readonly submit: Submit;
  readonly pausedMs: RunningReplica["pausedMs"];
  readonly payloadBytesMax: number;
  readonly config: MachineConfig;
  /** Whether a Byzantine member that sees parts of the command may find a signature in them that has no expiry time. */
  readonly isCopyable: boolean;
}

/** Whether a command may be too large for a block. */
export function isLarge(submission: Submission, payloadBytesMax: number): boolean {
  return encodedBytesMax(submission) + PART_OVERHEAD > payloadBytesMax;
}

const encodedBytesMax = ({ words, user, session, notAfter, clientSignature }: Submission): number =>
  commandBytesMax({ words, user, session, notAfter, clientSignature });

export function submitInParts(options: LargeCommandOptions, submission: Submission, answer: Answer): void {
  const { words, user, session, notAfter, clientSignature, stamp } = submission;
  const command = { words, user, session, notAfter, clientSignature, stamp };
  const refused = checkCommand(command);
  if (refused !== undefined) {
    answer({ kind: "refused", reason: refused.code === "too-large" ? "too-large" : "bad-command" });
    return;
  }
  const bytes = encodeCommand(command);
  const bytesMax = Math.min(options.config.commandBytesMax, PARTS_MAX * partBytesOf(options));
  if (bytes.length > bytesMax) answer({ kind: "refused", reason: "too-large" });
  else new LargeCommand(options, bytes, submission, answer).start();
}

const partBytesOf = ({ payloadBytesMax }: LargeCommandOptions): number =>
  Math.max(PART_BYTES_MIN, Math.floor(payloadBytesMax / OPEN_PARTS) - PART_OVERHEAD);

class LargeCommand {
  readonly #options: LargeCommandOptions;
  readonly #bytes: Uint8Array;
  readonly #partBytes: number;
  readonly #count: number;
  /** The fields, other than `words`, with which each part of the large command is submitted. */
  readonly #fields: Omit<Submission, "words">;
  readonly #startedAt = performance.now();
  readonly #answer: Answer;
  readonly #id = new Uint8Array(randomBytes(ID_BYTES));
  readonly #isSigned: boolean;
  /**
   * Whether the command is signed, and its parts have begun to be sent. A Byzantine member may then have seen enough parts to
   * submit a copy of the command, so a refusal no longer proves that the command is not applied.
   */
  #canBeCopied = false;
  #sent = 0;
  #accepted = 0;
  #isOver = false;

  constructor(
    options: LargeCommandOptions,
    bytes: Uint8Array,
    { clientSignature, connection, notAfter, origin, pauseMsMax = 0, request, user, waitMsMax }: Submission,
    answer: Answer,
  ) {
    this.#options = options;
    this.#bytes = bytes;
    this.#partBytes = partBytesOf(options);
    this.#count = Math.ceil(bytes.length / this.#partBytes);
    this.#fields = { user: "", turnUser: user, notAfter, origin, connection, pauseMsMax, request, waitMsMax };
    this.#answer = answer;
    this.#isSigned = clientSignature !== undefined || options.isCopyable;
  }

  start(): void {
    this.#sendNext();
    this.#canBeCopied = this.#isSigned;
  }

  #sendNext(): void {
    const last = this.#count - 1;
    while (this.#sent < last && this.#sent - this.#accepted < OPEN_PARTS)
      this.#send(this.#sent, (outcome) => this.#receive(outcome));
    if (this.#sent === last && this.#accepted === last) this.#send(last, (outcome) => this.#end(outcome));
  }

  #send(number: number, answer: Answer): void {
    this.#sent += 1;
    const start = number * this.#partBytes;
    const head = [PART, this.#id, String(number), String(this.#count)] as const;
    const words = [...head.map((word) => (typeof word === "string" ? bytesOf(word) : word))];
    words.push(this.#bytes.subarray(start, start + this.#partBytes));
    const { pausedMs, submit } = this.#options;
    submit(extended({ ...this.#fields, words }, pausedMs(performance.now() - this.#startedAt)), answer);
  }

  #receive(outcome: Outcome): void {
    if (this.#isOver) return;
    if (outcome.kind === "reply" && outcome.reply.kind !== "error") {
      this.#accepted += 1;
      this.#sendNext();
    } else if (outcome.kind === "indeterminate") this.#end({ kind: "refused", reason: "recovering" });
    else this.#end(outcome, true);
  }

  /** `isOfPart` says that the outcome is that of a part before the last one, so that the command has not run. */
  #end(outcome: Outcome, isOfPart = false): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // A refusal promises that the command will never be applied, and this replica cannot promise that for a copy.
    const isRefusal = outcome.kind === "refused" || (this.#options.isCopyable && (isOfPart || isExpiry(outcome)));
    this.#answer(isRefusal && this.#canBeCopied ? SEEN_BY_OTHERS : outcome);
  }
}

// The log as the first replica applied it, with the name, words and reply of each command. Each commit is checked immediately: a
// sequence number of a session is applied once and always has the same reply, and no command is applied after its `notAfter`
// time.
import {
  type AuthorIndex,
  type CommitIndex,
  decodeCommand,
  decodeUtf8,
  isRejection as isUndecodable,
  type Millis,
  OPERATORS_PANEL,
} from "@quorate/core";
import { POSTPONED, packReply, RESUME, type Reply, refusalCode } from "@quorate/machine";
import type { CommandName } from "../checkers/types.ts";
import { type CommandEffect, commandName } from "../workload/workload.ts";
import type { AppliedCommit } from "../world/state.ts";
import { isRefusedForGood, isRejection, replyValue } from "./words.ts";

/** A command that took effect. */
export interface LoggedCommand {
  readonly name: CommandName;
  readonly words: readonly string[];
  readonly index: CommitIndex;
  /**
   * The time from which the command's timeouts, such as a time to live, count. It is the later of the commit's log time and the
   * timestamp of the command's block.
   */
  readonly start: Millis;
  readonly reply: Reply;
}

export class CommandLog {
  readonly #fail: (text: string) => void;
  readonly #waits: (words: readonly Uint8Array[]) => boolean;
  readonly #effects = new Map<CommitIndex, readonly CommandEffect[]>();
  /**
   * The serialized reply of each applied command that belongs to a session, by command name. A repetition of the command must get
   * the same reply.
   */
  readonly #replies = new Map<CommandName, string>();
  /** The commands of sessions that were rejected permanently, and must never be applied later. */
  readonly #rejected = new Set<CommandName>();
  readonly #commands: LoggedCommand[] = [];
  /** Log time of each commit. */
  readonly times: Map<CommitIndex, Millis> = new Map();
  last: CommitIndex = 0;
  /** The number of times that the log contained a command of a session again after it had been applied. */
  repetitions = 0;
  /** The number of commands that the state machine rejected in a commit after their expiry time, `notAfter`. */
  late = 0;
  postponed = 0;

  /** Creates an empty log. `waits` returns whether a command is a blocking one, which may wait for a key. */
  constructor(fail: (text: string) => void, waits: (words: readonly Uint8Array[]) => boolean) {
    this.#fail = fail;
    this.#waits = waits;
  }

  /** The commands that took effect, in order. */
  get commands(): readonly LoggedCommand[] {
    return this.#commands;
  }

  /** Returns the first commit after the commit `after` whose log time has reached the deadline, or undefined if there is none. */
  commitAt(deadline: Millis, after: CommitIndex): CommitIndex | undefined {
    let from = after + 1;
    let to = this.last + 1;
    while (from < to) {
      const middle = (from + to) >> 1;
      if ((this.times.get(middle) ?? 0) >= deadline) to = middle;
      else from = middle + 1;
    }
    return from > this.last ? undefined : from;
  }

  /**
   * Records and checks a commit. Returns, for each of its commands in order, the command's name and whether it took effect for
   * the first time. Blocks of Byzantine members are skipped, because clients send commands only to honest members.
   */
  effects(commit: AppliedCommit, isHonest: (author: AuthorIndex) => boolean): readonly CommandEffect[] {
    const { blocks, index, replies, time } = commit;
    const known = this.#effects.get(index);
    if (known !== undefined) return known;
    this.times.set(index, time);
    this.last = Math.max(this.last, index);
    const effects = blocks.flatMap(({ author, payload, timestamp }, place) =>
      isHonest(author) ? payload.map((bytes, at) => this.#add(bytes, commit, timestamp, replies[place]?.[at])) : [],
    );
    this.#effects.set(index, effects);
    return effects;
  }

  #add(bytes: Uint8Array, { index, time }: AppliedCommit, timestamp: Millis, reply: Reply | undefined): CommandEffect {
    const command = decodeCommand(bytes);
    if (isUndecodable(command) || reply === undefined) {
      return { command: `undecodable in commit ${index}`, fresh: false };
    }
    const name = commandName(command);
    if (reply === POSTPONED) this.postponed += 1;
    if (reply === POSTPONED || name === RESUME) return { command: name, fresh: false };
    // Replicas and the operator repeat these commands until they see the result.
    if (
      /^(MEMBER\.|LEVEL\.|SUBSCRIBERS\.|ETH\.(READY|ATTEST) )/.test(name) ||
      name.startsWith(`VOTE.OPEN ${OPERATORS_PANEL}`)
    )
      return { command: name, fresh: false };
    // The refusal of an ordered command concerns only this attempt.
    if (command.session?.order !== undefined && (isRejection(reply, true) || refusalCode(reply) === "WINDOW"))
      return { command: name, fresh: false };
    const isLate = command.notAfter < time;
    const packed = packReply(reply);
    const before = this.#replies.get(name);
    const isRejected = isRejection(reply, command.session !== undefined);
    if (before !== undefined) {
      if (isRejected) return { command: name, fresh: false };
      this.repetitions += 1;
      if (packed !== before) {
        this.#fail(`the repetition of ${name} in commit ${index} has another reply: ${replyValue(reply)}`);
      }
      return { command: name, fresh: false };
    }
    if (isRejected) {
      this.late += isLate ? 1 : 0;
      if (isRefusedForGood(reply)) this.#rejected.add(name);
      return { command: name, fresh: false };
    }
    // A server repeats a blocking command until the command finds something.
    const isRepeated = command.session === undefined && replyValue(reply) === null && this.#waits(command.words);
    if (isRepeated) return { command: name, fresh: false };
    if (this.#rejected.has(name)) this.#fail(`${name} was applied in commit ${index} after it had been rejected`);
    if (isLate) this.#fail(`${name} was applied in commit ${index}, ${time - command.notAfter} ms after its time`);
    if (command.session !== undefined) this.#replies.set(name, packed);
    const words = command.words.map((word) => decodeUtf8(word) ?? "");
    this.#commands.push({ name, words, index, start: Math.max(time, timestamp), reply });
    return { command: name, fresh: true };
  }
}

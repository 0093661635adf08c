// Repeats commands that wait for a key: BLPOP and others. One object serves all connections of a replica.
//
// A change of a key wakes as many commands as the key has elements, those first that have waited longest. If a command finds
// nothing, because another replica's client was faster, it keeps its place. If a command leaves the element, because it ends or
// needs another type, the next command is woken.
//
// Two rules save commits for the pops of lists and sorted sets. If the keys are missing on an idle replica, a linearizable read
// replaces the first attempt. If a client of this replica adds to one of the keys, the pop enters the log right behind that write.
//
// The reply to a numbered command of a session is final. So it runs once: when one of its keys exists, when the wait ends, or
// when an earlier attempt was applied, perhaps through another replica.

import type { Millis } from "@quorate/core";
import { ByteMap, ByteSet } from "../base/byte-map.ts";
import { type ByteString, byteString, bytesOf } from "../base/byte-string.ts";
import { keysOf } from "../base/command.ts";
import { CommandError } from "../base/command-error.ts";
import { databaseOf, isReserved, keyOfName, locatedWords, nameOfKey, tenantPrefix } from "../base/database-names.ts";
import { errorReply, NULL_ARRAY, type Reply } from "../base/reply.ts";
import type { BuiltInCommand } from "../run/kernel-context.ts";
import type { ChangeReader } from "./change-reader.ts";
import type { ObservedState } from "./observed-state.ts";

/** Limits for different keys, and for the keys of all commands together. After FLUSHALL the replica reads each key. */
const KEYS_MAX = 65_536;
const WAITS_MAX = 1_000_000;
/** `popAfter` searches so many words of a write, and only short ones. For other keys, the commit wakes the commands. */
const SEARCHED_WORDS_MAX = 256;
const SEARCHED_BYTES_MAX = 256;
const STREAM_LOST = errorReply("UNBLOCKED the stream key no longer exists");

export interface WaitingCommand {
  readonly command: BuiltInCommand;
  /** With the name of the command. */
  readonly words: readonly ByteString[];
  readonly database: number;
  /** The number of the command in a session. */
  readonly session: { readonly id: string; readonly sequence: number } | undefined;
  /** A write with the signature of its client. Its first reply is final, like that of a numbered command. */
  readonly isSignedWrite?: boolean;
  /**
   * Submits the command. `KeyWaiter.receive` gets its reply. `isLocal`: the command is a read, and the state of this replica is
   * new enough for it, because an earlier attempt saw all writes before the command.
   */
  run(words: readonly ByteString[], isLocal: boolean): void;
  /** Runs another command as a linearizable read. The reply is undefined if the read failed. */
  read(words: readonly ByteString[], answer: (reply: Reply | undefined) => void): void;
  /** The wait has ended while the command did not run. */
  answer(reply: Reply): void;
}

/** How long a command waits for a key; 0: without limit, undefined: it does not wait, or its arguments are invalid. */
export function waitingTime({ blocks }: BuiltInCommand, words: readonly ByteString[]): Millis | undefined {
  try {
    return blocks?.(words.slice(1));
  } catch (error) {
    // The machine answers invalid arguments.
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

export class KeyWaiter {
  readonly #command: WaitingCommand;
  readonly #waiters: KeyWaiters;
  readonly #keys: readonly ByteString[];
  /** The keys as the change log names them. */
  readonly names: readonly ByteString[];
  #words: readonly ByteString[];
  /**
   * - `early`: the pop follows a write that may add elements, before that write is committed.
   * - `woken`: a key has elements, and the command may take them.
   * - `reading`: the command runs again, but changes nothing.
   */
  #state: "first" | "asleep" | "early" | "woken" | "reading" | "ended" = "first";
  /** An attempt or a linearizable read found nothing. Until then, the client must not get null. */
  #foundNothing = false;
  /** A key got an element while the first attempt was running, and no other command was woken for that element. */
  #isOffered = false;
  /** A key has changed while an attempt was running. */
  #hasMissedChange = false;
  /** The last attempt stopped at a key of another type. The other keys may have elements. */
  #hasWrongType = false;
  /** Set if the wait has ended while the command runs: the reply if it finds nothing. */
  #last: Reply | undefined;

  constructor(command: WaitingCommand, waiters: KeyWaiters) {
    this.#command = command;
    this.#waiters = waiters;
    this.#words = command.words;
    this.#keys = keysOf(command.command.waitsFor ?? command.command.keys, command.words);
    const event = command.command.waitsForEvent?.(command.words.slice(1));
    const { database } = command;
    // No key has a reserved name. A command that waited for one would be woken instead of those of a tenant.
    const keys = database === 0 ? this.#keys.filter((key) => !isReserved(key)) : this.#keys;
    this.names = event === undefined ? keys.map((key) => nameOfKey(database, key)) : [tenantPrefix(database) + event];
  }

  /** Whether each entry of the change log with its name wakes the command, whatever the key with that name contains. */
  get waitsForEvent(): boolean {
    return this.#command.command.waitsForEvent !== undefined;
  }

  get isAsleep(): boolean {
    return this.#state === "asleep";
  }

  /** Whether the command sleeps, and is known to have found nothing. */
  get isBlocked(): boolean {
    return this.isAsleep && (this.#foundNothing || this.isNumbered);
  }

  get isNumbered(): boolean {
    return this.#command.session !== undefined || this.#command.isSignedWrite === true;
  }

  /** Whether the command takes no element. */
  get isRead(): boolean {
    return !this.isNumbered && !this.#command.command.flags.includes("write");
  }

  /** A pop of a list or a sorted set that may run several times. */
  get #isPlainPop(): boolean {
    const { flags, needsStreams } = this.#command.command;
    return !this.isNumbered && flags.includes("write") && needsStreams !== true;
  }

  /** `isWriting`: writes of this replica are under way. They may add elements, and the first attempt needs no round of its own. */
  start(isWriting: boolean): void {
    const sizes = ["CHANGES.SIZES", ...this.#keys];
    const maySleep = this.isNumbered ? !this.#isApplied : this.#isPlainPop && !isWriting;
    if (!maySleep || !areMissing(this.#waiters.query(this.#command.database, sizes))) {
      this.#command.run(this.#words, false);
      return;
    }
    this.#state = "asleep";
    if (this.isNumbered) return;
    // The state of this replica may be out of date.
    this.#command.read(sizes, (reply) => {
      if (areMissing(reply)) this.#foundNothing = true;
      else if (!this.#foundNothing) this.wake();
    });
  }

  /**
   * Takes the reply to the command. Returns the reply for the client, or undefined if the command waits again. In that case, the
   * command may run again or end before this method returns.
   */
  receive(reply: Reply): Reply | undefined {
    if (this.isNumbered || !this.#isNothing(reply)) return reply;
    if (!this.#foundNothing) this.#words = this.#repeatedWords();
    this.#foundNothing = true;
    if (this.#last !== undefined) return this.#last;
    this.#hasWrongType = reply.kind === "error";
    const hasLeftElements = this.#state === "woken" && this.#hasWrongType;
    this.#leave("asleep");
    if (hasLeftElements) this.#waiters.wakeFor(this.names, this);
    if (this.#hasMissedChange && this.#waiters.repliesLate) this.wake();
    return undefined;
  }

  /** A command that runs already does not run again. */
  wake(): void {
    const { isAsleep, isRead } = this;
    this.#hasMissedChange = !isAsleep;
    if (this.#state === "first") this.#isOffered = true;
    if (!isAsleep && this.#state !== "early") return;
    this.#state = isRead ? "reading" : "woken";
    if (!isRead) this.#waiters.running += 1;
    if (isAsleep) this.#command.run(this.#words, isRead);
  }

  /** Runs a pop before its keys have changed. */
  popEarly(): void {
    if (!this.isAsleep || !this.#isPlainPop) return;
    this.#state = "early";
    this.#command.run(this.#words, false);
  }

  /** An earlier attempt of a numbered command may have taken an element from one of the keys. */
  wakeIfApplied(): void {
    if (this.#state === "asleep" && this.#isApplied) this.wake();
  }

  /** One of the keys is missing. It may have been the key of another type. */
  wakeIfWrongType(): void {
    if (this.isAsleep && this.#hasWrongType) this.wake();
  }

  /** One of the keys is not a stream any more. */
  lose(): void {
    if (this.#state === "asleep" && this.#command.command.needsStreams === true) this.#command.answer(STREAM_LOST);
  }

  /** Ends the wait, with this reply or that for nothing found. If the command runs, what it finds has precedence. */
  unblock(reply?: Reply): void {
    this.#last = reply ?? NULL_ARRAY;
    if (!this.isAsleep) return;
    if (reply !== undefined || this.#foundNothing) this.#command.answer(this.#last);
    else this.wake();
  }

  /** The client has its reply, or is gone. The command may have left elements: one of its other keys can have been the reason to wake it. */
  end(): void {
    const wasWoken = this.#state === "woken" || (this.#state === "first" && this.#isOffered);
    this.#leave("ended");
    this.#waiters.remove(this);
    if (wasWoken) this.#waiters.wakeFor(this.names);
  }

  #leave(next: "asleep" | "ended"): void {
    if (this.#state === "woken") this.#waiters.running -= 1;
    this.#state = next;
  }

  get #isApplied(): boolean {
    const { session } = this.#command;
    if (session === undefined) return false;
    const outcome = this.#waiters.query(0, ["SESSION.OUTCOME", session.id, String(session.sequence)]);
    const [state] = outcome?.kind === "array" ? outcome.items : [];
    return outcome !== undefined && !(state?.kind === "bulk" && state.value === "pending");
  }

  /**
   * Whether the command found nothing. A waited key of another type counts only for the first attempt, as in Redis. If the
   * command also uses other keys, the error concerns one of those. An early pop ignores that error too: if its key has
   * elements, the change wakes the command, and the error occurs again.
   */
  #isNothing(reply: Reply): boolean {
    if (reply.kind === "error") {
      const mayIgnore = this.#command.command.waitsFor === undefined || this.#state === "early";
      return this.#foundNothing && mayIgnore && reply.text.startsWith("WRONGTYPE");
    }
    return reply.kind === "null" || reply.kind === "null-array";
  }

  #repeatedWords(): readonly ByteString[] {
    const { command, database, words } = this.#command;
    const [name, ...args] = words;
    const repeated = command.repeatedArguments?.(args, (query) => this.#waiters.query(database, query) ?? NULL_ARRAY);
    return repeated === undefined ? words : [name!, ...repeated];
  }
}

/** The keys in a reply of CHANGES.SIZES; undefined if the read failed. */
function sizesIn(reply: Reply | undefined): readonly { readonly type: string; readonly size: number }[] | undefined {
  if (reply?.kind !== "array") return undefined;
  return reply.items.map((item) => {
    const [type, size] = item.kind === "array" ? item.items : [];
    return { type: type?.kind === "bulk" ? type.value : "", size: size?.kind === "integer" ? Number(size.value) : 0 };
  });
}

const areMissing = (reply: Reply | undefined): boolean => sizesIn(reply)?.every(({ type }) => type === "none") === true;

export class KeyWaiters {
  readonly #state: ObservedState;
  readonly #changes: ChangeReader;
  /** By the names of the keys in the change log. In the order in which they began to wait. */
  readonly #byKey = new ByteMap<Set<KeyWaiter>>();
  #stopListening: (() => void) | undefined;
  #numbered = 0;
  #waits = 0;
  /** Writes that were woken and have no reply yet. */
  running = 0;

  constructor(state: ObservedState, changes: ChangeReader) {
    this.#state = state;
    this.#changes = changes;
  }

  get repliesLate(): boolean {
    return this.#state.repliesLate === true;
  }

  hasRoomFor(keys: number): boolean {
    return this.#byKey.size + keys <= KEYS_MAX && this.#waits + keys <= WAITS_MAX;
  }

  /** Call it before the command runs for the first time. Then no change is missed. */
  add(command: WaitingCommand): KeyWaiter {
    this.#stopListening ??= this.#changes.listen((changes) =>
      this.wakeFor(
        changes === undefined || changes.some(({ key }) => key === "")
          ? [...this.#byKey.keys()]
          : new ByteSet(changes.map(({ name }) => name)),
      ),
    );
    const waiter = new KeyWaiter(command, this);
    if (waiter.isNumbered) this.#numbered += 1;
    this.#waits += waiter.names.length;
    for (const name of waiter.names) {
      const waiting = this.#byKey.get(name);
      if (waiting === undefined) this.#byKey.set(name, new Set([waiter]));
      else waiting.add(waiter);
    }
    return waiter;
  }

  remove(waiter: KeyWaiter): void {
    if (waiter.isNumbered) this.#numbered -= 1;
    this.#waits -= waiter.names.length;
    for (const name of waiter.names) {
      const waiting = this.#byKey.get(name);
      waiting?.delete(waiter);
      if (waiting?.size === 0) this.#byKey.delete(name);
    }
    if (this.#byKey.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  /**
   * Call it after a write of a client was submitted. For each key that the write may fill, the command that has slept longest
   * follows the write. Any word may be such a key, because scripts and transactions name keys in many places.
   */
  popAfter(command: BuiltInCommand, words: readonly Uint8Array[], database: number): void {
    if (this.#byKey.size === 0 || !(command.flags.includes("grows") || command.within !== undefined)) return;
    const named = new Set<Set<KeyWaiter> | undefined>();
    for (const word of words.slice(1, SEARCHED_WORDS_MAX))
      if (word.length <= SEARCHED_BYTES_MAX) named.add(this.#byKey.get(nameOfKey(database, byteString(word))));
    for (const waiting of named) oldestAsleep(waiting ?? [])?.popEarly();
  }

  /** These keys may have elements. With `behind`, only the commands that began to wait after that one are woken. */
  wakeFor(names: Iterable<ByteString>, behind?: KeyWaiter): void {
    for (const name of names) {
      const waiting = this.#byKey.get(name);
      if (waiting === undefined) continue;
      if (this.#numbered > 0) for (const waiter of waiting) waiter.wakeIfApplied();
      const database = databaseOf(name);
      const key = sizesIn(this.query(database, ["CHANGES.SIZES", keyOfName(name)]))?.[0];
      // All readers of a stream get its entries.
      const isStream = key === undefined || key.type === "stream";
      for (const waiter of waiting) {
        if (waiter.waitsForEvent) waiter.wake();
        else if (!isStream) waiter.lose();
      }
      // With `behind`, two such commands would wake each other without end.
      if (key?.type === "none" && behind === undefined) for (const waiter of waiting) waiter.wakeIfWrongType();
      let count = isStream ? waiting.size : key.size;
      let isSkipping = behind !== undefined;
      for (const waiter of waiting) {
        if (count <= 0) break;
        if (isSkipping) isSkipping = waiter !== behind;
        else {
          waiter.wake();
          if (isStream || !waiter.isRead) count -= 1;
        }
      }
    }
  }

  /** The reply to a read-only command; undefined if the state cannot be read. */
  query(database: number, words: readonly ByteString[]): Reply | undefined {
    const outcome = this.#state.readStale(locatedWords(database, words).map(bytesOf));
    return outcome.kind === "reply" ? outcome.reply : undefined;
  }
}

function oldestAsleep(waiting: Iterable<KeyWaiter>): KeyWaiter | undefined {
  for (const waiter of waiting) if (waiter.isAsleep) return waiter;
  return undefined;
}

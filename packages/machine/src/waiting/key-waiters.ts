// Repeats commands that wait for a key: BLPOP and others. One object serves all connections of a replica.
//
// A change of a key wakes as many commands as the key has elements, starting with those that have waited longest. If a command
// finds nothing, because another replica's client was faster, it keeps its place. If a command leaves the element, because it
// ends or needs another type, the next command is woken.
//
// Two rules save commits for the pops of lists and sorted sets. If the keys are missing on an idle replica, a linearizable read
// replaces the first attempt. If a client of this replica adds to one of the keys, the pop enters the log right behind that
// write.
//
// The reply to a numbered command of a session is final. So such a command runs once: when one of its keys exists, when the wait
// ends, or when an earlier attempt was applied, perhaps through another replica.

import type { Millis } from "@quorate/core";
import { ByteMap, ByteSet } from "../base/byte-map.ts";
import { type ByteString, byteString, bytesOf } from "../base/byte-string.ts";
import { keysOf } from "../base/command.ts";
import { CommandError } from "../base/command-error.ts";
import { databaseOf, isReserved, keyOfName, locatedWords, nameOfKey, tenantPrefix } from "../base/database-names.ts";
import { isWrongType } from "../base/outcome.ts";
import { errorReply, NULL_ARRAY, type Reply } from "../base/reply.ts";
import type { BuiltInCommand } from "../run/kernel-context.ts";
import type { ChangeReader } from "./change-reader.ts";
import type { ObservedState } from "./observed-state.ts";

/**
 * The maximum number of distinct keys that blocking commands may wait for. It is limited because after FLUSHALL, the replica has
 * to read each of these keys. `WAITS_MAX` is a second limit, for which a key counts once for each command that waits for it.
 */
const KEYS_MAX = 65_536;
const WAITS_MAX = 1_000_000;
/**
 * The maximum number of a write command's words that are compared with the keys on which blocking pops wait. If a word is such a
 * key, the pop is submitted right behind the write, so that it need not wait for the write's commit. Words longer than
 * `SEARCHED_BYTES_MAX` are skipped. If the limits make the search miss a key, its pop is still woken when the write commits.
 */
const SEARCHED_WORDS_MAX = 256;
const SEARCHED_BYTES_MAX = 256;
const STREAM_LOST = errorReply("UNBLOCKED the stream key no longer exists");

export interface WaitingCommand {
  readonly command: BuiltInCommand;
  /** The words of the command, including its name. */
  readonly words: readonly ByteString[];
  readonly database: number;
  /** The session and sequence number of the command, if it has them. */
  readonly session: { readonly id: string; readonly sequence: number } | undefined;
  /**
   * Whether the blocking command is a write that its client has signed. The state machine applies a signed command only once,
   * like a command with a session. So if the command finds no element, the server cannot submit it again later.
   */
  readonly isSignedWrite?: boolean;
  /**
   * Submits one attempt of the blocking command; the reply must be passed to `KeyWaiter.receive`. `isLocal` says that the attempt
   * is a read that may use this replica's local state. That is safe because an earlier attempt has already seen all writes that
   * preceded the command.
   */
  run(words: readonly ByteString[], isLocal: boolean): void;
  /**
   * Runs a helper command, such as one that reads the sizes of the awaited keys, as a linearizable read. `answer` gets the reply,
   * or undefined if the read failed.
   */
  read(words: readonly ByteString[], answer: (reply: Reply | undefined) => void): void;
  /**
   * Sends the client the reply to its blocking command. It is called if the wait ends between two attempts to run the command,
   * for example because a stream that the command needs was removed.
   */
  answer(reply: Reply): void;
}

/**
 * Returns how long a command waits for a key. 0 means no limit; undefined means that it does not wait, or that its arguments are
 * invalid.
 */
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
  /**
   * The names under which the change log reports changes of the keys that the command waits for. Each name identifies both the
   * database and the key. If the command waits for an event instead of keys, the list has only the name of that event.
   */
  readonly names: readonly ByteString[];
  #words: readonly ByteString[];
  /**
   * The phase of the blocking command.
   *
   * - `first`: its first attempt is running.
   *
   * - `asleep`: it waits for a change of its keys.
   *
   * - `early`: it is a pop, and was submitted again directly after a write that may add elements to its keys, without waiting for
   *   the commit of that write.
   *
   * - `woken`: it runs again because one of its keys has elements, and it may remove them.
   *
   * - `reading`: it runs again, but only reads and removes nothing.
   *
   * - `ended`: its client has the reply, or has disconnected.
   */
  #state: "first" | "asleep" | "early" | "woken" | "reading" | "ended" = "first";
  /**
   * Whether a run of the blocking command, or a linearizable read of its keys, has confirmed that the keys have no element for
   * the client. Until then, the client must not get the null reply of a timeout, because this replica's state may be out of date.
   */
  #foundNothing = false;
  /**
   * Whether one of this command's keys got an element, and `wake` was called for it, while the command's first attempt was still
   * running. No other waiting command was woken for that element. So when this command ends, `end` must wake the others, in case
   * the element is still there.
   */
  #isOffered = false;
  /**
   * Whether one of the keys of this blocking command has changed while the command was running instead of waiting. That run may
   * not have seen the change.
   */
  #hasMissedChange = false;
  /**
   * Whether the last attempt failed because one of the command's keys has the wrong type. If so, the attempt has not looked at
   * the later keys, which may have elements.
   */
  #hasWrongType = false;
  /**
   * The reply that the client gets if the wait has been ended, for example by its time-out, and the attempt that is still running
   * finds nothing. Undefined until the wait is ended.
   */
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

  /**
   * Whether the command waits for a named event, such as the end of a vote, and not for the elements of a key. If so, each entry
   * of the change log with that name wakes it.
   */
  get waitsForEvent(): boolean {
    return this.#command.command.waitsForEvent !== undefined;
  }

  /** The words of the next attempt. They can differ from those of the client: see `repeatedArguments`. */
  get words(): readonly ByteString[] {
    return this.#words;
  }

  get isAsleep(): boolean {
    return this.#state === "asleep";
  }

  /**
   * Whether the blocking command is waiting, and is known to have found no element to return. A command with a session, or a
   * signed write, counts as blocked whenever it waits. Such a command can be applied only once, so it is not submitted at all
   * while its keys are missing.
   */
  get isBlocked(): boolean {
    return this.isAsleep && (this.#foundNothing || this.isNumbered);
  }

  get isNumbered(): boolean {
    return this.#command.session !== undefined || this.#command.isSignedWrite === true;
  }

  /**
   * Whether the blocking command only reads, and so removes no element from its keys. A command with a session, or a signed
   * write, never counts as such a read.
   */
  get isRead(): boolean {
    return !this.isNumbered && !this.#command.command.flags.includes("write");
  }

  /**
   * Whether the command is a blocking pop of a list or a sorted set that has neither a session nor a signature. Only such a pop
   * may be submitted to the log speculatively, before its key is known to have an element, and again if it finds nothing.
   */
  get #isPlainPop(): boolean {
    const { flags, needsStreams } = this.#command.command;
    return !this.isNumbered && flags.includes("write") && needsStreams !== true;
  }

  /**
   * Starts the blocking command, normally by submitting it. But a pop whose keys are missing in the local state begins to wait
   * without being submitted, which saves a commit.
   *
   * `isWriting` says that other writes of this replica are in progress. A pop without a session or signature is then submitted
   * even if its keys are missing, because those writes may add elements, and the pop can share their commit.
   */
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
   * Handles the reply to an attempt of the blocking command. Returns the reply for the client, or undefined if the command found
   * nothing and waits again. In that case, the command may run again or end before this method returns.
   */
  receive(reply: Reply): Reply | undefined {
    if (this.isNumbered || !this.#isNothing(reply)) return reply;
    const failure = this.#foundNothing ? undefined : this.#rewriteWords();
    if (failure !== undefined) return failure;
    this.#foundNothing = true;
    if (this.#last !== undefined) return this.#last;
    this.#hasWrongType = reply.kind === "error";
    const hasLeftElements = this.#state === "woken" && this.#hasWrongType;
    this.#leave("asleep");
    if (hasLeftElements) this.#waiters.wakeFor(this.names, this);
    if (this.#hasMissedChange && this.#waiters.repliesLate) this.wake();
    return undefined;
  }

  /** Runs a sleeping command again, because one of its keys has changed. A command that is already running is not started again. */
  wake(): void {
    const { isAsleep, isRead } = this;
    this.#hasMissedChange = !isAsleep;
    if (this.#state === "first") this.#isOffered = true;
    if (!isAsleep && this.#state !== "early") return;
    this.#state = isRead ? "reading" : "woken";
    if (!isRead) this.#waiters.running += 1;
    if (isAsleep) this.#command.run(this.#words, isRead);
  }

  /**
   * Submits this blocked pop command, such as BLPOP, to the log again, without waiting until one of its keys has an element. Call
   * it after submitting a write that may add elements to one of these keys. The pop then directly follows that write in the log,
   * instead of waiting for its commit.
   */
  popEarly(): void {
    if (!this.isAsleep || !this.#isPlainPop) return;
    this.#state = "early";
    this.#command.run(this.#words, false);
  }

  /**
   * Wakes this waiting command if it has a session, and the session shows that the command was already applied. That happens if
   * the client sent the same command through another replica before, where it took an element. Running the command again returns
   * the stored reply.
   */
  wakeIfApplied(): void {
    if (this.#state === "asleep" && this.#isApplied) this.wake();
  }

  /**
   * Wakes the command if its last attempt failed at a key of the wrong type. Call it when one of the command's keys is found to
   * be missing, because that may be the key that caused the error.
   */
  wakeIfWrongType(): void {
    if (this.isAsleep && this.#hasWrongType) this.wake();
  }

  /**
   * Fails the waiting command with an error, if it is a command that reads from streams and requires them to exist. Does nothing
   * for other commands. Call it when one of the command's keys is no longer a stream.
   */
  lose(): void {
    if (this.#state === "asleep" && this.#command.command.needsStreams === true) this.#command.answer(STREAM_LOST);
  }

  /**
   * Ends the wait of a blocking command, and answers its client with `reply`, or by default with null. If the command is running
   * at this moment and finds something, such as an element to pop, the client gets that result instead.
   */
  unblock(reply?: Reply): void {
    this.#last = reply ?? NULL_ARRAY;
    if (!this.isAsleep) return;
    if (reply !== undefined || this.#foundNothing) this.#command.answer(this.#last);
    else this.wake();
  }

  /**
   * Removes a blocking command from the waiting commands, when its client has the reply or has disconnected. If the command had
   * been woken for a new element of a key, other commands are woken in its place. That element may still be there, for example
   * because the command has taken one from another of its keys.
   */
  end(): void {
    const wasWoken = this.#state === "woken" || (this.#state === "first" && this.#isOffered);
    this.#leave("ended");
    this.#waiters.remove(this);
    if (wasWoken) this.#waiters.wakeInPlaceOf(this);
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
   * Whether the reply to an attempt means that the blocking command has found nothing, and must keep waiting. A null reply always
   * means that.
   *
   * A WRONGTYPE error is handled as in Redis: it fails the first attempt, but counts as nothing found once the command waits. The
   * exception is a command that also uses keys on which it does not wait. The error then concerns one of those keys, and fails
   * the command.
   *
   * Even such a command keeps waiting if the attempt was submitted early, right behind a write. No error is lost in that way: if
   * the awaited key has elements, the write's commit wakes the command, and the next attempt gets the error again.
   */
  #isNothing(reply: Reply): boolean {
    if (reply.kind === "error") {
      const mayIgnore = this.#command.command.waitsFor === undefined || this.#state === "early";
      return this.#foundNothing && mayIgnore && isWrongType(reply);
    }
    return reply.kind === "null" || reply.kind === "null-array";
  }

  /**
   * Sets the words of the further attempts. If a query for them fails, for example at the step limit, it returns that error. The
   * command must then end, because with its first words it would miss the changes that it waits for.
   */
  #rewriteWords(): Reply | undefined {
    const { command, database, words } = this.#command;
    const [name, ...args] = words;
    let failure: Reply | undefined;
    const repeated = command.repeatedArguments?.(args, (query) => {
      const reply = this.#waiters.query(database, query) ?? NULL_ARRAY;
      if (reply.kind === "error") failure = reply;
      return reply;
    });
    if (repeated !== undefined && failure === undefined) this.#words = [name!, ...repeated];
    return failure;
  }
}

/** Returns the type and size of each key in a reply of CHANGES.SIZES; undefined if the read failed. */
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
  /**
   * The waiting commands, by the name of their key in the change log. Each set is in the order in which its commands began to
   * wait.
   */
  readonly #byKey = new ByteMap<Set<KeyWaiter>>();
  #stopListening: (() => void) | undefined;
  #numbered = 0;
  #waits = 0;
  /** The ended commands whose successors `wakeInPlaceOf` is waking, or has yet to wake. */
  readonly #ended: KeyWaiter[] = [];
  /** The number of blocking commands that write, such as pops, that were woken and have no reply yet. */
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

  /**
   * Registers a blocking command, and returns the object that tracks its wait. Call it before the command runs for the first
   * time, so that no change is missed.
   */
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
   * Submits blocked pop commands, such as BLPOP, directly after a client's write, so that they need not wait for the commit of
   * that write. Call it after the write was submitted. For each key to which the write may add elements, the pop that has waited
   * longest is submitted. Every word of the write counts as a possible key, because scripts and transactions name keys in many
   * places.
   */
  popAfter(command: BuiltInCommand, words: readonly Uint8Array[], database: number): void {
    if (this.#byKey.size === 0 || !(command.flags.includes("grows") || command.within !== undefined)) return;
    const named = new Set<Set<KeyWaiter> | undefined>();
    for (const word of words.slice(1, SEARCHED_WORDS_MAX))
      if (word.length <= SEARCHED_BYTES_MAX) named.add(this.#byKey.get(nameOfKey(database, byteString(word))));
    for (const waiting of named) oldestAsleep(waiting ?? [])?.popEarly();
  }

  /**
   * Wakes the successors of a woken command that has ended. The replica may refuse each of them immediately, so a recursion would
   * overflow the stack.
   */
  wakeInPlaceOf(waiter: KeyWaiter): void {
    if (this.#ended.push(waiter) > 1) return;
    try {
      for (const { names } of this.#ended) this.wakeFor(names);
    } finally {
      this.#ended.length = 0;
    }
  }

  /**
   * Wakes the blocking commands that wait for these keys, oldest first. For a list or a sorted set, it wakes only as many
   * commands that pop an element as the key has elements. If the waiting command `behind` is given, it wakes only the commands
   * that began to wait after that one.
   */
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
      // Skip this with `behind`, because two commands that stopped at a wrong type would wake each other without end.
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

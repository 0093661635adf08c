// `KEYS prefix*` in a database of any size. Keys are stored in the order of their hashes, so the command must read all of them, which
// can exceed the step limit. The connection therefore reads the pages of SCAN, and other clients run between them.
//
// The change log corrects the keys of earlier pages. So the reply has the keys of one moment: the end of the command.
import {
  array,
  ByteSet,
  type ByteString,
  bulk,
  byteString,
  bytesOf,
  copyOf,
  errorReply,
  isTenant,
  type KeyChange,
  kernelErrors,
  type Reply,
  type TableEntry,
} from "@quorate/machine";
import type { HandlerContext, PendingCommand, RunningReplica } from "@quorate/server";
import { ChangesByPrefix, isFlush } from "./changes-by-prefix.ts";

/**
 * The COUNT argument of the SCAN commands into which `KEYS prefix*` is split. It is small enough that one SCAN of short keys
 * stays within the lowest step limit that a cluster can have.
 */
const PAGE_KEYS = "2000";
/**
 * The approximate bytes of memory that a running `KEYS` command holds for each key that it has found, in addition to the key's
 * name.
 */
const KEY_BYTES = 48;
/** The measured memory of a change that waits for the next page, in addition to its key. */
const CHANGE_BYTES = 170;
const PREFIX_PATTERN = /^([^*?[\\]*)\*$/;
const TOO_MANY =
  "OVERLOADED other clients of this replica list or create many keys; try again in a moment, or use SCAN";

/** The total memory that the unfinished `KEYS` commands of all connections hold. */
export interface ListedBytes {
  total: number;
}

/**
 * Takes over the execution of `KEYS prefix*`, runs it as a series of SCAN commands, and returns true. Returns false if the
 * command cannot be split in this way, so that the state machine must run it as a whole.
 */
export function takePrefixKeys(
  pending: PendingCommand,
  replica: RunningReplica,
  context: HandlerContext,
  listed: ListedBytes,
): boolean {
  const [, prefix] = PREFIX_PATTERN.exec(byteString(pending.words[1]!)) ?? [];
  const scan = replica.commands.get("scan")!;
  if (prefix === undefined || (pending.options.session ?? pending.options.ordering) !== undefined) return false;
  if (context.access.refusal(pending.user, scan) !== undefined) return false;
  context.pipeline.afterEarlier(pending, () =>
    new Listing({ pending, replica, context, listed, prefix, scan }).start(),
  );
  return true;
}

interface ListingParts {
  readonly pending: PendingCommand;
  readonly replica: RunningReplica;
  readonly context: HandlerContext;
  readonly listed: ListedBytes;
  readonly prefix: ByteString;
  readonly scan: TableEntry;
}

class Listing {
  readonly #parts: ListingParts;
  readonly #database: number;
  readonly #keys = new ByteSet();
  /**
   * The creations and removals of keys with the prefix, and the flushes of the database, that the change log has reported since
   * the last page of SCAN was processed. They are applied to `#keys` together with the next page.
   */
  readonly #changes: KeyChange[] = [];
  #bytes = 0;
  #changeBytes = 0;
  /** Whether changes were dropped because the listings of all connections have exceeded their memory. */
  #isOverloaded = false;
  /**
   * Whether the listing of keys must restart from the beginning. The listing uses the change log to learn which of the keys that
   * it has found still exist. That is no longer possible if it has missed changes, or after SWAPDB.
   */
  #isLost = false;
  #hasEnded = false;

  constructor(parts: ListingParts) {
    this.#parts = parts;
    this.#database = parts.context.connection.database;
  }

  start(): void {
    const { context, pending, replica } = this.#parts;
    context.pipeline.holdLater(pending);
    const stopListening = replica.changes.listen((changes) => this.#receiveChanges(changes));
    pending.onEnd = () => {
      this.#hasEnded = true;
      stopListening();
      this.#takeChanges();
      this.#clear();
    };
    pending.onReply = (reply) => {
      context.pipeline.suspend(pending);
      // Wait until the changes of the page's own commit have arrived.
      setImmediate(() => this.#receivePage(reply));
    };
    this.#ask("0");
  }

  #ask(cursor: ByteString): void {
    const { context, pending, prefix, scan } = this.#parts;
    pending.words = ["SCAN", cursor, "MATCH", `${prefix}*`, "COUNT", PAGE_KEYS].map(bytesOf);
    context.pipeline.resume(pending, scan, false);
  }

  #receiveChanges(page: readonly KeyChange[] | undefined): void {
    this.#isLost ||= page === undefined;
    if (page === undefined || this.#isOverloaded || this.#hasEnded) return;
    const changes = ChangesByPrefix.of(page);
    this.#isLost ||= changes.hasSwap && !isTenant(this.#database);
    for (const change of changes.find(this.#database, this.#parts.prefix)) {
      this.#keepChange(change);
      if (this.#isOverloaded) return;
    }
  }

  #keepChange(change: KeyChange): void {
    const bytes = CHANGE_BYTES + change.key.length;
    this.#changes.push(change);
    this.#changeBytes += bytes;
    this.#parts.listed.total += bytes;
    this.#isOverloaded = this.#exceedsSharedMemory;
    if (this.#isOverloaded) this.#takeChanges();
  }

  #takeChanges(): readonly KeyChange[] {
    this.#parts.listed.total -= this.#changeBytes;
    this.#changeBytes = 0;
    return this.#changes.splice(0);
  }

  /** Whether all listings hold too much, apart from the keys of this one, which the limit for a reply bounds. */
  get #exceedsSharedMemory(): boolean {
    const { listed, replica } = this.#parts;
    return listed.total - this.#bytes > replica.machineConfig.replyBytesMax;
  }

  #receivePage(page: Reply): void {
    if (this.#hasEnded) return;
    const { context, pending, replica } = this.#parts;
    const [cursor, found] = page.kind === "array" ? page.items : [];
    if (cursor?.kind !== "bulk" || found?.kind !== "array") {
      context.pipeline.answer(pending, page);
      return;
    }
    for (const key of found.items) if (key.kind === "bulk") this.#add(key.value);
    // The page may already reflect some of the changes. That is harmless, because the last change of a key gives its current
    // state.
    this.#applyChanges();
    const { replyBytesMax } = replica.machineConfig;
    if (this.#bytes - KEY_BYTES * this.#keys.size > replyBytesMax)
      context.pipeline.answer(pending, kernelErrors.replyTooLarge.reply(replyBytesMax));
    else if (this.#isOverloaded || this.#exceedsSharedMemory) context.pipeline.answer(pending, errorReply(TOO_MANY));
    else if (this.#isLost) {
      this.#isLost = false;
      this.#clear();
      this.#ask("0");
    } else if (cursor.value === "0") context.pipeline.answer(pending, array([...this.#keys].map(bulk)));
    else this.#ask(cursor.value);
  }

  #applyChanges(): void {
    const permissions = this.#parts.context.access.permissionsOf(this.#parts.pending.user);
    for (const change of this.#takeChanges()) {
      const { isRemoved, key } = change;
      if (isFlush(change)) this.#clear();
      else if (isRemoved) this.#count(this.#keys.delete(key) ? -KEY_BYTES - key.length : 0);
      else if (permissions?.mayAccess(key, "any") !== false) this.#add(key);
    }
  }

  #add(key: ByteString): void {
    if (this.#keys.has(key)) return;
    this.#keys.add(copyOf(key));
    this.#count(KEY_BYTES + key.length);
  }

  #clear(): void {
    this.#keys.clear();
    this.#count(-this.#bytes);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#parts.listed.total += bytes;
  }
}

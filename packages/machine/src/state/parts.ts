// Parts of commands that are larger than a block. The replica that took such a command writes its parts to the log one after
// the other; the machine keeps them until it has all, and then runs the command.
//
// The parts of a command that is never completed are removed after a while.
import type { ByteString } from "../bytes/byte-string.ts";
import { readU48, u48 } from "../bytes/packing.ts";
import type { Batch } from "../store/batch.ts";
import type { Entry } from "../store/store.ts";
import type { MachineConfig } from "./config.ts";
import type { Deadline, Deadlines } from "./deadlines.ts";
import { endOf, partsPrefix } from "./layout.ts";
import type { Meta } from "./meta.ts";
import type { Quotas } from "./quotas.ts";

interface PartsState {
  readonly batch: Batch;
  readonly config: MachineConfig;
  readonly deadlines: Deadlines;
  readonly meta: Meta;
  readonly quotas: Quotas;
}

export interface Part {
  /** Unique to the command. */
  readonly id: ByteString;
  /** From 0, and below `PARTS_MAX`. */
  readonly number: number;
  readonly bytes: ByteString;
  /** Whose space it uses. Empty: that of all members. */
  readonly owner: string;
}

const DEADLINE_BYTES = 6;
const KEPT_MS = 60_000;
/** Parts of one command. */
export const PARTS_MAX = 4096;
export const PART_ID_BYTES_MAX = 64;
/** Counted for a part besides its bytes, so that the number of empty parts is limited too. */
const RECORD_BYTES = 256;

/** The kind of the deadline of an incomplete command. */
export const INCOMPLETE = "parts";

const deadlineOf = (id: ByteString, at: number): Deadline => ({ tenant: 0, owner: 0, kind: INCOMPLETE, at, id });

const sizeOf = (bytes: ByteString | undefined): number => (bytes === undefined ? 0 : RECORD_BYTES + bytes.length);

export class Parts {
  readonly #state: PartsState;

  constructor(state: PartsState) {
    this.#state = state;
  }

  /** Returns false if there is no space for it. The first part that arrives sets the deadline, also if it is not part 0. */
  add({ id, number, bytes, owner }: Part): boolean {
    const { batch, config, deadlines, meta, quotas } = this.#state;
    const prefix = partsPrefix(id);
    const key = prefix + u48(number);
    const growth = sizeOf(bytes) - sizeOf(batch.get(key));
    const used = owner === "" ? meta.partBytes : quotas.count("bytes of parts", owner);
    if (used + growth > config.partBytesMax) return false;
    if (batch.get(prefix) === undefined) {
      const at = meta.time + KEPT_MS;
      batch.put(prefix, u48(at) + owner);
      deadlines.add(deadlineOf(id, at));
    }
    batch.put(key, bytes);
    this.#count(owner, growth);
    return true;
  }

  #count(owner: string, bytes: number): void {
    if (owner === "") this.#state.meta.partBytes += bytes;
    else this.#state.quotas.add("bytes of parts", owner, bytes);
  }

  /** All parts of a command in order. They are removed. Undefined unless they have the numbers from 0 to `count` - 1. */
  take(id: ByteString, count: number): ByteString | undefined {
    const parts = this.remove(id);
    if (parts.length !== count || parts.at(-1)?.[0] !== partsPrefix(id) + u48(count - 1)) return undefined;
    return parts.map(([, bytes]) => bytes).join("");
  }

  /** Removes the parts of a command and their deadline. Returns the records of the parts. */
  remove(id: ByteString): readonly Entry[] {
    const { batch, deadlines } = this.#state;
    const prefix = partsPrefix(id);
    const [head, ...parts] = batch.range({ from: prefix, to: endOf(prefix), limit: PARTS_MAX + 1 });
    if (head === undefined) return [];
    deadlines.remove(deadlineOf(id, readU48(head[1], 0)));
    batch.delete(prefix);
    for (const [key, bytes] of parts) {
      batch.delete(key);
      this.#count(head[1].slice(DEADLINE_BYTES), -sizeOf(bytes));
    }
    return parts;
  }
}

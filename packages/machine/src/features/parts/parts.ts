// Parts of commands that are larger than a block. The replica that received such a command writes its parts to the log one after
// the other; the machine keeps them until it has all, and then runs the command.
//
// The parts of a command that is never completed are removed after a while.

import type { Deadline } from "../../accounts/deadlines.ts";
import type { OwnerId } from "../../accounts/usage.ts";
import { afterPrefix, type ByteString } from "../../base/byte-string.ts";
import { readU48, sized, u48 } from "../../base/packing.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";
import type { Entry } from "../../store/store.ts";

/**
 * The kind of records that store the parts of commands that are too large for a block. Each such command has one record, keyed by
 * its id, with the time at which its parts expire. Each part has a record that is keyed by the id and the part's number.
 */
export const PARTS: RecordKind = { name: "parts.part", hasOwners: true };

export interface Part {
  /** The id that all parts of one command share. It is unique to that command. */
  readonly id: ByteString;
  /** The position of this part among the parts of a command that is too large for one block, from 0 to `PARTS_MAX` - 1. */
  readonly number: number;
  readonly bytes: ByteString;
  /**
   * The owner whose storage limit is charged for this part of a large command. In signed-command mode, it is the member that has
   * submitted the part. Otherwise it is `NO_USER`, and all members share one limit.
   */
  readonly owner: OwnerId;
}

const KEPT_MS = 60_000;
/** The maximum number of parts of one command. */
export const PARTS_MAX = 4096;
export const PART_ID_BYTES_MAX = 64;

/**
 * Stores one part of a command that is too large for a block. Returns false if there is no space for it. The first part that
 * arrives, even if it is not part 0, sets the deadline at which the parts are removed if the command stays incomplete.
 */
export function addPart(context: KernelContext, { id, number, bytes, owner }: Part): boolean {
  const records = context.records(PARTS);
  const prefix = sized(id);
  const key = sized(id) + u48(number);
  const growth = bytes.length - (records.get(key)?.length ?? 0);
  if (records.usageOf(owner).bytes + growth > context.config.partBytesMax) return false;
  if (records.get(prefix) === undefined) {
    const at = context.time + KEPT_MS;
    records.put(prefix, u48(at), owner);
    records.setDeadline(partEnds.name, id, at);
  }
  records.put(key, bytes, owner);
  return true;
}

/**
 * Removes all parts of a command, and returns them joined in order. Returns undefined unless they have the numbers from 0 to
 * `count` - 1.
 */
export function takeParts(context: KernelContext, id: ByteString, count: number): ByteString | undefined {
  const parts = removeParts(context, id);
  if (parts.length !== count || parts.at(-1)?.[0] !== sized(id) + u48(count - 1)) return undefined;
  return parts.map(([, bytes]) => bytes).join("");
}

/** Removes the parts of a command and their deadline. Returns the records of the parts. */
function removeParts(context: KernelContext, id: ByteString): readonly Entry[] {
  const records = context.records(PARTS);
  const prefix = sized(id);
  const [head, ...parts] = records.range({ from: prefix, to: afterPrefix(prefix), limit: PARTS_MAX + 1 });
  if (head === undefined) return [];
  records.clearDeadline(partEnds.name, id, readU48(head[1], 0));
  for (const [key] of [head, ...parts]) records.delete(key);
  return parts;
}

const expire = (context: KernelContext, { id }: Deadline): void => void removeParts(context, id);

export const partEnds: BuiltInDeadline = { name: "parts.end", run: expire, discard: expire };

// A module can reserve the keys with a prefix, so that it can rely on their content. `Keyspace` enforces that, because every
// change of a key passes it, whichever command, script, timer or service has caused the change.
//
// Only code that runs inside `Keyspace.asOwner` may create or replace a reserved key, or set its expiry. Other code may read the
// key, delete it, and make the changes that the reservation lists. It may not rename, move or copy the key. Eviction spares it.
import type { ByteString } from "../base/byte-string.ts";
import type { DeclaredError } from "../base/command-error.ts";
import type { Content } from "./headers.ts";

export interface Reservation {
  /** The prefix of the reserved keys, in all databases. It must not be empty, and must not overlap with another reservation. */
  readonly prefix: ByteString;
  /** The events, such as `xtrim`, of the changes that any command may make in the existing collection of a reserved key. */
  readonly openEvents: readonly string[];
  /** Returns the error for any other change. */
  refusal(): DeclaredError;
}

export function reservationOf(reservations: readonly Reservation[], key: ByteString): Reservation | undefined {
  for (let at = 0; at < reservations.length; at++) {
    const { prefix } = reservations[at]!;
    // Each write runs this. The first byte rules out most keys without a call.
    if (key.charCodeAt(0) === prefix.charCodeAt(0) && key.startsWith(prefix)) return reservations[at];
  }
  return undefined;
}

/** Whether any command may make this change of a reserved key. */
export const isOpenChange = (
  { openEvents }: Reservation,
  before: Content | undefined,
  now: Content,
  event: string,
): boolean =>
  before?.trees !== undefined &&
  before.trees.generation === now.trees?.generation &&
  before.expireAt === now.expireAt &&
  openEvents.includes(event);

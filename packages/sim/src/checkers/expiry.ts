// Checks reads of keys that expire. A search for a linearization would be too slow, so each read is checked alone:
//
//   - An overwritten value is not read any more, and an expired one does not come back.
//   - A value is not read after its time to live.
//   - If all clocks are right, a key is not missing as long as every value that it may have has time left.
import type { Millis } from "@quorate/core";
import type { HistoryEvent, Value } from "../history/event.ts";
import type { Operation } from "../history/operation.ts";
import type { Verdict } from "./types.ts";

export interface ExpiryEvidence {
  readonly key: string;
  readonly fault: "never-written" | "stale" | "came-back" | "late" | "early";
  readonly value: Value;
}

export interface ExpiryClocks {
  /** Whether all clocks were correct throughout the run, because no injected fault changed one. */
  readonly clocksRight: boolean;
  /** How long a value may still be readable after its time to live has run out. */
  readonly expiryLateMs: Millis;
}

/** A write of a value with a time to live, which has taken effect or may have. */
interface Write {
  readonly value: Value;
  readonly start: number;
  /**
   * The position in the history of the event by which the write has certainly taken effect. That event is the completion of the
   * write, or the completion of a read that returned the written value.
   */
  readonly known: number;
  readonly ttlMs: Millis;
}

/**
 * Checks that the reads of keys with a time to live return no overwritten or expired value, and that no key expires early.
 * `events` is the history from which `operations` were made, and gives their times. `ttls` has the time to live of each written
 * value. A value without an entry does not expire.
 */
export function checkExpiry(
  operations: readonly Operation[],
  events: readonly HistoryEvent[],
  ttls: ReadonlyMap<Value, Millis>,
  clocks: ExpiryClocks,
): Verdict<ExpiryEvidence> {
  const byKey = new Map<string, Operation[]>();
  for (const operation of operations) {
    const ofKey = byKey.get(operation.key);
    if (ofKey === undefined) byKey.set(operation.key, [operation]);
    else ofKey.push(operation);
  }
  for (const [key, ofKey] of byKey) {
    const found = checkKey(ofKey, events, ttls, clocks);
    if (found === undefined) continue;
    const { fault, reason, value } = found;
    const report = `key ${key}, value ${JSON.stringify(value)}: ${reason}`;
    return { kind: "violated", evidence: { key, fault, value }, report };
  }
  return { kind: "holds", checked: operations.length };
}

function checkKey(
  operations: readonly Operation[],
  events: readonly HistoryEvent[],
  ttls: ReadonlyMap<Value, Millis>,
  { clocksRight, expiryLateMs }: ExpiryClocks,
): (Omit<ExpiryEvidence, "key"> & { readonly reason: string }) | undefined {
  const timeOf = (index: number): Millis => events[index]?.time ?? Number.POSITIVE_INFINITY;
  const reads = operations.filter(({ f, outcome }) => f === "read" && outcome === "ok");
  const writes = writesOf(operations, reads, ttls);
  for (const read of reads) {
    const { value } = read;
    // These writes completed before the read. Values that were known before the latest of them began are overwritten.
    const over = writes.filter(({ known }) => known < read.start);
    const overwrittenUntil = Math.max(-1, ...over.map(({ start }) => start));
    if (value === null) {
      if (!clocksRight || over.length === 0) continue;
      const last = writes.filter(({ known, start }) => start < read.end && known >= overwrittenUntil);
      // Wall clocks have whole milliseconds.
      const due = Math.min(...last.map(({ start, ttlMs }) => Math.floor(timeOf(start)) + ttlMs));
      if (due <= timeOf(read.end)) continue;
      const reason = `gone at ${timeOf(read.end)} ms, but lent until ${due} ms at least`;
      return { fault: "early", value: last[0]!.value, reason };
    }
    const write = writes.find((one) => one.value === value);
    if (write === undefined || write.start > read.end) {
      return { fault: "never-written", value, reason: `read at event ${read.end}, but not written by then` };
    }
    if (write.known < overwrittenUntil) {
      return { fault: "stale", value, reason: `read at event ${read.start} after it was overwritten` };
    }
    const gone = reads.find((other) => other.value !== value && other.start > write.known && other.end < read.start);
    if (gone !== undefined) {
      return { fault: "came-back", value, reason: `read at event ${read.start} after it was gone at ${gone.end}` };
    }
    const due = timeOf(write.known) + write.ttlMs + expiryLateMs;
    if (timeOf(read.start) > due) {
      return { fault: "late", value, reason: `read at ${timeOf(read.start)} ms, but lent until ${due} ms at most` };
    }
  }
  return undefined;
}

function writesOf(
  operations: readonly Operation[],
  reads: readonly Operation[],
  ttls: ReadonlyMap<Value, Millis>,
): readonly Write[] {
  const seen = new Map<Value, number>();
  for (const { end, value } of reads) seen.set(value, Math.min(end, seen.get(value) ?? Number.POSITIVE_INFINITY));
  return operations
    .filter(({ f, outcome }) => f === "write" && outcome !== "fail")
    .map(({ end, start, value }) => ({
      value,
      start,
      known: Math.min(end, seen.get(value) ?? Number.POSITIVE_INFINITY),
      ttlMs: ttls.get(value) ?? Number.POSITIVE_INFINITY,
    }));
}

// The binary encoding of replies, for digests and for the replies that sessions keep. A declared error is encoded as its effect,
// its id and its arguments, without its text.
import { unreachable } from "@quorate/core";
import { type ByteString, joined } from "./byte-string.ts";
import { declaredReply, VERBATIM } from "./error-words.ts";
import { sized, Unpacker, varint } from "./packing.ts";
import { bulk, type Reply, withEffect } from "./reply.ts";

const KINDS = [
  "simple",
  "error",
  "integer",
  "bulk",
  "null",
  "null-array",
  "array",
  "set",
  "map",
  "pairs",
  "double",
  "boolean",
  "verbatim",
  "named",
  "decimal",
  "dual",
] as const;

const EFFECTS = [undefined, "none", "kept"] as const;

const CODES: ReadonlyMap<string, string> = new Map(KINDS.map((kind, code) => [kind, String.fromCharCode(code)]));

export function packReply(reply: Reply): ByteString {
  const code = CODES.get(reply.kind)!;
  switch (reply.kind) {
    case "simple":
    case "decimal":
      return code + sized(reply.text);
    case "error":
      return (
        code +
        varint(EFFECTS.indexOf(reply.effect)) +
        sized(reply.id ?? VERBATIM) +
        packItems(reply.args ?? [bulk(reply.text)])
      );
    case "integer":
    case "double":
      // -0 and 0 are different doubles.
      return code + sized(Object.is(reply.value, -0) ? "-0" : String(reply.value));
    case "bulk":
      return code + sized(reply.value);
    case "null":
    case "null-array":
      return code;
    case "array":
    case "set":
      return code + packItems(reply.items);
    case "map":
    case "pairs":
    case "named":
      return (
        code +
        varint(reply.entries.length) +
        reply.entries.map(([key, value]) => packReply(key) + packReply(value)).join("")
      );
    case "dual":
      return code + packReply(reply.resp2) + packReply(reply.resp3);
    case "boolean":
      return code + (reply.value ? "\x01" : "\x00");
    case "verbatim":
      return code + reply.format + sized(reply.text);
    default:
      return unreachable(reply);
  }
}

function packItems(items: readonly Reply[]): ByteString {
  let packed = varint(items.length);
  for (const item of items) packed += packReply(item);
  return joined(packed);
}

/** A callback that `unpackReply` calls before it builds each value, with the value's nesting depth. It may throw. */
export type VisitValue = (depth: number) => void;

export function unpackReply(record: ByteString, visit?: VisitValue): Reply {
  return unpack(new Unpacker(record), visit, 0);
}

function unpackItems(from: Unpacker, visit: VisitValue | undefined, depth: number): Reply[] {
  const items: Reply[] = [];
  for (let left = from.varint(); left > 0; left--) items.push(unpack(from, visit, depth + 1));
  return items;
}

function unpack(from: Unpacker, visit: VisitValue | undefined, depth: number): Reply {
  visit?.(depth);
  const kind = KINDS[from.byte()]!;
  switch (kind) {
    case "simple":
    case "decimal":
      return { kind, text: from.sized() };
    case "error": {
      const effect = EFFECTS[from.byte()];
      return withEffect(declaredReply(from.sized(), unpackItems(from, visit, depth)), effect);
    }
    case "integer": {
      const text = from.sized();
      const value = Number(text);
      return { kind, value: Number.isSafeInteger(value) ? value : BigInt(text) };
    }
    case "double":
      return { kind, value: Number(from.sized()) };
    case "bulk":
      return { kind, value: from.sized() };
    case "null":
    case "null-array":
      return { kind };
    case "array":
    case "set":
      return { kind, items: unpackItems(from, visit, depth) };
    case "map":
    case "pairs":
    case "named": {
      const entries: [Reply, Reply][] = [];
      for (let left = from.varint(); left > 0; left--)
        entries.push([unpack(from, visit, depth + 1), unpack(from, visit, depth + 1)]);
      return { kind, entries };
    }
    case "dual":
      return { kind, resp2: unpack(from, visit, depth + 1), resp3: unpack(from, visit, depth + 1) };
    case "boolean":
      return { kind, value: from.byte() === 1 };
    case "verbatim": {
      const format = String.fromCharCode(from.byte(), from.byte(), from.byte()) as "txt" | "mkd";
      return { kind, format, text: from.sized() };
    }
    default:
      return unreachable(kind);
  }
}

/** The maximum size of each argument of an error that is stored in the state. */
const FAILURE_BYTES_MAX = 512;

/**
 * Returns a copy of an error reply that is small enough to be stored in the state. Each argument of the error (a value that is
 * inserted into its text) is cut to `FAILURE_BYTES_MAX`, because a script can make an error of any size.
 */
export function shortened(reply: Reply): Reply {
  if (reply.kind === "bulk") return bulk(reply.value.slice(0, FAILURE_BYTES_MAX));
  if (reply.kind !== "error") return reply;
  return declaredReply(reply.id ?? VERBATIM, (reply.args ?? [bulk(reply.text)]).map(shortened));
}

// The binary encoding of replies, for digests and for the replies that sessions keep.
import { unreachable } from "@quorate/core";
import { type ByteString, joined } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import type { Reply } from "./reply.ts";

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
] as const;

const CODES: ReadonlyMap<string, string> = new Map(KINDS.map((kind, code) => [kind, String.fromCharCode(code)]));

export function packReply(reply: Reply): ByteString {
  const code = CODES.get(reply.kind)!;
  switch (reply.kind) {
    case "simple":
    case "error":
    case "decimal":
      return code + sized(reply.text);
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
    case "set": {
      let packed = code + varint(reply.items.length);
      for (const item of reply.items) packed += packReply(item);
      return joined(packed);
    }
    case "map":
    case "pairs":
    case "named":
      return (
        code +
        varint(reply.entries.length) +
        reply.entries.map(([key, value]) => packReply(key) + packReply(value)).join("")
      );
    case "boolean":
      return code + (reply.value ? "\x01" : "\x00");
    case "verbatim":
      return code + reply.format + sized(reply.text);
    default:
      return unreachable(reply);
  }
}

/** Called before each value is built, with the number of values around it. It may throw. */
export type VisitValue = (depth: number) => void;

export function unpackReply(record: ByteString, visit?: VisitValue): Reply {
  return unpack(new Unpacker(record), visit, 0);
}

function unpack(from: Unpacker, visit: VisitValue | undefined, depth: number): Reply {
  visit?.(depth);
  const kind = KINDS[from.byte()]!;
  switch (kind) {
    case "simple":
    case "error":
    case "decimal":
      return { kind, text: from.sized() };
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
    case "set": {
      const items: Reply[] = [];
      for (let left = from.varint(); left > 0; left--) items.push(unpack(from, visit, depth + 1));
      return { kind, items };
    }
    case "map":
    case "pairs":
    case "named": {
      const entries: [Reply, Reply][] = [];
      for (let left = from.varint(); left > 0; left--)
        entries.push([unpack(from, visit, depth + 1), unpack(from, visit, depth + 1)]);
      return { kind, entries };
    }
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

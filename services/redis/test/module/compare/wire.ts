// Replies as they are sent, for comparisons in RESP2 and RESP3.
import { unreachable } from "@quorate/core";
import { formatDouble, type Reply } from "@quorate/machine";

/** A RESP reply as it is sent. `type` is its first byte. The value of a map is a flat list of keys and values. */
export interface Wire {
  readonly type: string;
  readonly value: string | null | readonly Wire[];
}

export type Protocol = 2 | 3;

/** Converts a reply of the state machine to the form in which it would be sent in the given version of RESP. */
export function toWire(reply: Reply, protocol: Protocol): Wire {
  const items = (type: string, replies: readonly Reply[]): Wire => ({
    type,
    value: replies.map((item) => toWire(item, protocol)),
  });
  const three = protocol === 3;
  switch (reply.kind) {
    case "simple":
      return { type: "+", value: reply.text };
    case "error":
      return { type: "-", value: reply.text };
    case "integer":
      return { type: ":", value: String(reply.value) };
    case "bulk":
      return { type: "$", value: reply.value };
    case "null":
      return three ? { type: "_", value: null } : { type: "$", value: null };
    case "null-array":
      return three ? { type: "_", value: null } : { type: "*", value: null };
    case "array":
      return items("*", reply.items);
    case "set":
      return items(three ? "~" : "*", reply.items);
    case "map":
      return items(three ? "%" : "*", reply.entries.flat());
    case "pairs":
      if (!three) return items("*", reply.entries.flat());
      return { type: "*", value: reply.entries.map((pair) => items("*", pair)) };
    case "named":
      if (three) return items("%", reply.entries.flat());
      return { type: "*", value: reply.entries.map((pair) => items("*", pair)) };
    case "double":
      return { type: three ? "," : "$", value: formatDouble(reply.value) };
    case "dual":
      return toWire(three ? reply.resp3 : reply.resp2, protocol);
    case "decimal":
      return { type: three ? "," : "$", value: reply.text };
    case "boolean":
      if (three) return { type: "#", value: reply.value ? "t" : "f" };
      return { type: ":", value: reply.value ? "1" : "0" };
    case "verbatim":
      return three ? { type: "=", value: `${reply.format}:${reply.text}` } : { type: "$", value: reply.text };
    default:
      return unreachable(reply);
  }
}

/** Formats a reply as the text by which replies are compared. */
export function printWire({ type, value }: Wire): string {
  if (value === null) return `${type}(nil)`;
  if (typeof value === "string") return type + JSON.stringify(value);
  return `${type}[${value.map(printWire).join(" ")}]`;
}

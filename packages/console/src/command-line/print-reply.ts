// Replies as redis-cli prints them.
import type { JsonReply } from "@quorate/client/api";

export function printReply(reply: JsonReply, indent = ""): string {
  if (reply === null) return "(nil)";
  if (typeof reply === "string") return quoted(reply);
  if (typeof reply === "number") return Number.isInteger(reply) ? `(integer) ${reply}` : `(double) ${reply}`;
  if (typeof reply === "boolean") return reply ? "(true)" : "(false)";
  if ("base64" in reply) return quotedBytes(reply.base64);
  if ("integer" in reply) return `(integer) ${reply.integer}`;
  if ("double" in reply) return `(double) ${reply.double}`;
  if ("error" in reply) return `(error) ${reply.error}`;
  const [items, mark, empty] =
    "map" in reply && !isList(reply)
      ? [
          reply.map.map((pair) => (inner: string) => pair.map((item) => printReply(item, inner)).join(" => ")),
          "#",
          "(empty map)",
        ]
      : [
          (reply as readonly JsonReply[]).map((item) => (inner: string) => printReply(item, inner)),
          ")",
          "(empty array)",
        ];
  if (items.length === 0) return empty;
  const width = String(items.length).length;
  const lines = items.map((print, at) => {
    const head = `${String(at + 1).padStart(width)}${mark} `;
    return `${at === 0 ? "" : indent}${head}${print(indent + " ".repeat(head.length))}`;
  });
  return lines.join("\n");
}

/** Whether a reply is an array. A test for the property `map` is not enough, because an array has a method of that name. */
function isList(reply: JsonReply): reply is readonly JsonReply[] {
  return Array.isArray(reply);
}

function quoted(text: string): string {
  return JSON.stringify(text);
}

function quotedBytes(base64: string): string {
  const shown = [...atob(base64)].map((character) => {
    const code = character.charCodeAt(0);
    if (character === '"' || character === "\\") return `\\${character}`;
    return code >= 0x20 && code < 0x7f ? character : `\\x${code.toString(16).padStart(2, "0")}`;
  });
  return `"${shown.join("")}"`;
}

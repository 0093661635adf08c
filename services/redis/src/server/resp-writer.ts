// Encodes replies in RESP2 and RESP3. Replies are byte strings (one character per byte), because concatenating strings is
// the cheapest way to write many replies at once.
import { unreachable } from "@quorate/core";
import { type ByteString, formatDouble, type Reply } from "@quorate/machine";

/** The RESP version of a connection. RESP2 is used until the client sends HELLO 3. */
export type Protocol = 2 | 3;

/** Returns the first byte of a message that answers no command. RESP2 has an array where RESP3 has a push. */
export const pushMarkOf = (protocol: Protocol): string => (protocol === 2 ? "*" : ">");

export function writeReply(reply: Reply, protocol: Protocol): ByteString {
  switch (reply.kind) {
    case "simple":
      return `+${reply.text}\r\n`;
    case "error":
      return `-${oneLine(reply.text)}\r\n`;
    case "integer":
      return `:${reply.value}\r\n`;
    case "bulk":
      return bulk(reply.value);
    case "null":
      return protocol === 3 ? "_\r\n" : "$-1\r\n";
    case "null-array":
      return protocol === 3 ? "_\r\n" : "*-1\r\n";
    case "array":
      return items("*", reply.items, protocol);
    case "set":
      return items(protocol === 3 ? "~" : "*", reply.items, protocol);
    case "map":
      return entries(
        protocol === 3 ? `%${reply.entries.length}\r\n` : `*${2 * reply.entries.length}\r\n`,
        "",
        reply.entries,
        protocol,
      );
    case "pairs":
      return protocol === 3
        ? entries(`*${reply.entries.length}\r\n`, "*2\r\n", reply.entries, protocol)
        : entries(`*${2 * reply.entries.length}\r\n`, "", reply.entries, protocol);
    case "named":
      return protocol === 3
        ? entries(`%${reply.entries.length}\r\n`, "", reply.entries, protocol)
        : entries(`*${reply.entries.length}\r\n`, "*2\r\n", reply.entries, protocol);
    case "double":
      return protocol === 3 ? `,${formatDouble(reply.value)}\r\n` : bulk(formatDouble(reply.value));
    case "decimal":
      return protocol === 3 ? `,${reply.text}\r\n` : bulk(reply.text);
    case "dual":
      return writeReply(protocol === 3 ? reply.resp3 : reply.resp2, protocol);
    case "boolean":
      if (protocol === 3) return reply.value ? "#t\r\n" : "#f\r\n";
      return reply.value ? ":1\r\n" : ":0\r\n";
    case "verbatim":
      return protocol === 3 ? `=${reply.text.length + 4}\r\n${reply.format}:${reply.text}\r\n` : bulk(reply.text);
    default:
      return unreachable(reply);
  }
}

/**
 * Encodes a push message, which answers no command. RESP2 has no type for push messages, so clients recognize them by their first
 * word.
 */
export function writePush(words: readonly Reply[], protocol: Protocol): ByteString {
  return items(protocol === 3 ? ">" : "*", words, protocol);
}

const bulk = (value: ByteString): ByteString => `$${value.length}\r\n${value}\r\n`;

/**
 * Replaces the line breaks in an error text by spaces. An error may quote the client's input, and the text after a line break in
 * that input would look like another reply.
 */
const oneLine = (text: ByteString): ByteString => (/[\r\n]/.test(text) ? text.replace(/[\r\n]/g, " ") : text);

function items(type: string, replies: readonly Reply[], protocol: Protocol): ByteString {
  let text = `${type}${replies.length}\r\n`;
  for (const reply of replies) text += writeReply(reply, protocol);
  return text;
}

function entries(
  head: string,
  before: string,
  pairs: readonly (readonly [Reply, Reply])[],
  protocol: Protocol,
): ByteString {
  let text = head;
  for (const [key, value] of pairs) text += before + writeReply(key, protocol) + writeReply(value, protocol);
  return text;
}

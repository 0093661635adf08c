// A command in the Redis protocol, as clients send it and as a primary sends it to its replicas.
import type { ByteString } from "@quorate/machine";

export function encodeCommand(words: readonly ByteString[]): ByteString {
  let text = `*${words.length}\r\n`;
  for (const word of words) text += `$${word.length}\r\n${word}\r\n`;
  return text;
}

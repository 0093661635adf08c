// The keys and values of etcd are bytes. The page, its fields and its URL have keys as printed text, which loses no byte.
import type { JsonWord } from "@quorate/client/api";
import { asText, bytesOf, formatJson, hexDump, joinBytes } from "../data/text.ts";

const SHOWN_BYTES = 64 * 1024;

const escaped = (byte: number): string => `\\x${byte.toString(16).padStart(2, "0")}`;

/** Formats an etcd key as text. Invisible characters, the backslash, and bytes that are not text become `\xNN`. */
export function printKey(key: Uint8Array): string {
  const text = asText(key, true);
  if (text === undefined)
    return Array.from(key, (byte) => (byte < 0x80 ? printKey(Uint8Array.of(byte)) : escaped(byte))).join("");
  return text.replaceAll(/[\p{C}\\]/gu, (character) => Array.from(bytesOf(character), escaped).join(""));
}

export function parseKey(printed: string): Uint8Array {
  return printed
    .split(/\\x([0-9a-f]{2})/i)
    .map((part, at) => (at % 2 === 0 ? bytesOf(part) : Uint8Array.of(Number.parseInt(part, 16))))
    .reduce(joinBytes);
}

/** The first key after all keys with the prefix. Undefined if there is none. */
export function endOf(prefix: Uint8Array): Uint8Array | undefined {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  return last < 0 ? undefined : prefix.slice(0, last + 1).with(last, prefix[last]! + 1);
}

export function wordOf(key: Uint8Array): JsonWord {
  return { base64: btoa(Array.from(key, (byte) => String.fromCharCode(byte)).join("")) };
}

export interface PrintedValue {
  readonly text: string;
  readonly isBinary: boolean;
  /** The number of the value's bytes that `text` shows. For a large value, it is less than the value's size. */
  readonly shownBytes: number;
}

/**
 * Formats an etcd value as text, as indented JSON or as a hex dump. Control characters also mark a value as binary, because
 * Protocol Buffers are often valid UTF-8.
 */
export function printValue(value: Uint8Array): PrintedValue {
  const shown = value.subarray(0, SHOWN_BYTES);
  const text = asText(shown, shown.length === value.length);
  const isBinary = text === undefined || /[^\P{Cc}\t\n\r]/u.test(text);
  return {
    text: isBinary ? hexDump(shown) : (formatJson(text)?.formatted ?? text),
    isBinary,
    shownBytes: shown.length,
  };
}

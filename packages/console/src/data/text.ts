// Bytes as text, JSON and hexadecimal digits.
import type { JsonReply } from "@quorate/client/api";

export function bytesOf(word: JsonReply): Uint8Array<ArrayBuffer> {
  if (typeof word === "object" && word !== null && "base64" in word)
    return Uint8Array.from(atob(word.base64), (character) => character.charCodeAt(0));
  return new TextEncoder().encode(String(word ?? ""));
}

export function joinBytes(left: Uint8Array, right: Uint8Array): Uint8Array<ArrayBuffer> {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}

/**
 * Decodes UTF-8, and returns undefined if the bytes are invalid. Unless `isComplete`, the bytes may end in the middle of a
 * character.
 */
export function asText(bytes: Uint8Array, isComplete: boolean): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: !isComplete });
  } catch {
    return undefined;
  }
}

export interface FormattedJson {
  readonly formatted: string;
  readonly compact: string;
  readonly isCompact: boolean;
}

/**
 * Returns the indented and the compact form of a JSON object or array. Returns undefined for other text, and if formatting would
 * change the content, as it does for large numbers.
 */
export function formatJson(text: string): FormattedJson | undefined {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    const compact = JSON.stringify(value);
    const withoutSpace = text.replaceAll(/("(?:\\.|[^"\\])*")|\s+/g, "$1");
    if (compact !== withoutSpace) return undefined;
    return { formatted: JSON.stringify(value, undefined, 2), compact, isCompact: compact === text };
  } catch {
    return undefined;
  }
}

const ROW = 16;

/** Returns a hex dump, with the offset, the hexadecimal digits and the printable characters of 16 bytes on each line. */
export function hexDump(bytes: Uint8Array): string {
  const lines = Array.from({ length: Math.ceil(bytes.length / ROW) }, (_, row) => {
    const part = [...bytes.subarray(row * ROW, (row + 1) * ROW)];
    const digits = part.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const characters = part.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "·")).join("");
    return `${(row * ROW).toString(16).padStart(8, "0")}  ${digits.padEnd(ROW * 3)} ${characters}`;
  });
  return lines.join("\n");
}

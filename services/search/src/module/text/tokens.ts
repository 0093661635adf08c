// Splits a text into words. In Chinese, each character is a token, and a query finds a word as a phrase of characters. That needs no
// dictionary, and misses no occurrence.
import type { ByteString } from "@quorate/machine";
import { unescaped } from "../scanner.ts";
import type { Steps } from "../steps.ts";
import { folded, isSeparator, isUnspaced, pointAt, widthAt } from "./unicode.ts";

export const LANGUAGES = ["ENGLISH", "CHINESE"] as const;
export type Language = (typeof LANGUAGES)[number];

export interface Token {
  /** The word in lower case. */
  readonly term: ByteString;
  readonly start: number;
  readonly end: number;
}

/** The length to which words are truncated. Longer words count as equal if they begin with the same bytes. */
const TERM_BYTES_MAX = 128;
const TOKEN_STEPS = 4;
const BACKSLASH = 0x5c;

/** The default stop words, which are those of Redis. */
export const STOP_WORDS: readonly string[] =
  "a an and are as at be but by for if in into is it no not of on or such that the their then there these they this to was will with".split(
    " ",
  );

export const termOf = (word: ByteString): ByteString =>
  folded(unescaped(word.slice(0, 2 * TERM_BYTES_MAX))).slice(0, TERM_BYTES_MAX);

/** Splits a text into its words. A separator after a backslash is part of its word. */
export function tokensOf(text: ByteString, language: Language, steps: Steps): Token[] {
  steps.step(text.length >>> 4);
  const tokens: Token[] = [];
  const add = (start: number, end: number): void => {
    steps.step(TOKEN_STEPS);
    tokens.push({ term: termOf(text.slice(start, end)), start, end });
  };
  let start = 0;
  for (let at = 0; at < text.length;) {
    const width = widthAt(text, at);
    const point = pointAt(text, at, width);
    const isEscape = point === BACKSLASH && text.charCodeAt(at + 1) < 0x80 && isSeparator(text.charCodeAt(at + 1));
    const next = at + (isEscape ? 2 : width || 1);
    const separates = !isEscape && isSeparator(point);
    if (separates || (language === "CHINESE" && isUnspaced(point))) {
      if (start < at) add(start, at);
      if (!separates) add(at, next);
      start = next;
    }
    at = next;
  }
  if (start < text.length) add(start, text.length);
  return tokens;
}

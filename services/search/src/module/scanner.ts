// Reads a text from left to right. The parsers of JSON, paths, queries and expressions share it, so each error has an offset.
import type { ByteString, DeclaredError } from "@quorate/machine";
import { errors, excerpt } from "./errors.ts";

export interface Grammar {
  /** Creates the syntax error for an offset. `expected` names tokens of the grammar, such as `"]"` or `<number>`. */
  error(offset: number, near: ByteString, expected: string): DeclaredError;
  readonly bytesMax: number;
  /**
   * The maximum nesting depth of the text that is parsed. It is limited because the parsers can be recursive, and a command that
   * a script calls has only about 20 kB of stack.
   */
  readonly depthMax: number;
}

export class Scanner {
  readonly text: ByteString;
  at = 0;
  readonly #grammar: Grammar;
  #depth = 0;

  constructor(text: ByteString, grammar: Grammar) {
    if (text.length > grammar.bytesMax) throw errors.textTooLong(text.length, grammar.bytesMax);
    this.text = text;
    this.#grammar = grammar;
  }

  /** Skips white space, and returns the next character without consuming it. Returns an empty string at the end. */
  peek(): string {
    for (let code = this.text.charCodeAt(this.at); code === 32 || code === 9 || code === 10 || code === 13;)
      code = this.text.charCodeAt(++this.at);
    return this.text[this.at] ?? "";
  }

  sees(token: string): boolean {
    this.peek();
    return this.text.startsWith(token, this.at);
  }

  /** Reads the token if it is the next one after white space. */
  take(token: string): boolean {
    this.peek();
    return this.takeHere(token);
  }

  takeHere(token: string): boolean {
    if (!this.text.startsWith(token, this.at)) return false;
    this.at += token.length;
    return true;
  }

  /** Reads the first of these tokens that is next. */
  takeOne<Token extends string>(tokens: readonly Token[]): Token | undefined {
    return tokens.find((token) => this.take(token));
  }

  /**
   * Consumes and returns a match of a sticky regular expression at the current offset, or returns undefined. The expression must
   * not contain a repeated group such as `(ab)*`, because the engine uses stack for each repetition.
   */
  match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.text)) return undefined;
    const found = this.text.slice(this.at, pattern.lastIndex);
    this.at = pattern.lastIndex;
    return found;
  }

  /**
   * Consumes one match of each sticky regular expression, one after the other, and returns true. If one of them does not match,
   * it consumes nothing and returns false.
   */
  takeAll(patterns: readonly RegExp[]): boolean {
    const { at } = this;
    const isFound = patterns.every((pattern) => this.match(pattern) !== undefined);
    if (!isFound) this.at = at;
    return isFound;
  }

  /** Skips white space, and reads a match of a sticky pattern. Throws if the pattern does not match there. */
  need(pattern: RegExp, expected: string): string {
    this.peek();
    return this.match(pattern) ?? this.fail(expected);
  }

  /** Reads up to the first of these characters that has no backslash before it. The result keeps its backslashes. */
  until(ends: string): ByteString {
    const start = this.at;
    while (this.at < this.text.length && !ends.includes(this.text[this.at]!))
      this.at += this.text[this.at] === "\\" ? 2 : 1;
    this.at = Math.min(this.at, this.text.length);
    return this.text.slice(start, this.at);
  }

  /** Reads a text in single or double quotes, if one is next. The result keeps its backslashes. */
  quoted(): ByteString | undefined {
    const quote = this.takeOne(['"', "'"]);
    if (quote === undefined) return undefined;
    const text = this.until(quote);
    this.expect(quote);
    return text;
  }

  expect(token: string): void {
    if (!this.take(token)) this.fail(token);
  }

  expectEnd(): void {
    if (this.peek() !== "") this.fail("<end>");
  }

  /** Increases the nesting depth by one, and throws if it exceeds the grammar's limit. */
  enter(): void {
    if (++this.#depth > this.#grammar.depthMax) throw errors.nesting(this.at, this.#grammar.depthMax);
  }

  leave(): void {
    this.#depth--;
  }

  fail(expected: string, at: number = this.at): never {
    throw this.#grammar.error(at, excerpt(this.text.slice(at)), expected);
  }
}

/** Returns the offset of the first match of a pattern, or -1. A backslash and its next character count as two underscores. */
export const searchUnescaped = (text: ByteString, pattern: RegExp): number =>
  text.replace(/\\./gs, "__").search(pattern);

export const unescaped = (text: ByteString): ByteString => (text.includes("\\") ? text.replace(/\\(.)/gs, "$1") : text);

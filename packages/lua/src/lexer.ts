// Splits Lua source text into tokens.
import { LuaSyntaxError } from "./errors.ts";
import { parseNumber } from "./numbers.ts";

export type TokenKind = "name" | "keyword" | "symbol" | "string" | "number" | "end";

const KEYWORDS = new Set(
  "and break do else elseif end false for function if in local nil not or repeat return then true until while".split(
    " ",
  ),
);
const SYMBOLS = ["...", "..", "==", "~=", "<=", ">=", ..."+-*/%^#<>=(){}[];:,."];
const ESCAPES: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
};
const SPACE = /[ \t\v\f]+/y;
const NAME = /[A-Za-z_][A-Za-z0-9_]*/y;
const NUMBER_START = /\.?\d/y;
const NUMBER_PART = /[A-Za-z0-9_.]*/y;
const LONG_OPEN = /\[(=*)(\[)?/y;

export class Lexer {
  readonly #source: string;
  readonly #chunk: string;
  #at = 0;
  #tokenAt = 0;
  kind: TokenKind = "end";
  /** The text of the current token as it appears in the source; for a string, its content. */
  text = "";
  number = 0;
  /** The line of the source on which the current token starts. */
  line = 1;
  /** Line on which the token before this one ended. */
  previousLine = 1;
  #nextLine = 1;
  /** The number of tokens read so far. */
  count = 0;

  /** Creates a lexer, and reads the first token. `chunk` names the source in error messages. */
  constructor(source: string, chunk: string) {
    this.#source = source;
    this.#chunk = chunk;
    // A first line that begins with # is for the shell.
    if (source.startsWith("#")) this.#at = Math.max(source.indexOf("\n"), 0) || source.length;
    this.next();
  }

  next(): void {
    this.count++;
    this.previousLine = this.#nextLine;
    this.#skipSpace();
    const source = this.#source;
    this.line = this.#nextLine;
    this.#tokenAt = this.#at;
    const first = source[this.#at];
    if (first === undefined) {
      this.kind = "end";
      this.text = "<eof>";
      return;
    }
    const name = this.#match(NAME);
    if (name !== undefined) {
      this.kind = KEYWORDS.has(name) ? "keyword" : "name";
      this.text = name;
      return;
    }
    const digits = this.#readNumeral();
    if (digits !== undefined) {
      const value = /^(?:0[xX][0-9a-fA-F]+|[\d.]+(?:[eE][-+]?\d+)?)$/.test(digits) ? parseNumber(digits) : undefined;
      if (value === undefined) throw this.error("malformed number", digits);
      this.kind = "number";
      this.text = digits;
      this.number = value;
      return;
    }
    if (first === '"' || first === "'") {
      this.#readString(first);
      return;
    }
    const long = this.#readLong("string");
    if (long !== undefined) {
      this.kind = "string";
      this.text = long;
      return;
    }
    const symbol = SYMBOLS.find((candidate) => source.startsWith(candidate, this.#at));
    if (symbol === undefined) {
      const isPrintable = first >= " " && first <= "~";
      throw this.error("unexpected symbol", isPrintable ? first : `char(${first.charCodeAt(0)})`);
    }
    this.#at += symbol.length;
    this.kind = "symbol";
    this.text = symbol;
  }

  /** Whether the next token is `=`. In a table constructor, the current name is then a key. */
  get isBeforeAssignment(): boolean {
    const at = this.#at;
    const line = this.#nextLine;
    this.#skipSpace();
    const isAssignment = this.#source[this.#at] === "=" && this.#source[this.#at + 1] !== "=";
    [this.#at, this.#nextLine] = [at, line];
    return isAssignment;
  }

  error(message: string, near: string = this.#source.slice(this.#tokenAt, this.#at) || "<eof>"): LuaSyntaxError {
    return new LuaSyntaxError(`${this.#chunk}:${this.line}: ${message} near '${near.slice(0, 80)}'`);
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#source)?.[0];
    if (found !== undefined) this.#at += found.length;
    return found;
  }

  /**
   * Reads a numeral, if one starts here. It uses a loop, because a regular expression that repeats a group uses the stack for
   * each character.
   */
  #readNumeral(): string | undefined {
    const source = this.#source;
    const start = this.#at;
    if (this.#match(NUMBER_START) === undefined) return undefined;
    while (/[eE]/.test(this.#match(NUMBER_PART)!.slice(-1)) && /[-+]/.test(source[this.#at] ?? "")) this.#at++;
    return source.slice(start, this.#at);
  }

  #skipSpace(): void {
    const source = this.#source;
    for (;;) {
      this.#match(SPACE);
      const char = source[this.#at];
      if (char === "\n" || char === "\r") this.#skipNewline();
      else if (source.startsWith("--", this.#at)) {
        this.#at += 2;
        if (this.#readLong("comment") !== undefined) continue;
        while (this.#at < source.length && source[this.#at] !== "\n" && source[this.#at] !== "\r") this.#at++;
      } else return;
    }
  }

  /** Skips one line break. \r\n and \n\r each count as one. */
  #skipNewline(): void {
    const first = this.#source[this.#at];
    const second = this.#source[this.#at + 1];
    this.#at += (second === "\n" || second === "\r") && second !== first ? 2 : 1;
    this.#nextLine++;
  }

  /** Reads a string or comment in long brackets, `[==[ … ]==]`, and returns its text. Returns undefined if none starts here. */
  #readLong(what: "string" | "comment"): string | undefined {
    LONG_OPEN.lastIndex = this.#at;
    const found = LONG_OPEN.exec(this.#source);
    if (found?.[2] === undefined) return undefined;
    const level = found[1]!;
    const end = this.#source.indexOf(`]${level}]`, this.#at + level.length + 2);
    if (end < 0) throw this.error(`unfinished long ${what}`, "<eof>");
    const text = this.#source.slice(this.#at + level.length + 2, end).replace(/\r\n|\n\r|\r/g, "\n");
    this.#nextLine += text.split("\n").length - 1;
    this.#at = end + level.length + 2;
    return text.startsWith("\n") ? text.slice(1) : text;
  }

  #readString(quote: string): void {
    const source = this.#source;
    const parts: string[] = [];
    let from = ++this.#at;
    for (;;) {
      const char = source[this.#at];
      if (char === quote) break;
      if (char === undefined) throw this.error("unfinished string", "<eof>");
      if (char === "\n" || char === "\r") throw this.error("unfinished string");
      if (char !== "\\") {
        this.#at++;
        continue;
      }
      parts.push(source.slice(from, this.#at), this.#readEscape());
      from = this.#at;
    }
    parts.push(source.slice(from, this.#at++));
    this.kind = "string";
    this.text = parts.join("");
  }

  #readEscape(): string {
    const char = this.#source[++this.#at];
    if (char === undefined) throw this.error("unfinished string", "<eof>");
    if (char === "\n" || char === "\r") {
      this.#skipNewline();
      return "\n";
    }
    if (char < "0" || char > "9") {
      this.#at++;
      return ESCAPES[char] ?? char;
    }
    const digits = /^\d{1,3}/.exec(this.#source.slice(this.#at, this.#at + 3))![0];
    this.#at += digits.length;
    if (Number(digits) > 255) throw this.error("escape sequence too large");
    return String.fromCharCode(Number(digits));
  }
}

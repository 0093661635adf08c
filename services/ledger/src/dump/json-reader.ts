// Reads a file of JSON values piece by piece, so the file and each value in it can have any size. Numbers stay text.
import { readSync } from "node:fs";

const PIECE_BYTES = 1024 * 1024;
/** The maximum size of one JSON string or number. */
const TOKEN_BYTES_MAX = 64 * 1024 * 1024;
const SPACE = /\s*/y;
const WORD = /[\w.+-]*/y;

export class DumpError extends Error {
  override readonly name: string = "DumpError";
}

export class JsonReader {
  readonly #file: number;
  #text = "";
  /** The offset of `#text` in the file. */
  #start = 0;
  #at = 0;

  constructor(file: number) {
    this.#file = file;
  }

  /** The read position in the file, in bytes. */
  get position(): number {
    return this.#start + this.#at;
  }

  set position(position: number) {
    if (position < this.#start || position > this.#start + this.#text.length)
      [this.#start, this.#text] = [position, ""];
    this.#at = position - this.#start;
  }

  get isDone(): boolean {
    return this.#peek() === undefined;
  }

  /**
   * Reads a JSON object, and yields the name of each field. The caller must read or skip the field's value before it continues.
   * `null` counts as an empty object.
   */
  *members(): Generator<string> {
    if (this.#peek() === "n" && this.scalar() === "null") return;
    this.#expect("{");
    for (let isFirst = true; this.#peek() !== "}"; isFirst = false) {
      if (!isFirst) this.#expect(",");
      const name = this.scalar();
      this.#expect(":");
      yield name;
    }
    this.#at++;
  }

  /** Reads a string, a number, or a word such as `null`, as text. A string loses its quotes, but its escapes are not decoded. */
  scalar(): string {
    const isString = this.#peek() === '"';
    let end: number;
    do end = isString ? this.#endOfString() : this.#endOf(WORD);
    while (end >= this.#text.length && this.#readMore());
    if (end === this.#at || (isString && end >= this.#text.length)) throw this.error("expected a string or a number");
    const text = this.#text.slice(this.#at + Number(isString), end);
    this.#at = end + Number(isString);
    return text;
  }

  skip(): void {
    let depth = 0;
    do {
      const next = this.#peek() ?? "";
      if (!/[[\]{},:]/.test(next)) this.scalar();
      else {
        depth += Number("[{".includes(next)) - Number("]}".includes(next));
        this.#at++;
      }
    } while (depth > 0);
  }

  error(problem: string): DumpError {
    return new DumpError(`the dump is invalid at byte ${this.position}: ${problem}`);
  }

  #endOfString(): number {
    const text = this.#text;
    for (let end = text.indexOf('"', this.#at + 1); end >= 0; end = text.indexOf('"', end + 1)) {
      let escapes = 0;
      while (text[end - 1 - escapes] === "\\") escapes++;
      if (escapes % 2 === 0) return end;
    }
    return text.length;
  }

  #endOf(pattern: RegExp): number {
    pattern.lastIndex = this.#at;
    pattern.test(this.#text);
    return pattern.lastIndex;
  }

  #peek(): string | undefined {
    do this.#at = this.#endOf(SPACE);
    while (this.#at === this.#text.length && this.#readMore());
    return this.#text[this.#at];
  }

  #expect(mark: string): void {
    if (this.#peek() !== mark) throw this.error(`expected ${mark}`);
    this.#at++;
  }

  /** Reads the next piece of the file into `#text`. Returns false at the end of the file. */
  #readMore(): boolean {
    if (this.#text.length - this.#at > TOKEN_BYTES_MAX) throw this.error("a value is too long");
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    const length = readSync(this.#file, piece, 0, PIECE_BYTES, this.#start + this.#text.length);
    if (length === 0) return false;
    [this.#start, this.#text, this.#at] = [
      this.position,
      this.#text.slice(this.#at) + piece.toString("latin1", 0, length),
      0,
    ];
    return true;
  }
}

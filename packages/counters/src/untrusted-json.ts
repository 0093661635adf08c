// Parses JSON of clients and peers with the same result in all processes, and in a time that the length of the text bounds.
// `JSON.parse` does neither, so it only decodes single strings here:
//
// - It can replace a key that has an escape by a key of an earlier text (nodejs/node#63785).
// - Its error messages differ between versions, and a module may store them.
// - It puts each string of up to 10 characters into a hash table. Older versions hash a string of digits by its value
//   (CVE-2026-21717), so a megabyte of chosen numbers takes half a minute.
// - A megabyte of objects with repeated keys takes it more than a second.

const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
/** Matches a string without escapes that V8 copies when it is sliced. A longer slice would keep the whole text in memory. */
const SHORT_PLAIN_STRING = /"[ !#-[\]-\uffff]{0,12}"/y;
const SHORT_STRING_OF_DIGITS = /"(?:\d|\\u003\d){1,10}"/y;
const HUGE_INDEX = 2 ** 30;
const SHAPED_KEYS_MAX = 8;

/** Returns the value that `JSON.parse` should return, and throws a `SyntaxError` for the same texts. */
export function parseUntrustedJson(text: string): unknown {
  const reader = new TokenReader(`${text}`);
  /** The keys and values of all unfinished arrays and objects. The parser does not recurse, so no result depends on the stack. */
  const items: unknown[] = [];
  /** For each unfinished array or object, the index of its first item, and the bracket that ends it. */
  const starts: number[] = [];
  const brackets: string[] = [];
  do {
    if (brackets.at(-1) === "}") {
      items.push(reader.string());
      reader.expect(":");
    }
    if (reader.accept("[")) {
      starts.push(items.length);
      brackets.push("]");
      if (reader.peek() !== "]") continue;
    } else if (reader.accept("{")) {
      starts.push(items.length);
      brackets.push("}");
      if (reader.peek() !== "}") continue;
    } else items.push(reader.primitive());

    while (brackets.length > 0 && !reader.accept(",")) {
      const bracket = brackets.pop()!;
      reader.expect(bracket);
      const parts = items.splice(starts.pop()!);
      items.push(bracket === "]" ? parts : objectOf(parts));
    }
  } while (brackets.length > 0);
  reader.expectEnd();
  return items[0];
}

function objectOf(keysAndValues: readonly unknown[]): object {
  // V8 rebuilds the shapes of an object when a repeated key changes the type of a field, which takes seconds for 1,000 keys.
  // An object that starts without a prototype is a table and has no shapes, but it takes too much memory for a few keys.
  const isTable = keysAndValues.length > 2 * SHAPED_KEYS_MAX;
  const object: Record<string, unknown> = isTable ? Object.create(null) : {};
  let hasNumericKey = false;
  for (let at = 0; at < keysAndValues.length; at += 2) {
    const key = keysAndValues[at] as string;
    const value = keysAndValues[at + 1];
    if (!hasNumericKey && /^\d/.test(key)) {
      // After such an index, V8 keeps the numeric keys of the object in a table. Otherwise the key "1000" would allocate 12 kB.
      object[HUGE_INDEX] = 0;
      delete object[HUGE_INDEX];
      hasNumericKey = true;
    }
    // An assignment is faster, but would treat an inherited key such as `__proto__` specially.
    if (key in Object.prototype)
      Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
    else object[key] = value;
  }
  return isTable ? Object.setPrototypeOf(object, Object.prototype) : object;
}

/** Reads the tokens of a JSON text. Each public method skips the white space before its token. */
class TokenReader {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Returns the first character of the next token, or undefined at the end of the text. */
  peek(): string | undefined {
    for (; this.#at < this.#text.length; this.#at++) {
      const next = this.#text[this.#at];
      if (next !== " " && next !== "\n" && next !== "\r" && next !== "\t") return next;
    }
    return undefined;
  }

  accept(character: string): boolean {
    const isNext = this.peek() === character;
    if (isNext) this.#at++;
    return isNext;
  }

  expect(character: string): void {
    if (!this.accept(character)) throw this.#missing(`"${character}"`);
  }

  expectEnd(): void {
    if (this.peek() !== undefined) throw this.#missing("the end");
  }

  primitive(): unknown {
    const first = this.peek();
    if (first === '"') return this.string();
    if (first === "t") return this.#literal("true", true);
    if (first === "f") return this.#literal("false", false);
    if (first === "n") return this.#literal("null", null);
    const start = this.#at;
    if (!this.#skip(NUMBER)) throw this.#missing("a value");
    return Number(this.#text.slice(start, this.#at));
  }

  string(): string {
    if (this.peek() !== '"') throw this.#missing("a string");
    const start = this.#at;
    if (this.#skip(SHORT_PLAIN_STRING)) return this.#text.slice(start + 1, this.#at - 1);
    if (this.#skip(SHORT_STRING_OF_DIGITS)) return this.#text.slice(start + 1, this.#at - 1).replaceAll("\\u003", "");
    const end = this.#endOfString();
    try {
      const value = JSON.parse(this.#text.slice(start, end));
      this.#at = end;
      return value;
    } catch (error) {
      throw error instanceof SyntaxError ? this.#missing("a valid string") : error;
    }
  }

  /** Returns the position after the closing quote of the string that begins here. */
  #endOfString(): number {
    for (let quote = this.#at; ;) {
      quote = this.#text.indexOf('"', quote + 1);
      if (quote < 0) throw this.#missing("a complete string");
      let backslashes = 0;
      while (this.#text[quote - backslashes - 1] === "\\") backslashes++;
      if (backslashes % 2 === 0) return quote + 1;
    }
  }

  #literal(word: string, value: unknown): unknown {
    if (!this.#text.startsWith(word, this.#at)) throw this.#missing("a value");
    this.#at += word.length;
    return value;
  }

  /** Moves past the match of a sticky pattern. Returns false if it does not match here. */
  #skip(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at;
    const matches = pattern.test(this.#text);
    if (matches) this.#at = pattern.lastIndex;
    return matches;
  }

  #missing(what: string): SyntaxError {
    return new SyntaxError(`expected ${what} at position ${this.#at} of the JSON text`);
  }
}

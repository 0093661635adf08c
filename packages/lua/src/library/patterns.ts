// Lua patterns: character classes, `%b()`, `%f[set]`, captures. Matching counts steps, because it can take exponential time.
import type { Runtime } from "../runtime.ts";
import { MATCH_BYTES } from "../stack.ts";
import type { LuaValue } from "../value.ts";

const CAPTURES_MAX = 32;
const SET_BYTES_PER_STEP = 8;
const POSITION = -2;
const OPEN = -1;
const PERCENT = 37;

interface Capture {
  start: number;
  length: number;
}

export class Matcher {
  readonly #runtime: Runtime;
  readonly source: string;
  readonly #pattern: string;
  /**
   * The start and length of each capture. The length is `POSITION` for a position capture `()`, and `OPEN` for a capture that is
   * not yet closed. Only the first `#count` entries are valid. The others are reused, so that backtracking allocates nothing.
   */
  readonly #captures: Capture[] = [];
  #count = 0;
  #depth = 0;

  constructor(runtime: Runtime, source: string, pattern: string) {
    this.#runtime = runtime;
    this.source = source;
    this.#pattern = pattern;
  }

  /** Matches the pattern at the offset `start`. Returns the end of the match, or -1 if there is no match. */
  matchAt(start: number): number {
    this.#count = 0;
    this.#depth = 0;
    return this.#match(start, this.#pattern.charCodeAt(0) === 94 ? 1 : 0);
  }

  get hasCaptures(): boolean {
    return this.#count > 0;
  }

  /** The captures, or the whole match if the pattern has none. */
  captures(start: number, end: number): LuaValue[] {
    if (this.#count === 0) return [this.#runtime.string(this.source.slice(start, end))];
    return this.#captures.slice(0, this.#count).map((_, at) => this.capture(at));
  }

  capture(at: number): LuaValue {
    const capture = at < this.#count ? this.#captures[at] : undefined;
    if (capture === undefined) throw this.#runtime.error("invalid capture index");
    if (capture.length === POSITION) return capture.start + 1;
    if (capture.length === OPEN) throw this.#runtime.error("unfinished capture");
    return this.#runtime.string(this.source.slice(capture.start, capture.start + capture.length));
  }

  #match(at: number, p: number): number {
    const pattern = this.#pattern;
    if (!this.#runtime.hasStack(++this.#depth, MATCH_BYTES)) throw this.#runtime.error("pattern too complex");
    try {
      for (;;) {
        this.#runtime.step();
        if (p >= pattern.length) return at;
        const code = pattern.charCodeAt(p);
        if (code === 40) return pattern[p + 1] === ")" ? this.#open(at, p + 2, POSITION) : this.#open(at, p + 1, OPEN);
        if (code === 41) return this.#close(at, p + 1);
        if (code === 36 && p + 1 === pattern.length) return at === this.source.length ? at : -1;
        if (code === PERCENT) {
          const next = pattern[p + 1]!;
          if (next === "b") {
            at = this.#balanced(at, p + 2);
            if (at < 0) return -1;
            p += 4;
            continue;
          }
          if (next === "f") {
            p += 2;
            if (pattern[p] !== "[") throw this.#runtime.error("missing '[' after '%f' in pattern");
            const end = this.#classEnd(p);
            const before = at === 0 ? 0 : this.source.charCodeAt(at - 1);
            const after = at < this.source.length ? this.source.charCodeAt(at) : 0;
            if (this.#inSet(before, p, end - 1) || !this.#inSet(after, p, end - 1)) return -1;
            p = end;
            continue;
          }
          if (next >= "0" && next <= "9") {
            at = this.#backReference(at, next);
            if (at < 0) return -1;
            p += 2;
            continue;
          }
        }
        const end = this.#classEnd(p);
        const suffix = pattern[end];
        if (suffix === "*") return this.#repeat(at, p, end, 0);
        if (suffix === "+") return this.#repeat(at, p, end, 1);
        if (suffix === "-") return this.#repeatLeast(at, p, end);
        const isMatch = this.#isSingle(at, p, end);
        if (suffix === "?") {
          const rest = isMatch ? this.#match(at + 1, end + 1) : -1;
          if (rest >= 0) return rest;
          p = end + 1;
          continue;
        }
        if (!isMatch) return -1;
        at++;
        p = end;
      }
    } finally {
      this.#depth--;
    }
  }

  #open(at: number, p: number, length: number): number {
    if (this.#count >= CAPTURES_MAX) throw this.#runtime.error("too many captures");
    const capture = this.#captures[this.#count] ?? this.#newCapture();
    this.#count++;
    capture.start = at;
    capture.length = length;
    const end = this.#match(at, p);
    if (end < 0) this.#count--;
    return end;
  }

  #newCapture(): Capture {
    const capture = { start: 0, length: OPEN };
    this.#captures.push(capture);
    return capture;
  }

  #close(at: number, p: number): number {
    let last = this.#count - 1;
    while (last >= 0 && this.#captures[last]!.length !== OPEN) last--;
    const capture = this.#captures[last];
    if (capture === undefined) throw this.#runtime.error("invalid pattern capture");
    capture.length = at - capture.start;
    const end = this.#match(at, p);
    if (end < 0) capture.length = OPEN;
    return end;
  }

  #backReference(at: number, digit: string): number {
    const capture = Number(digit) <= this.#count ? this.#captures[Number(digit) - 1] : undefined;
    if (capture === undefined || capture.length === OPEN) throw this.#runtime.error(`invalid capture index %${digit}`);
    const text = this.source.slice(capture.start, capture.start + Math.max(capture.length, 0));
    this.#runtime.work(text.length >> 3);
    return this.source.startsWith(text, at) ? at + text.length : -1;
  }

  #balanced(at: number, p: number): number {
    const open = this.#pattern.charCodeAt(p);
    const close = this.#pattern.charCodeAt(p + 1);
    if (p + 1 >= this.#pattern.length) throw this.#runtime.error("unbalanced pattern");
    if (at >= this.source.length || this.source.charCodeAt(at) !== open) return -1;
    for (let depth = 1, end = at + 1; end < this.source.length; end++) {
      this.#runtime.step();
      const code = this.source.charCodeAt(end);
      if (code === close) {
        if (--depth === 0) return end + 1;
      } else if (code === open) depth++;
    }
    return -1;
  }

  #repeat(at: number, p: number, end: number, least: number): number {
    let count = 0;
    while (this.#isSingle(at + count, p, end)) {
      this.#runtime.step();
      count++;
    }
    for (; count >= least; count--) {
      const rest = this.#match(at + count, end + 1);
      if (rest >= 0) return rest;
    }
    return -1;
  }

  #repeatLeast(at: number, p: number, end: number): number {
    for (;;) {
      const rest = this.#match(at, end + 1);
      if (rest >= 0) return rest;
      if (!this.#isSingle(at, p, end)) return -1;
      at++;
    }
  }

  /** Returns the index after the character class that begins at index `p` of the pattern. */
  #classEnd(p: number): number {
    const pattern = this.#pattern;
    const first = pattern[p++];
    if (first === "%") {
      if (p >= pattern.length) throw this.#runtime.error("malformed pattern (ends with '%')");
      return p + 1;
    }
    if (first !== "[") return p;
    if (pattern[p] === "^") p++;
    let count = 0;
    do {
      if (++count % SET_BYTES_PER_STEP === 0) this.#runtime.step();
      if (p >= pattern.length) throw this.#runtime.error("malformed pattern (missing ']')");
      if (pattern[p++] === "%" && p < pattern.length) p++;
    } while (pattern[p] !== "]");
    return p + 1;
  }

  #isSingle(at: number, p: number, end: number): boolean {
    if (at >= this.source.length) return false;
    const code = this.source.charCodeAt(at);
    switch (this.#pattern[p]) {
      case ".":
        return true;
      case "%":
        return isInClass(code, this.#pattern.charCodeAt(p + 1));
      case "[":
        return this.#inSet(code, p, end - 1);
      default:
        return this.#pattern.charCodeAt(p) === code;
    }
  }

  /**
   * Whether the character `code` is in a set such as `[a-z]`. `p` and `end` are the indexes of the set's opening and closing
   * brackets in the pattern.
   */
  #inSet(code: number, p: number, end: number): boolean {
    const pattern = this.#pattern;
    this.#runtime.work(Math.floor((end - p) / SET_BYTES_PER_STEP));
    const isNegated = pattern[p + 1] === "^";
    for (let at = isNegated ? p + 2 : p + 1; at < end; at++) {
      if (pattern[at] === "%") {
        if (isInClass(code, pattern.charCodeAt(++at))) return !isNegated;
      } else if (pattern[at + 1] === "-" && at + 2 < end) {
        if (pattern.charCodeAt(at) <= code && code <= pattern.charCodeAt(at + 2)) return !isNegated;
        at += 2;
      } else if (pattern.charCodeAt(at) === code) return !isNegated;
    }
    return isNegated;
  }
}

const CLASSES: Readonly<Record<string, (code: number) => boolean>> = {
  a: (c) => (c >= 65 && c <= 90) || (c >= 97 && c <= 122),
  c: (c) => c < 32 || c === 127,
  d: (c) => c >= 48 && c <= 57,
  l: (c) => c >= 97 && c <= 122,
  p: (c) => (c >= 33 && c <= 47) || (c >= 58 && c <= 64) || (c >= 91 && c <= 96) || (c >= 123 && c <= 126),
  s: (c) => c === 32 || (c >= 9 && c <= 13),
  u: (c) => c >= 65 && c <= 90,
  w: (c) => (c >= 48 && c <= 57) || (c >= 65 && c <= 90) || (c >= 97 && c <= 122),
  x: (c) => (c >= 48 && c <= 57) || (c >= 65 && c <= 70) || (c >= 97 && c <= 102),
  z: (c) => c === 0,
};

/** The same classes, by the character code of their letter. */
const CLASS_OF_CODE = new Map(Object.entries(CLASSES).map(([letter, contains]) => [letter.charCodeAt(0), contains]));

/**
 * Whether a character is in a class such as `%a` or `%d`. A capital letter names the complement of the class. Any character that
 * names no class matches only itself.
 */
function isInClass(code: number, className: number): boolean {
  const isCapital = className >= 65 && className <= 90;
  const contains = CLASS_OF_CODE.get(isCapital ? className + 32 : className);
  if (contains === undefined) return className === code;
  return contains(code) !== isCapital;
}

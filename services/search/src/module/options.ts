// Reads the arguments of a command from left to right. Each error has the position of the argument; the first has position 1.
import { type Arguments, type ByteString, parseDouble, parseInt64 } from "@quorate/machine";
import { errors, excerpt } from "./errors.ts";

/** The number of bytes of an argument that are compared with keywords. It must exceed the length of every keyword. */
const KEYWORD_BYTES_MAX = 32;
const NAME_BYTES_MAX = 1024;

export class Options {
  readonly #args: Arguments;
  readonly #end: number;
  /** The number of arguments that were read. */
  at: number;

  constructor(args: Arguments, at = 0, end: number = args.length) {
    this.#end = end;
    this.#args = args;
    this.at = at;
  }

  get isDone(): boolean {
    return this.at >= this.#end;
  }

  #next(skipped = 0): ByteString {
    return this.at + skipped < this.#end ? this.#args[this.at + skipped]! : "";
  }

  /**
   * Returns the next argument in upper case without consuming it, after skipping `skipped` arguments. Returns an empty string at
   * the end.
   */
  peek(skipped = 0): string {
    const next = this.#next(skipped).slice(0, KEYWORD_BYTES_MAX);
    return next.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
  }

  take(keyword: string): boolean {
    return this.takeOne([keyword]) !== undefined;
  }

  takeOne<Keyword extends string>(keywords: readonly Keyword[]): Keyword | undefined {
    const next = this.peek();
    const found = keywords.find((keyword) => keyword === next);
    if (found !== undefined) this.at++;
    return found;
  }

  oneOf<Keyword extends string>(keywords: readonly Keyword[]): Keyword {
    return this.takeOne(keywords) ?? this.fail(keywords.join(" | "));
  }

  /** Throws if the next argument is one of `keywords`, which are options of Redis that are not supported here. */
  refuse(keywords: readonly string[]): void {
    const found = this.takeOne(keywords);
    if (found !== undefined) throw errors.unsupported(this.at, found);
  }

  text(expected: string): ByteString {
    return this.isDone ? this.fail(expected) : this.#args[this.at++]!;
  }

  /**
   * Reads a name of at most `NAME_BYTES_MAX` bytes. The name is looked up once for each row of a result, and the steps for that
   * do not depend on its length. The limit keeps those lookups cheap.
   */
  name(): ByteString {
    return this.#next().length > NAME_BYTES_MAX ? this.fail("<shorter name>") : this.text("<name>");
  }

  integer(min: number, max: number): number {
    const text = this.text("<integer>");
    const value = parseInt64(text);
    if (value === undefined || value < min || value > max) throw errors.argumentRange(this.at, excerpt(text), min, max);
    return Number(value);
  }

  number(min: number, max: number): number {
    const value = parseDouble(this.#next());
    if (value === undefined || value < min || value > max) this.fail(`<${min}..${max}>`);
    this.at++;
    return value;
  }

  /** Reads a count and then that many arguments, and returns those arguments. */
  list(): Arguments {
    const count = this.integer(0, Math.max(0, this.#end - this.at - 1));
    this.at += count;
    return this.#args.slice(this.at - count, this.at);
  }

  /**
   * Reads a count and then that many arguments, like `list`, and returns a reader for them. Use it for arguments with a grammar
   * of their own.
   */
  group(): Options {
    const { length } = this.list();
    return new Options(this.#args, this.at - length, this.at);
  }

  expectEnd(): void {
    if (!this.isDone) this.fail("<end>");
  }

  fail(expected: string): never {
    throw errors.argumentSyntax(this.at + 1, excerpt(this.#next()), expected);
  }
}

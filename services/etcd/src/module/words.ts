// Reads the words of a command from left to right.
import { type Arguments, type ByteString, copyOf, int64, integerArgument, syntaxError } from "@quorate/machine";
import { errors } from "./errors.ts";
import { type KeyRange, rangeOf } from "./key-range.ts";
import { KEY_BYTES_MAX } from "./store.ts";

/** The default size limit of a request, as in etcd. */
export const DEFAULT_REQUEST_BYTES: number = 1.5 * 1024 * 1024;
/**
 * The highest value of the setting `etcd.request`, which limits the size of a request. It also bounds the size of a value, and
 * one reply with events must be able to hold two such values: the new and the previous value of a key.
 */
export const REQUEST_BYTES_MAX: number = 8 * 1024 * 1024;

const OPTION_BYTES_MAX = 16;

export class Words {
  readonly #args: Arguments;
  readonly #end: number;
  #at: number;

  constructor(args: Arguments, at = 0, end: number = args.length) {
    this.#args = args;
    this.#at = at;
    this.#end = end;
  }

  get isDone(): boolean {
    return this.#at >= this.#end;
  }

  text(): ByteString {
    if (this.isDone) throw syntaxError();
    return this.#args[this.#at++]!;
  }

  /** Reads the next word as the name of an option, in upper case. */
  option(): string {
    return this.text().slice(0, OPTION_BYTES_MAX).toUpperCase();
  }

  /** Takes the next word if it is this option. */
  takes(option: string): boolean {
    const next = this.isDone ? "" : this.#args[this.#at]!;
    if (next.length !== option.length || next.toUpperCase() !== option) return false;
    this.#at++;
    return true;
  }

  oneOf<const Option extends string>(options: readonly Option[], refusal: () => Error = syntaxError): Option {
    const option = this.option() as Option;
    if (!options.includes(option)) throw refusal();
    return option;
  }

  /**
   * Reads a signed 64-bit integer as a JavaScript number. Integers above 2^53 are rounded. That changes no result, because they
   * are compared only with revisions and counts, which are all below 2^48.
   */
  integer(): number {
    return integerArgument(this.text());
  }

  lease(): ByteString {
    return String(int64(this.text()));
  }

  /** Reads a key that the command will store. Throws if the key is empty or too long. */
  key(): ByteString {
    const key = this.#bound();
    if (key.length > KEY_BYTES_MAX) throw errors.keyTooLong(KEY_BYTES_MAX);
    return key;
  }

  value(): ByteString {
    const value = this.text();
    if (value.length > REQUEST_BYTES_MAX) throw errors.tooLarge();
    return value;
  }

  /** Reads a key range of the form `key [END end]`. */
  range(): KeyRange {
    return rangeOf(shortBound(this.#bound()), this.takes("END") ? shortBound(this.text()) : "");
  }

  /** Reads a count, and returns a reader for that many following words. */
  counted(): Words {
    const count = this.integer();
    if (count < 1 || count > this.#end - this.#at) throw syntaxError();
    return new Words(this.#args, this.#at, (this.#at += count));
  }

  end(): void {
    if (!this.isDone) throw syntaxError();
  }

  #bound(): ByteString {
    const key = this.text();
    if (key === "") throw errors.emptyKey();
    return key;
  }
}

/**
 * Truncates the start or end of a key range to one byte more than the longest allowed key. The range still contains the same
 * keys, because no stored key can sort between the original bound and the truncated one.
 */
export const shortBound = (bound: ByteString): ByteString => copyOf(bound.slice(0, KEY_BYTES_MAX + 1));

// JSON that a query writes while a transaction runs. The query pays for each piece immediately, so its limits stop an oversized
// result early.
import { errors } from "./errors.ts";
import type { Ledger } from "./ledger.ts";

const BYTES_MAX = 32 * 1024 * 1024;
const PIECE_STEPS = 2;

/** A query result that is already serialized as JSON. The steps for producing the text have been charged. */
export class Json {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/**
 * Serializes a value as JSON, and escapes all characters outside printable ASCII. Strings from contracts can contain any Unicode
 * character, but a reply stores only one byte per character.
 */
export function asciiJson(value: unknown): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value ?? null).replace(/[^ -~]/g, escaped);
}

export function paidJson(ledger: Ledger, value: unknown): string {
  const text = JSON.stringify(value ?? null);
  ledger.charge(0, text.length);
  return text;
}

/**
 * Tracks the size of the result of one transaction trace or simulation on the ledger. It charges the meter for each part of the
 * result, and throws if the result exceeds the size limit.
 */
export class Output {
  readonly #ledger: Ledger;
  #bytes = 0;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /**
   * Charges the command for about `bytes` further bytes of its JSON result, and throws if the whole result would exceed
   * `BYTES_MAX`. Call it before building that part of the result.
   */
  reserve(bytes: number, steps: number = PIECE_STEPS): void {
    if ((this.#bytes += bytes) > BYTES_MAX) throw errors.resultTooLarge(BYTES_MAX);
    this.#ledger.charge(steps, bytes);
  }

  /**
   * Serializes a value as JSON, and charges for the length of the text. `reserved` is the number of its bytes that an earlier
   * call of `reserve` has already charged for.
   */
  json(value: unknown, reserved = 0): string {
    const text = JSON.stringify(value);
    this.reserve(Math.max(0, text.length - reserved));
    return text;
  }
}

// JSON that a query writes while a transaction runs. The query pays for each piece at once, so the limits end it early.
import { errors } from "./errors.ts";
import type { Ledger } from "./ledger.ts";

const BYTES_MAX = 32 * 1024 * 1024;
const PIECE_STEPS = 2;

/** A result that is JSON already, and whose steps are paid. */
export class Json {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Texts of contracts can have any character, and a reply has bytes. */
export function asciiJson(value: unknown): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(value ?? null).replace(/[^ -~]/g, escaped);
}

export function paidJson(ledger: Ledger, value: unknown): string {
  const text = JSON.stringify(value ?? null);
  ledger.charge(0, text.length);
  return text;
}

/** Of one trace or simulation. */
export class Output {
  readonly #ledger: Ledger;
  #bytes = 0;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** Call it before a text of about this size is made. */
  reserve(bytes: number, steps: number = PIECE_STEPS): void {
    if ((this.#bytes += bytes) > BYTES_MAX) throw errors.resultTooLarge(BYTES_MAX);
    this.#ledger.charge(steps, bytes);
  }

  /** `reserved` bytes of it are counted already. */
  json(value: unknown, reserved = 0): string {
    const text = JSON.stringify(value);
    this.reserve(Math.max(0, text.length - reserved));
    return text;
  }
}

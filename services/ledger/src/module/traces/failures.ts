// The words of geth and of Parity for the ways in which a call fails.
import { decodeAbi, fromHex, type Hex, type Refusal, type Status } from "@quorate/evm";

export type Failure = Exclude<Status | Refusal, "success">;

const WORDS: Readonly<Record<Failure, readonly [geth: string, parity?: string]>> = {
  revert: ["execution reverted", "Reverted"],
  "out-of-gas": ["out of gas", "Out of gas"],
  "out-of-steps": ["out of steps"],
  "invalid-opcode": ["invalid opcode", "Bad instruction"],
  "invalid-jump": ["invalid jump destination", "Bad jump destination"],
  "stack-underflow": ["stack underflow", "Stack underflow"],
  "stack-overflow": ["stack limit reached", "Out of stack"],
  "write-protection": ["write protection"],
  "return-data-bounds": ["return data out of bounds", "Out of bounds"],
  "code-too-large": ["max code size exceeded", "Out of gas"],
  "invalid-code": ["invalid code: must not begin with 0xef"],
  "address-collision": ["contract address collision"],
  "precompile-failed": ["precompile failed", "Built-in failed"],
  "call-depth": ["max call depth exceeded"],
  "insufficient-balance": ["insufficient balance for transfer"],
  "nonce-overflow": ["nonce uint64 overflow"],
};

export const gethWords = (failure: Failure): string => WORDS[failure][0];
export const parityWords = (failure: Failure): string => WORDS[failure].at(-1)!;

/** The selector of Solidity's `Error(string)`. */
const ERROR_SELECTOR = "0x08c379a0";
const REASON_DIGITS_MAX = 4096;

/** Returns the message in the output of a revert, or undefined if the output is not an `Error(string)` or is very long. */
export function revertReason(output: Hex): string | undefined {
  if (!output.startsWith(ERROR_SELECTOR) || output.length > REASON_DIGITS_MAX) return undefined;
  try {
    return decodeAbi<[string]>("(string)", fromHex(output).subarray(4))[0];
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

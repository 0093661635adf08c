import type { RecoverKey } from "../signature.ts";

interface Rules {
  readonly recover: RecoverKey;
  readonly usesCancun: boolean;
}

/** A contract that is part of the EVM. */
export interface Precompile {
  gas(input: Uint8Array, rules: Rules): number;
  /** Only called if the gas is paid. */
  steps(input: Uint8Array): number;
  /** Undefined: the input is invalid, and the call fails. */
  run(input: Uint8Array, rules: Rules): Uint8Array | undefined;
}

import type { RecoverKey } from "../signature.ts";

interface Rules {
  readonly recover: RecoverKey;
  readonly usesCancun: boolean;
}

/** A precompiled contract: a contract that the EVM implements natively instead of in bytecode. */
export interface Precompile {
  gas(input: Uint8Array, rules: Rules): number;
  /** Returns the steps that `run` costs for this input. It is called only after the gas is paid. */
  steps(input: Uint8Array): number;
  /** Returns the output of the contract, or undefined if the input is invalid, which fails the call. */
  run(input: Uint8Array, rules: Rules): Uint8Array | undefined;
}

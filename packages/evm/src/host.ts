// What the caller of `execute` supplies, and what it gets back.
import type { Address, Hex } from "./bytes.ts";
import type { Code } from "./code.ts";
import type { RecoverKey } from "./signature.ts";

export interface Account {
  readonly nonce: bigint;
  readonly balance: bigint;
  /** Undefined: no code. */
  readonly codeHash: Hex | undefined;
}

/** The state before the transaction. Exceptions of these functions pass through `execute`. */
export interface WorldState {
  account(address: Address): Account | undefined;
  code(hash: Hex): Code;
  slot(address: Address, key: bigint): bigint;
  /** Only called for the last 256 blocks. */
  blockHash(number: number): bigint;
  /** Only needed if an account without a nonce and code can have storage (EIP-7610). */
  hasStorage?(address: Address): boolean;
}

export interface Block {
  readonly chainId: bigint;
  readonly number: number;
  /** Seconds. */
  readonly timestamp: bigint;
  readonly coinbase: Address;
  readonly gasLimit: bigint;
  readonly baseFee: bigint;
  readonly prevRandao: bigint;
  /** Default: Ethereum's limit. The code of a creation may be twice as large. */
  readonly codeBytesMax?: number | undefined;
  /** Default: Ethereum's limit. */
  readonly transactionGasMax?: number | undefined;
}

export interface ExecuteOptions {
  /** Default: `recoverKey`. */
  readonly recover?: RecoverKey;
  /** A transaction that needs more steps fails, and uses all its gas. Default: no limit. */
  readonly stepsMax?: number;
  /** Gets the steps in portions, before long work. It may throw to abandon the transaction. */
  readonly onSteps?: (steps: number) => void;
  /** For `eth_call`: the nonce is not checked, and the sender may be a contract. */
  readonly isSimulation?: boolean;
  readonly tracer?: Tracer | undefined;
  /** For tests only: most of the official state tests have no results for Osaka. */
  readonly usesCancun?: boolean;
}

export interface Log {
  readonly address: Address;
  readonly topics: readonly bigint[];
  readonly data: Uint8Array;
}

/** The writes of a transaction. Each differs from the state before. */
export interface Changes {
  /** Undefined: the account is removed. */
  readonly accounts: readonly (readonly [Address, Account | undefined])[];
  readonly slots: readonly (readonly [Address, key: bigint, value: bigint])[];
  readonly codes: readonly (readonly [hash: Hex, Code])[];
}

/** Why a call ended and used all its gas. */
export type Halt =
  | "out-of-gas"
  | "out-of-steps"
  | "invalid-opcode"
  | "invalid-jump"
  | "stack-underflow"
  | "stack-overflow"
  | "write-protection"
  | "return-data-bounds"
  | "code-too-large"
  | "invalid-code"
  | "address-collision"
  | "precompile-failed";

export type Status = "success" | "revert" | Halt;

export type CallType = "CALL" | "CALLCODE" | "DELEGATECALL" | "STATICCALL" | "CREATE" | "CREATE2" | "SELFDESTRUCT";

/** Why a call or a creation has not begun. Its caller keeps the gas. */
export type Refusal = "call-depth" | "insufficient-balance" | "nonce-overflow";

export interface TracedCall {
  readonly type: CallType;
  readonly from: Address;
  readonly to: Address;
  readonly value: bigint;
  readonly gas: number;
  /** For a creation, its code. */
  readonly input: Uint8Array;
}

/** The registers of a running call. `stack` is valid below `height`, and `memory` below `size`. */
export interface Registers {
  readonly pc: number;
  readonly gas: number;
  readonly stack: readonly bigint[];
  readonly height: number;
  readonly memory: Uint8Array;
  readonly size: number;
  readonly returnData: Uint8Array;
  /** Of the transaction so far. */
  readonly refund: number;
  /** Undefined while the call runs. */
  readonly status: Status | undefined;
  /** `self` owns the storage. */
  readonly message: { readonly code: Code; readonly depth: number; readonly self: { readonly address: Address } };
}

/** A tracer changes neither the result nor the steps. Bytes are valid only during a hook. Exceptions pass through `execute`. */
export interface Tracer {
  enter?(call: TracedCall): void;
  /** Ends the innermost call. */
  exit?(status: Status | Refusal, gasLeft: number, output: Uint8Array): void;
  log?(log: Log): void;
  /** Before each opcode. */
  step?(registers: Registers): void;
  /** After the last opcode of a call, before a creation pays for its code. */
  stop?(): void;
}

export interface Executed {
  readonly kind: "executed";
  readonly status: Status;
  readonly gasUsed: number;
  readonly gasPrice: bigint;
  readonly output: Uint8Array;
  readonly logs: readonly Log[];
  readonly changes: Changes;
  readonly steps: number;
}

export type InvalidReason =
  | "wrong-chain"
  | "nonce-too-low"
  | "nonce-too-high"
  | "nonce-max"
  | "gas-too-high"
  | "intrinsic-gas"
  | "floor-gas"
  | "init-code-too-large"
  | "tip-above-fee-cap"
  | "fee-cap-too-low"
  | "insufficient-funds"
  | "sender-has-code";

/** The transaction cannot be part of the block. `have` is the offending value, and `want` its bound. */
export interface Invalid {
  readonly kind: "invalid";
  readonly reason: InvalidReason;
  readonly have: bigint;
  readonly want: bigint;
}

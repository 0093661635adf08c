// The types of the inputs and results of `execute`.
import type { Address, Hex } from "./bytes.ts";
import type { Code } from "./code.ts";
import type { RecoverKey } from "./signature.ts";

export interface Account {
  readonly nonce: bigint;
  readonly balance: bigint;
  /** The hash of the account's code, or undefined if the account has no code. */
  readonly codeHash: Hex | undefined;
}

/**
 * Read access to the Ethereum state as it was before the transaction. If one of these functions throws, `execute` lets the
 * exception pass to its caller.
 */
export interface WorldState {
  account(address: Address): Account | undefined;
  code(hash: Hex): Code;
  slot(address: Address, key: bigint): bigint;
  /** Returns the hash of a block of the ledger. It is called only for the last 256 blocks. */
  blockHash(number: number): bigint;
  /**
   * Whether the account has any storage. The function is optional. It is needed only if the state can contain an account that has
   * storage, but neither a nonce nor code, because no contract may be created at such an account (EIP-7610).
   */
  hasStorage?(address: Address): boolean;
}

export interface Block {
  readonly chainId: bigint;
  readonly number: number;
  /** The time of the block, in seconds. */
  readonly timestamp: bigint;
  readonly coinbase: Address;
  readonly gasLimit: bigint;
  readonly baseFee: bigint;
  readonly prevRandao: bigint;
  /** The maximum size of a contract's code. Default: Ethereum's limit. The init code of a creation may be twice as large. */
  readonly codeBytesMax?: number | undefined;
  /** The gas limit of a single transaction. Default: Ethereum's limit. */
  readonly transactionGasMax?: number | undefined;
}

export interface ExecuteOptions {
  /** The function that recovers a public key from a signature. Default: `recoverKey`. */
  readonly recover?: RecoverKey;
  /** The step limit. A transaction that needs more steps fails, and uses all its gas. Default: no limit. */
  readonly stepsMax?: number;
  /**
   * A callback that is told how many steps the transaction has used since the previous call. It is called at intervals, and
   * before a long computation starts. It may throw to abandon the transaction.
   */
  readonly onSteps?: (steps: number) => void;
  /**
   * Whether the transaction is only simulated, as for `eth_call`. If so, the nonce is not checked, and the sender may be a
   * contract.
   */
  readonly isSimulation?: boolean;
  readonly tracer?: Tracer | undefined;
  /**
   * Whether to apply the rules of the Cancun fork instead of Osaka. Only tests use this, because most of the official state tests
   * have no results for Osaka.
   */
  readonly usesCancun?: boolean;
}

export interface Log {
  readonly address: Address;
  readonly topics: readonly bigint[];
  readonly data: Uint8Array;
}

/** The writes of a transaction. Only values that differ from the previous state are listed. */
export interface Changes {
  /** The changed accounts. An undefined account means that the account is removed. */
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

/** Why a call or a creation did not start. The caller keeps the gas. */
export type Refusal = "call-depth" | "insufficient-balance" | "nonce-overflow";

export interface TracedCall {
  readonly type: CallType;
  readonly from: Address;
  readonly to: Address;
  readonly value: bigint;
  readonly gas: number;
  /** The call data, or the init code if the call creates a contract. */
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
  /** The gas refund that the transaction has accumulated so far. */
  readonly refund: number;
  /** How the call ended, or undefined while it runs. */
  readonly status: Status | undefined;
  /** The running call: its code, its depth, and the account `self` whose storage it uses. */
  readonly message: { readonly code: Code; readonly depth: number; readonly self: { readonly address: Address } };
}

/**
 * Hooks that observe the execution of a transaction. A tracer changes neither the result nor the steps. Byte arrays are valid
 * only during the hook that receives them. Exceptions of a hook pass through `execute`.
 */
export interface Tracer {
  enter?(call: TracedCall): void;
  /** Called when the innermost call ends. */
  exit?(status: Status | Refusal, gasLeft: number, output: Uint8Array): void;
  log?(log: Log): void;
  /** Called before each opcode. */
  step?(registers: Registers): void;
  /**
   * Called after the last opcode of a call. If the call creates a contract, this is before the gas for storing the new contract's
   * code is charged.
   */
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

/**
 * The result for a transaction that cannot be included in the ledger's block. `have` is the offending value, and `want` is the
 * required value or the limit that it violates.
 */
export interface Invalid {
  readonly kind: "invalid";
  readonly reason: InvalidReason;
  readonly have: bigint;
  readonly want: bigint;
}

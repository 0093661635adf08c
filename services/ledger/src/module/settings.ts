// The ledger's section of the genesis.
import type { Address, Hex } from "@quorate/evm";
import type { StakeSettings } from "./stake/settings.ts";

/** The default limit of a contract's code size, which is Ethereum's. */
export const CODE_BYTES_DEFAULT: number = 24_576;
/** The highest limit of a contract's code size that a genesis may set. */
export const CODE_BYTES_MAX: number = 256 * 1024;

/** The state of an account before the first block. */
export interface Allocation {
  readonly balance: bigint;
  /** The initial nonce. The default is 1 for an account with code, otherwise 0. */
  readonly nonce?: bigint | undefined;
  readonly code?: Hex | undefined;
  readonly storage?: Readonly<Record<Hex, bigint>> | undefined;
}

export interface LedgerSettings {
  readonly chainId: number;
  readonly allocations: Readonly<Record<Address, Allocation>>;
  /** The number of the ledger's first block, which holds the initial state. */
  readonly firstBlock: number;
  /**
   * The hash of the state dump that `ETH.IMPORT` loads as the ledger's initial state. The dump arrives in chunks. This hash is
   * the first link of a hash chain over these chunks, so each chunk can be verified when it arrives.
   */
  readonly importHash?: Hex | undefined;
  readonly codeBytesMax: number;
  readonly transactionGasMax: number;
  /** Whether the ledger rejects transactions without a chain id. Such a transaction is valid on every chain. */
  readonly requiresChainId: boolean;
  readonly minGasPrice: bigint;
  readonly feeRecipient: Address;
  /** The accounts that may send transactions. Undefined allows all accounts. */
  readonly senders?: readonly Address[] | undefined;
  readonly deployers?: readonly Address[] | undefined;
  /**
   * The maximum total size of the blocks, receipts and earlier account states that the ledger keeps. Beyond it, the oldest blocks
   * are pruned. If undefined, the ledger keeps everything.
   */
  readonly historyBytes?: number | undefined;
  /** The time without a block after which the ledger makes an empty block. If undefined, an idle ledger makes no blocks. */
  readonly emptyBlockSeconds?: number | undefined;
  /**
   * The settings for selecting the members by stake. If they are given, the settings `minGasPrice`, `senders` and `deployers` are
   * only initial values, which the owner of the staking contract can change.
   */
  readonly stake?: StakeSettings | undefined;
}

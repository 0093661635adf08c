// The ledger's section of the genesis.
import type { Address, Hex } from "@quorate/evm";
import type { StakeSettings } from "./stake/settings.ts";

/** The limit of Ethereum, and the highest that a genesis may set. */
export const [CODE_BYTES_DEFAULT, CODE_BYTES_MAX]: readonly [number, number] = [24_576, 256 * 1024];

/** The state of an account before the first block. */
export interface Allocation {
  readonly balance: bigint;
  /** Default: 1 with code, otherwise 0. */
  readonly nonce?: bigint | undefined;
  readonly code?: Hex | undefined;
  readonly storage?: Readonly<Record<Hex, bigint>> | undefined;
}

export interface LedgerSettings {
  readonly chainId: number;
  readonly allocations: Readonly<Record<Address, Allocation>>;
  /** The number of the block that has the first state. */
  readonly firstBlock: number;
  /** The first link of the chunks that ETH.IMPORT adds to the first state. */
  readonly importHash?: Hex | undefined;
  readonly codeBytesMax: number;
  readonly transactionGasMax: number;
  /** A transaction without a chain id is valid on every chain. */
  readonly requiresChainId: boolean;
  readonly minGasPrice: bigint;
  readonly feeRecipient: Address;
  /** Undefined: all accounts. */
  readonly senders?: readonly Address[] | undefined;
  readonly deployers?: readonly Address[] | undefined;
  /** Size of the blocks, receipts and old values that the ledger keeps. Undefined: all. */
  readonly historyBytes?: number | undefined;
  /** Undefined: an idle ledger makes no blocks. */
  readonly emptyBlockSeconds?: number | undefined;
  /** With stake, the price and the allow-lists above are only the first ones. */
  readonly stake?: StakeSettings | undefined;
}

// The ledger's section of the genesis.
import type { Address, Hex } from "@quorate/evm";
import type { StakeSettings } from "./stake/settings.ts";

/** The state of an account before the first block. */
export interface Allocation {
  readonly balance: bigint;
  readonly code?: Hex | undefined;
  readonly storage?: Readonly<Record<Hex, bigint>> | undefined;
}

export interface LedgerSettings {
  readonly chainId: number;
  readonly allocations: Readonly<Record<Address, Allocation>>;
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

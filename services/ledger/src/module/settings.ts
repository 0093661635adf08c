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
  /** Size of the blocks and receipts that the ledger keeps. */
  readonly historyBytes: number;
  /** Undefined: an idle ledger makes no blocks. */
  readonly emptyBlockSeconds?: number | undefined;
  /** With stake, the price and the allow-lists above are only the first ones. */
  readonly stake?: StakeSettings | undefined;
}

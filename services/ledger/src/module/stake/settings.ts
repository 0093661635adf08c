// The part of the genesis that turns on stake. This file loads no code of the EVM.
import type { Address, Hex } from "@quorate/evm";

/** The address of the contract `Validators`. */
export const VALIDATORS: Address = "0x0000000000000000000000000000000000001000";
export const SEATS_MIN = 4;
export const CANDIDATES_MAX = 200;

export interface FirstCandidate {
  readonly name: string;
  readonly account: Address;
  readonly amount: bigint;
  readonly lockSeconds: number;
  /** The candidate's commission, in basis points (10,000 is 100%). */
  readonly commission: number;
  readonly key: Hex;
  readonly attester: Address;
  /** The network address of the candidate's replica. If empty, the configured address applies. */
  readonly address: string;
}

export interface StakeSettings {
  readonly owner: Address;
  readonly seats: number;
  readonly isLottery: boolean;
  readonly requiresApproval: boolean;
  readonly periodSeconds: number;
  readonly minStake: bigint;
  readonly unbondingSeconds: number;
  readonly longestLockSeconds: number;
  readonly candidates: readonly FirstCandidate[];
  /** The attestation keys of the members of the genesis, in their order. */
  readonly attesters: readonly Address[];
}

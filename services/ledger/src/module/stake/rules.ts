// The price and the allow-lists. With stake, the owner of the contract sets them. Otherwise the genesis does, and
// votes of the operators change the lists.
import type { Address } from "@quorate/evm";
import { type Ledger, permitKey } from "../ledger.ts";
import { allowed, PARAMETERS } from "./records.ts";

export const SENDERS: number = 0;
export const DEPLOYERS: number = 1;

export interface Rules {
  readonly minGasPrice: bigint;
  maySend(account: Address): boolean;
  mayDeploy(account: Address): boolean;
}

/**
 * Returns true if a vote of the operators has admitted the account to `list`, false if a vote has blocked it, and undefined if
 * there was no such vote. `list` selects the accounts that may send transactions, or those that may deploy contracts.
 */
function votedFor(ledger: Ledger, list: number, account: Address): boolean | undefined {
  const record = ledger.get(permitKey(list, account));
  return record === "" ? undefined : record === "yes";
}

export function rulesOf(ledger: Ledger): Rules {
  const { deployers, senders, settings } = ledger.definition;
  const parameters = settings.stake && PARAMETERS.find(ledger);
  if (parameters === undefined)
    return {
      minGasPrice: settings.minGasPrice,
      maySend: (account) => votedFor(ledger, SENDERS, account) ?? senders?.has(account) !== false,
      mayDeploy: (account) => votedFor(ledger, DEPLOYERS, account) ?? deployers?.has(account) !== false,
    };
  return {
    minGasPrice: BigInt(parameters.minGasPrice),
    maySend: (account) => !parameters.restrictsSenders || allowed(SENDERS, account).find(ledger) === true,
    mayDeploy: (account) => !parameters.restrictsDeployers || allowed(DEPLOYERS, account).find(ledger) === true,
  };
}

// Records the changes that the end of the commit must examine: the events of the contract, answers, attestations and deadlines.
import { type Address, hashSignature, type Log } from "@quorate/evm";
import type { Ledger } from "../ledger.ts";
import { VALIDATORS } from "./settings.ts";

export const PARAMETERS_TYPE = "(uint8,bool,bool,bool,bool,uint16,uint32,uint64,uint128)";

export type Change =
  | { readonly kind: "progress" | "parameters" }
  | { readonly kind: "candidate"; readonly account: Address }
  | { readonly kind: "allowed"; readonly account: Address; readonly list: number };

const FROM = "Sd";
const TO = "Se";
const [PARAMETERS_CHANGED, CANDIDATE_CHANGED, ALLOWED, STEP_RATE_CHANGED] = [
  `ParametersChanged(${PARAMETERS_TYPE})`,
  "CandidateChanged(address)",
  "Allowed(uint8,address,bool)",
  "StepRateChanged(uint256)",
].map((event) => BigInt(hashSignature(event)));

const addressIn = (topic: bigint): Address => `0x${topic.toString(16).padStart(40, "0")}`;

/**
 * Records a change that matters for the selection of members by stake, such as a changed candidate, so that the ledger's hook at
 * the end of the commit examines it. Equal changes in one commit are recorded once.
 */
export function note(ledger: Ledger, change: Change = { kind: "progress" }): void {
  ledger.set(FROM + JSON.stringify(change), "1");
}

export function noteEvents(ledger: Ledger, logs: readonly Log[]): void {
  for (const { address, topics } of logs) {
    if (address !== VALIDATORS) continue;
    const [event, first = 0n, second = 0n] = topics;
    if (event === PARAMETERS_CHANGED) note(ledger, { kind: "parameters" });
    if (event === CANDIDATE_CHANGED) note(ledger, { kind: "candidate", account: addressIn(first) });
    if (event === ALLOWED) note(ledger, { kind: "allowed", list: Number(first), account: addressIn(second) });
    if (event === STEP_RATE_CHANGED) ledger.context.membership.setStepRate(Number(first));
  }
}

/**
 * Returns and removes the changes that `note` has recorded during this commit. These are the changes that can affect the
 * selection of members by stake, such as that of a candidate. Their number needs no limit, because the transactions that caused
 * them have paid the steps for processing them.
 */
export function takeChanges(ledger: Ledger): readonly Change[] {
  return ledger.records.range({ from: FROM, to: TO, limit: Number.MAX_SAFE_INTEGER }).map(([key]) => {
    ledger.set(key, "");
    return JSON.parse(key.slice(FROM.length));
  });
}

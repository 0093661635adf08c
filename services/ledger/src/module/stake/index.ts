// Stake for programs outside of the state machine.
export { REPLICA_TYPE } from "./contract.ts";
export { Attester, type Duty } from "./duties.ts";
export type { CandidateReport, RawHeader, ReceiptPath, StakeAlert, StakeReport, TermReport } from "./queries.ts";
export { CANDIDATES_MAX, VALIDATORS } from "./settings.ts";

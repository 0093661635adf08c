// The bridge between two ledgers with stake: its deployment, and the relayer.
export { type Chain, type Receipt, revertOf } from "./chain.ts";
export { deployGateways, presentCheckpoint } from "./deploy.ts";
export { openGateways } from "./gateway.ts";
export { type Reconciliation, reconcile, resendFormer, type TokenTransfer } from "./reconcile.ts";
export { type Progress, Relayer, type RelayerOptions } from "./relayer.ts";

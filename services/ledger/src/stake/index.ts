// Stake for the command line: the contract, and the attestation key of a replica.
export * from "../module/stake/index.ts";
export { readValidators } from "./complete.ts";

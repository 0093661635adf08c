// Stake for the command line: the contract, and the attestation key of a replica.

export { errorIn, readArtifact } from "../artifacts.ts";
export * from "../module/stake/index.ts";

// The light client of a ledger with stake. It has an entry point of its own, because it needs secp256k1 and Keccak.
export type { Certificate, CertifiedHeader, Handover, ReceiptProof } from "@quorate/evm";
export type { ProvenLog, ProvenReceipt } from "./decode.ts";
export {
  type Checkpoint,
  checkpointOf,
  createLightClient,
  type LightClient,
  type LightOptions,
} from "./light-client.ts";
export { type LightSource, type SourceOptions, sourceOf } from "./source.ts";

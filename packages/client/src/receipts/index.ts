// The exports of `@quorate/client/receipts`. They have their own entry point, so that web pages without receipts do not load
// them.
export type { Entry } from "./entry.ts";
export { type Proven, ProvenRejection, type Receipts, receiptsOf } from "./receipts.ts";
export { createVerifier, type Verifier, type VerifyOptions } from "./verifier.ts";

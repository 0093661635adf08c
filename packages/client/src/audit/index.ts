// The exports of `@quorate/client/audit`. They are apart from the client, so that other pages do not load them.
export { type Audit, type AuditPage, type AuditRule, auditOf, type ReadOptions } from "./audit.ts";
export type { AuditEntry, Trail } from "./entry.ts";
export { type VerifiedAudit, type VerifiedTrail, verifyAudit } from "./verify.ts";

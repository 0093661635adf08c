// The exports of `@quorate/client/audit`. They have their own entry point, so that web pages that do not use them do not load
// them.
export { type Audit, type AuditPage, type AuditRule, auditOf, type ReadOptions } from "./audit.ts";
export type { AuditEntry, Trail } from "./entry.ts";
export { type VerifiedAudit, type VerifiedTrail, verifyAudit } from "./verify.ts";

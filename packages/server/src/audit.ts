// Writes a log line when a client runs an administrative command, and when a sign-in fails.
import type { Logger } from "./log.ts";

/** A function that logs an audit event. The facts must contain no secrets. */
export type Audit = (event: "a sign-in failed" | "an administrative command", facts: object) => void;

/** Returns an `Audit` that writes to the logger. Each line includes `source`, which says where the client is connected. */
export function auditTo(logger: Logger, source: object): Audit {
  return (event, facts) => logger.info({ ...source, ...facts }, event);
}

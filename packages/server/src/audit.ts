// Writes a log line when a client runs an administrative command, and when a sign-in fails.
import type { Logger } from "./log.ts";

/** The facts contain no secrets. */
export type Audit = (event: "a sign-in failed" | "an administrative command", facts: object) => void;

/** `source` says where the client is connected. */
export function auditTo(logger: Logger, source: object): Audit {
  return (event, facts) => logger.info({ ...source, ...facts }, event);
}

// An entry of the audit log. docs/audit.md explains the fields.

export type Trail = "admin" | "keys" | "refused" | "flushes";

export interface AuditEntry {
  readonly trail: Trail;
  /** In its trail, from 1 and without gaps. */
  readonly number: number;
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly commit: number;
  /** Empty for the cluster itself, and for clients of a cluster without users. */
  readonly user: string;
  /** The member that took the command. Empty for timers, votes and the cluster itself. */
  readonly member: string;
  readonly via: "client" | "script" | "timer" | "vote" | "module" | "server" | "cluster";
  /** The panel that has approved the command. */
  readonly panel?: string;
  readonly database: number;
  /** In the trail `keys`: the event, such as `set` or `rename_to`. */
  readonly command: string;
  readonly args: readonly string[];
  /** `ok`, or the id of an error. */
  readonly outcome: string;
}

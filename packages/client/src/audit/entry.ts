// An entry of the audit log. docs/audit.md explains the fields.

/** One of the audit log's separate sequences of entries. Each has its own numbers and its own size limit. */
export type Trail = "admin" | "keys" | "refused" | "flushes";

/** One event that the audit log has recorded. */
export interface AuditEntry {
  readonly trail: Trail;
  /**
   * The number of the entry in its trail, which is one of the audit log's separate sequences of entries. Numbers begin at 1 and
   * have no gaps.
   */
  readonly number: number;
  /** The time of the entry, in milliseconds since 1970. */
  readonly time: number;
  readonly commit: number;
  /** The user that ran the command. Empty for the cluster itself, and for clients of a cluster without users. */
  readonly user: string;
  /** The member that received the command from the client. Empty for commands of timers, of votes and of the cluster itself. */
  readonly member: string;
  readonly via: "client" | "script" | "timer" | "vote" | "module" | "server" | "cluster";
  /** The panel that has approved the command. */
  readonly panel?: string;
  readonly database: number;
  /**
   * The name of the command. In an entry about a changed key (`trail` is `keys`), it is the keyspace event instead, such as `set`
   * or `rename_to`.
   */
  readonly command: string;
  readonly args: readonly string[];
  /** The outcome of the command: `ok`, or the id of an error. */
  readonly outcome: string;
}

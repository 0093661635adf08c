// Reads and exports the audit log, and changes its rules.
import { type Command, read, type Sender, type Word, write } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import { flag, integer, list, orNull, text, tuple } from "../base/reply.ts";
import { receiptsOf } from "../receipts/receipts.ts";
import type { Verifier } from "../receipts/verifier.ts";
import type { AuditEntry, Trail } from "./entry.ts";
import { EXPORT_FORMAT, HEAD, verifyAudit } from "./verify.ts";

/** A rule that makes the audit log record the changes of all keys that match a glob pattern. */
export interface AuditRule {
  readonly pattern: string;
  /** The database to which the rule applies. Default: all databases. */
  readonly database?: number;
}

/** The start, the direction, the size and the filter of a page of the audit log. */
export interface ReadOptions {
  /** The number of the first entry to examine. Default: the oldest entry, or the newest with `newestFirst`. */
  readonly cursor?: number;
  readonly newestFirst?: boolean;
  /** The maximum number of entries to return, at most 1,000. Default: 100. */
  readonly count?: number;
  /** A filter: only entries whose JSON contains this text are returned. Case is ignored. */
  readonly match?: string;
}

/** One page of entries from a trail of the audit log. */
export interface AuditPage {
  /** The entries of this page. With `match`, a page can be empty even though more pages follow. */
  readonly entries: readonly AuditEntry[];
  /** The cursor for the next page, or null if this is the last page. */
  readonly cursor: number | null;
}

/** The functions that read, configure and export the audit log. `auditOf` returns them. */
export interface Audit {
  /** Reads one page of entries from a trail (one of the audit log's sequences of entries), without verifying them. */
  read(trail: Trail, options?: ReadOptions): Promise<AuditPage>;
  rules(): Promise<AuditRule[]>;
  /** Adds a rule that audits the keys that match a pattern. Returns false if the rule already exists. */
  addRule(rule: AuditRule): Promise<boolean>;
  removeRule(rule: AuditRule): Promise<boolean>;
  /** Exports all retained entries with their proof, as lines of JSON. The result has passed `verifyAudit`. */
  export(verifier: Verifier): Promise<string>;
}

const PAGE = 1000;

function readLines(trail: Trail, { count, cursor = 0, match, newestFirst }: ReadOptions): Command<[number, string[]]> {
  const options: Word[] = [
    ...(newestFirst === true ? ["REV"] : []),
    ...(count === undefined ? [] : ["COUNT", count]),
    ...(match === undefined ? [] : ["MATCH", match]),
  ];
  return read(
    (reply) => {
      const [next, lines] = tuple(reply, 2);
      return [integer(next!), list(text)(lines!)];
    },
    "AUDIT.READ",
    trail,
    cursor,
    ...options,
  );
}

const RULES: Command<AuditRule[]> = read(
  list((reply) => {
    const [pattern, only] = tuple(reply, 2);
    const database = orNull(integer)(only ?? null);
    return { pattern: text(pattern!), ...(database === null ? {} : { database }) };
  }),
  "AUDIT.RULES",
);

const changeRule = (verb: "ADD" | "DEL", { database, pattern }: AuditRule): Command<boolean> =>
  write(flag, "AUDIT.RULE", verb, pattern, ...(database === undefined ? [] : ["DB", database]));

/**
 * Returns the functions that read the audit log and change its rules through a client.
 *
 * @example
 * const audit = auditOf(client);
 * await audit.addRule({ pattern: "price:*" });
 * const { entries } = await audit.read("keys", { newestFirst: true });
 */
export function auditOf(client: Sender): Audit {
  return {
    async read(trail, options = {}) {
      const [next, lines] = await client.run(readLines(trail, options));
      return { entries: lines.map((line) => JSON.parse(line) as AuditEntry), cursor: next || null };
    },
    rules: () => client.run(RULES),
    addRule: (rule) => client.run(changeRule("ADD", rule)),
    removeRule: (rule) => client.run(changeRule("DEL", rule)),
    export: (verifier) => exportAudit(client, verifier),
  };
}

/**
 * Exports the audit log together with a receipt that proves its content, and verifies the result.
 *
 * It reads the existing entries, then requests the receipt, and finally reads the entries that were added in between. The order
 * matters because a full audit log drops its oldest entry for each new one. If the receipt came first, entries that it covers
 * could be gone before they are read.
 */
async function exportAudit(client: Sender, verifier: Verifier): Promise<string> {
  const found = new Map<Trail, Map<number, string>>();
  const readRange = async (trail: Trail, first: number, last: number): Promise<Map<number, string>> => {
    const lines = found.get(trail) ?? new Map<number, string>();
    found.set(trail, lines);
    for (let cursor = first; cursor <= last;) {
      if (lines.has(cursor)) {
        cursor++;
        continue;
      }
      const [next, page] = await client.run(readLines(trail, { cursor, count: PAGE }));
      for (const line of page) lines.set((JSON.parse(line) as AuditEntry).number, line);
      if (next <= cursor) break;
      cursor = next;
    }
    return lines;
  };
  for (const { first, last, trail } of await client.run(HEAD)) await readRange(trail, first, last);
  const { receipt, value } = await receiptsOf(client, verifier).run(HEAD);
  const exported = [JSON.stringify({ format: EXPORT_FORMAT, receipt })];
  for (const { first, last, trail } of value) {
    const lines = await readRange(trail, first, last);
    for (let number = first; number <= last; number++) {
      const line = lines.get(number);
      if (line === undefined)
        throw new QuorateError(
          "UNPROVEN",
          `the trail ${trail} has dropped entry ${number} during the export; try again`,
        );
      exported.push(line);
    }
  }
  const result = `${exported.join("\n")}\n`;
  await verifyAudit(result, verifier);
  return result;
}

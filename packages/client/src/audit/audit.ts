// Reads and exports the audit log, and changes its rules.
import { type Command, read, type Sender, type Word, write } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import { flag, integer, list, orNull, text, tuple } from "../base/reply.ts";
import { receiptsOf } from "../receipts/receipts.ts";
import type { Verifier } from "../receipts/verifier.ts";
import type { AuditEntry, Trail } from "./entry.ts";
import { EXPORT_FORMAT, HEAD, verifyAudit } from "./verify.ts";

export interface AuditRule {
  readonly pattern: string;
  /** Default: all. */
  readonly database?: number;
}

export interface ReadOptions {
  /** The number of the first entry to look at. Default: the oldest, or the newest. */
  readonly cursor?: number;
  readonly newestFirst?: boolean;
  /** At most 1,000; default: 100. */
  readonly count?: number;
  /** Only entries whose JSON contains this text, in any case. */
  readonly match?: string;
}

export interface AuditPage {
  /** With `match`, it can be empty before the end. */
  readonly entries: readonly AuditEntry[];
  /** Null at the end. */
  readonly cursor: number | null;
}

export interface Audit {
  /** The entries are not verified. */
  read(trail: Trail, options?: ReadOptions): Promise<AuditPage>;
  rules(): Promise<AuditRule[]>;
  /** Returns false if the rule exists. */
  addRule(rule: AuditRule): Promise<boolean>;
  removeRule(rule: AuditRule): Promise<boolean>;
  /** All kept entries with their proof, as lines of JSON. `verifyAudit` has accepted the text. */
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

/** A full trail drops its oldest entry for each new one. So the old entries are read before the receipt, and the newest after it. */
async function exportAudit(client: Sender, verifier: Verifier): Promise<string> {
  const found = new Map<Trail, Map<number, string>>();
  const readRange = async (trail: Trail, first: number, last: number): Promise<Map<number, string>> => {
    const lines = found.get(trail) ?? new Map<number, string>();
    found.set(trail, lines);
    for (let cursor = first; cursor <= last; ) {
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

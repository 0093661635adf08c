// Verifies an export of the audit log without a connection:
//
//   genesis ─► receipt of AUDIT.HEAD ─► first and last number, and both hashes, of each trail ─► entries
//
// A quorum has signed where each trail begins. So entries that the cluster has trimmed differ from entries that a reader has removed.
import { concatBytes, encodeUtf8, fromHex, toHex } from "@quorate/core";
import { type Command, read } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import { errorIn, integer, list, text, tuple } from "../base/reply.ts";
import { sha256, type Verifier, type VerifyOptions } from "../receipts/verifier.ts";
import type { AuditEntry, Trail } from "./entry.ts";

export const EXPORT_FORMAT = "quorate-audit-1";

interface TrailHead {
  readonly trail: Trail;
  readonly first: number;
  readonly last: number;
  /**
   * The value of the hash chain over the audit entries just before the first entry that the cluster still keeps, in hexadecimal.
   * `head` is its value after the last entry.
   */
  readonly base: string;
  readonly head: string;
}

export const HEAD: Command<TrailHead[]> = read(
  list((reply) => {
    const [trail, first, last, base, head] = tuple(reply, 5);
    return {
      trail: text(trail!) as Trail,
      first: integer(first!),
      last: integer(last!),
      base: text(base!),
      head: text(head!),
    };
  }),
  "AUDIT.HEAD",
);

/** The entries of one trail in an export that has passed `verifyAudit`. */
export interface VerifiedTrail {
  readonly trail: Trail;
  /**
   * The number of old entries that the cluster has removed from this trail of the audit log, because the trail reached its size
   * limit.
   */
  readonly trimmed: number;
  readonly entries: readonly AuditEntry[];
}

/** The content of an export of the audit log that has passed `verifyAudit`. */
export interface VerifiedAudit {
  /** The commit up to which the export is complete. `time` is the log time of that commit. */
  readonly commit: number;
  readonly time: number;
  /** The epoch whose members signed the export's receipt. */
  readonly epoch: number;
  readonly trails: readonly VerifiedTrail[];
}

const unproven = (why: string): QuorateError => new QuorateError("UNPROVEN", why);

/**
 * Verifies an export of the audit log, and returns its entries. Throws a `QuorateError` with the code `UNPROVEN` if an entry is
 * changed, added, missing or moved.
 */
export async function verifyAudit(
  exported: string,
  verifier: Verifier,
  options?: VerifyOptions,
): Promise<VerifiedAudit> {
  const [start = "", ...lines] = exported.replace(/\r?\n$/, "").split(/\r?\n/);
  const { receipt } = parse(start);
  // With further fields, the first line would look like an entry to other programs.
  if (typeof receipt !== "string" || start !== JSON.stringify({ format: EXPORT_FORMAT, receipt }))
    throw unproven("the first line is not the header of an audit log export");
  const { epoch, index, reply, time, words } = await verifier.verify(receipt, options);
  // Another command could return any hashes.
  if (words.length !== 1 || words[0] !== "AUDIT.HEAD" || errorIn(reply) !== undefined)
    throw unproven("the receipt is not for AUDIT.HEAD");
  const trails: VerifiedTrail[] = [];
  let at = 0;
  for (const head of HEAD.decode(reply)) {
    const entries = await verifyTrail(head, lines, at);
    trails.push({ trail: head.trail, trimmed: head.first - 1, entries });
    at += entries.length;
  }
  if (at < lines.length) throw unproven(`line ${at + 2} follows the last entry`);
  return { commit: index, time, epoch, trails };
}

async function verifyTrail(
  { base, first, head, last, trail }: TrailHead,
  lines: readonly string[],
  start: number,
): Promise<readonly AuditEntry[]> {
  const entries: AuditEntry[] = [];
  let hash = fromHex(base);
  for (let number = first, at = start; number <= last; number++, at++) {
    const line = lines[at] ?? "";
    const entry = parse(line);
    if (entry["trail"] !== trail || entry["number"] !== number)
      throw unproven(`entry ${number} of the trail ${trail} is missing or moved: it must be in line ${at + 2}`);
    hash = await sha256(concatBytes([hash, encodeUtf8(line)]));
    entries.push(entry as unknown as AuditEntry);
  }
  if (toHex(hash) !== head)
    throw unproven(`an entry of the trail ${trail} was changed: the hash is not the signed one`);
  return entries;
}

function parse(line: string): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(line) };
  } catch {
    return {};
  }
}

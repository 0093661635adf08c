// The rules that choose the keys whose changes the audit log records. They are one record.

import type { Budget } from "../../accounts/budget.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { globOf } from "../../base/glob.ts";
import { sized, Unpacker, varint } from "../../base/packing.ts";

export const RULES_KEY = "r";
export const RULES_MAX = 32;
export const RULE_BYTES_MAX = 256;

export interface AuditRule {
  readonly pattern: ByteString;
  /** The database to which the rule applies; undefined for all databases. */
  readonly database: number | undefined;
}

export function packRules(rules: readonly AuditRule[]): ByteString {
  return rules.map(({ database = -1, pattern }) => sized(pattern) + varint(database + 1)).join("");
}

export function unpackRules(record: ByteString = ""): readonly AuditRule[] {
  const rules: AuditRule[] = [];
  for (const from = new Unpacker(record); !from.done;) {
    const pattern = from.sized();
    const database = from.varint() - 1;
    rules.push({ pattern, database: database < 0 ? undefined : database });
  }
  return rules;
}

type Steps = Pick<Budget, "step">;

/**
 * A function that reports whether an audit rule covers a key. Without a key, it reports whether any rule applies to the database.
 */
export type KeyTest = (database: number, key?: ByteString, steps?: Steps) => boolean;

/**
 * Compiles audit rules into a function that tests whether they cover a key. That function charges steps for each test. Compiling
 * is free, because its result is cached: replicas compile the rules at different times, but must all charge the same steps.
 */
export function compileRules(rules: readonly AuditRule[]): KeyTest {
  const tests = rules.map(({ database, pattern }) => ({ only: database, matches: globOf(pattern) }));
  return (database, key, steps) => {
    steps?.step(tests.length);
    return tests.some(
      ({ matches, only = database }) => only === database && (key === undefined || matches(key, steps)),
    );
  };
}

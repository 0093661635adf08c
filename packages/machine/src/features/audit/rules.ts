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
  /** Undefined: all. */
  readonly database: number | undefined;
}

export function packRules(rules: readonly AuditRule[]): ByteString {
  return rules.map(({ database = -1, pattern }) => sized(pattern) + varint(database + 1)).join("");
}

export function unpackRules(record: ByteString = ""): readonly AuditRule[] {
  const rules: AuditRule[] = [];
  for (const from = new Unpacker(record); !from.done; ) {
    const [pattern, database] = [from.sized(), from.varint() - 1];
    rules.push({ pattern, database: database < 0 ? undefined : database });
  }
  return rules;
}

type Steps = Pick<Budget, "step">;

/** Whether a rule covers the key. Without a key: whether a rule covers any key of the database. */
export type KeyTest = (database: number, key?: ByteString, steps?: Steps) => boolean;

/** Only the tests count steps, because each replica compiles the rules at another time. */
export function compileRules(rules: readonly AuditRule[]): KeyTest {
  const tests = rules.map(({ database, pattern }) => ({ only: database, matches: globOf(pattern) }));
  return (database, key, steps) => {
    steps?.step(tests.length);
    return tests.some(
      ({ matches, only = database }) => only === database && (key === undefined || matches(key, steps)),
    );
  };
}

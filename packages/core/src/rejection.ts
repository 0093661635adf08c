// Rejections of input from peers and clients, as values. Invalid input is expected, so it is counted and reported, not thrown.

export interface Rejection {
  readonly kind: "rejection";
  readonly code: RejectionCode;
  /** Details for logs. */
  readonly facts: Readonly<Record<string, string | number>>;
}

export type RejectionCode =
  | "truncated"
  | "trailing-bytes"
  | "bad-tag"
  | "bad-version"
  | "bad-number"
  | "non-canonical"
  | "too-large"
  | "bad-signature";

export function reject(code: RejectionCode, facts: Rejection["facts"] = {}): Rejection {
  return { kind: "rejection", code, facts };
}

export function isRejection(value: unknown): value is Rejection {
  return typeof value === "object" && value !== null && (value as { kind?: unknown }).kind === "rejection";
}

/** Formats a rejection as one line of text. */
export function printRejection({ code, facts }: Rejection): string {
  const details = Object.entries(facts).map(([name, value]) => `${name}=${value}`);
  return details.length === 0 ? code : `${code} (${details.join(", ")})`;
}

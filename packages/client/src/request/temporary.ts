// A rejection can be temporary: it then depends on the replica, not on the command.

const TEMPORARY = new Set([
  "NOQUORUM",
  "OVERLOADED",
  "LOADING",
  "TOOMANYREQUESTS",
  "TIMEOUT",
  "INTERNAL",
  "MISDIRECTED",
  "WINDOW",
]);

/** Whether a rejection with this code is temporary, so that another replica, or the same replica later, may accept the command. */
export function isTemporary(code: string): boolean {
  return TEMPORARY.has(code);
}

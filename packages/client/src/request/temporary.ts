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

/** Another replica, or the same one later, may accept the command. */
export function isTemporary(code: string): boolean {
  return TEMPORARY.has(code);
}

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

/**
 * Whether another replica, or the same replica later, may accept a rejected command. The error of a command that has run is final
 * with any code, because a script or a module chooses that code.
 */
export function isTemporary({ code = "", ran }: { readonly code?: string; readonly ran?: boolean }): boolean {
  return ran !== true && TEMPORARY.has(code);
}

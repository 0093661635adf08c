// Assertions. A failed assertion is a bug in this program, never the fault of a peer: the replica halts with the assertion's
// message.

/** The error for a defect in Quorate or in a module, such as a command that is not deterministic. */
export class InvariantError extends Error {
  override readonly name: string = "InvariantError";
}

/** Throws unless `fact` holds. The message says what is wrong; pass a function if it is costly to build. */
export function invariant(fact: unknown, message: string | (() => string)): asserts fact {
  if (!fact) throw new InvariantError(typeof message === "string" ? message : message());
}

/** Ends a switch over a union, so that a missing case is a compile error. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable case: ${JSON.stringify(value)}`);
}

const OVERFLOW = "Maximum call stack size exceeded";

/** Unlike `instanceof`, this test also accepts an error of another realm. */
const isError = (value: unknown): value is Error => Object.prototype.toString.call(value) === "[object Error]";

/**
 * Whether an error is a stack overflow, judging by the message that V8 and other JavaScript engines give it. Such an error must not
 * become a result, because the depth at which it occurs depends on how the code was compiled, and so differs between replicas.
 */
export function isStackOverflow(error: unknown): boolean {
  if (!isError(error)) return false;
  if (error.name === "RangeError") return error.message === OVERFLOW || error.message === `${OVERFLOW}.`;
  return error.name === "SyntaxError" && isOverflowOfPattern(`${error.message}`);
}

/**
 * V8 compiles a regular expression at its first use, and needs 40 kB of stack for that. If less is free, it reports the pattern as
 * invalid, while a replica that has used the pattern before succeeds. For a deeply nested pattern, the message is that of a pattern
 * that is too large. This test uses no pattern, because it runs with a full stack.
 */
const isOverflowOfPattern = (message: string): boolean =>
  message.startsWith("Invalid regular expression: ") &&
  (message.endsWith(": Stack overflow") ||
    message.endsWith(": Regular expression too large") ||
    message.endsWith(`: ${OVERFLOW}`));

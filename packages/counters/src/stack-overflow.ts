/** Unlike `instanceof`, this test also accepts an error of another realm. */
const isError = (value: unknown): value is Error => Object.prototype.toString.call(value) === "[object Error]";

/**
 * Whether an error is a stack overflow, judging by the message that V8 and other JavaScript engines give it. Such an error must not
 * become a result, because the depth at which it occurs depends on how the code was compiled, and so differs between replicas.
 */
export const isStackOverflow = (error: unknown): boolean =>
  isError(error) && error.name === "RangeError" && `${error.message}`.startsWith("Maximum call stack size exceeded");

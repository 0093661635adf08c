// The JavaScript stack that a script may use, and the bytes that each kind of recursion counts.
//
// The real stack ends at a depth that depends on the processor, the version of Node.js and the optimized code. So the runtime counts
// these estimates, and ends recursion at the same depth on every replica. The estimates are upper bounds of measured frames.
// `services/redis/test/module/differential/stack.test.ts` runs each kind to its limit with half of the default stack.

/**
 * Node.js has 984 KiB on x64 and 864 KiB on arm64. Half of the smaller size also has to hold the callers of a script, one library
 * function or command, and the 40 KiB that V8 demands before it compiles a function.
 */
export const STACK_BYTES = 360_000;

/** A function of the script with the helper that calls it; each of its variables; each level of its deepest expression. */
export const FRAME_BYTES = 240;
export const VARIABLE_BYTES = 12;
export const OPERANDS_BYTES = 96;
/** The helpers of a call with a list of arguments, a method call or a call of a table; each of its arguments. */
export const CALL_BYTES = 260;
export const ARGUMENT_BYTES = 8;
/** A library function or an operator that calls a function. */
export const CALLBACK_BYTES = 1400;

/** A level of nested matches of a pattern. */
export const MATCH_BYTES = 420;
/** A level of nested values in JSON or MessagePack. */
export const NESTED_VALUE_BYTES = 350;
/** A level of nested blocks or expressions in the compiler of this package. */
export const SYNTAX_LEVEL_BYTES = 1200;
/** A level of the generated code in the parser and compiler of V8: brackets of an expression, and braces of a block or function. */
export const BRACKET_BYTES = 1000;
export const BRACE_BYTES = 1400;

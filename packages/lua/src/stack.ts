// The JavaScript stack that a script may use, and the bytes that each kind of recursion counts.
//
// The real stack ends at a depth that depends on the processor, the version of Node.js and the optimized code. So the runtime counts
// these estimates, and ends recursion at the same depth on every replica. The estimates are upper bounds of measured frames.
// `services/redis/test/module/differential/stack.test.ts` runs each kind to its limit with half of the default stack.

/**
 * The bytes of stack that a script may use. Node.js has 984 KiB of stack on x64 and 864 KiB on arm64. The value is chosen so that
 * half of the smaller stack is enough for the sum of:
 *
 * - this amount
 * - the functions that call the script
 * - one library function or command that the script calls
 * - the 40 KiB that V8 requires before it compiles a function
 */
export const STACK_BYTES = 360_000;

/**
 * The estimated bytes of stack for one call of a Lua function, including the runtime's helper that calls it. `VARIABLE_BYTES` is
 * added for each of the function's variables, and `OPERANDS_BYTES` for each nesting level of its deepest expression.
 */
export const FRAME_BYTES = 240;
export const VARIABLE_BYTES = 12;
export const OPERANDS_BYTES = 96;
/**
 * The estimated bytes of stack that the runtime's helper functions add to a Lua call that passes its arguments in an array, to a
 * method call, or to a call of a table through `__call`. `ARGUMENT_BYTES` is added for each argument.
 */
export const CALL_BYTES = 260;
export const ARGUMENT_BYTES = 8;
/**
 * The estimated bytes of stack for a library function or an operator that calls a function of the script, such as a comparison
 * function or a metamethod.
 */
export const CALLBACK_BYTES = 1400;

/** The estimated bytes of stack for one level of recursion in Lua's pattern matching. */
export const MATCH_BYTES = 420;
/** The estimated bytes of stack for encoding or decoding one level of nested values in JSON or MessagePack. */
export const NESTED_VALUE_BYTES = 350;
/** The estimated bytes of stack that this package's Lua compiler needs for one level of nested blocks or expressions. */
export const SYNTAX_LEVEL_BYTES = 1200;
/**
 * The stack that V8's parser and compiler need for one level of brackets in an expression of the generated code. `BRACE_BYTES` is
 * the same for the braces of a block or function.
 */
export const BRACKET_BYTES = 1000;
export const BRACE_BYTES = 1400;

export { LuaEngine, protect, type RunOptions, type Script } from "./engine.ts";
export { LimitError, LuaError, LuaSyntaxError } from "./errors.ts";
export { atan2, circle, exp, log, power } from "./library/math.ts";
export { numberText } from "./numbers.ts";
export { FRACTION_STEPS, type Limits } from "./runtime.ts";
export { STACK_BYTES } from "./stack.ts";
export { LuaTable, listOf, tableOf } from "./table.ts";
export { type LuaFunction, type LuaResult, type LuaValue, Userdata } from "./value.ts";

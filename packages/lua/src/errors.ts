// The errors that end a script early.
import type { LuaValue } from "./value.ts";

/**
 * An error inside the script, which `pcall` can catch. It does not extend JavaScript's `Error`, because that records the stack,
 * which takes long.
 */
export class LuaError implements Error {
  readonly name: string = "LuaError";
  readonly value: LuaValue;

  constructor(value: LuaValue) {
    this.value = value;
  }

  get message(): string {
    return typeof this.value === "string" ? this.value : "a script raised an error that is not a string";
  }
}

/** The error for a script that has exceeded its step or memory limit. The script cannot catch this error. */
export class LimitError extends Error {
  override readonly name: string = "LimitError";
  readonly limit: "steps" | "memory";

  constructor(limit: "steps" | "memory") {
    super(`the script exceeded a limit: ${limit}`);
    this.limit = limit;
  }
}

/** The error for source text that is not valid Lua. */
export class LuaSyntaxError extends Error {
  override readonly name: string = "LuaSyntaxError";
}

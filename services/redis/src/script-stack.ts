// Tries whether the stack of this process holds the deepest scripts. Lua ends a recursion by estimates of V8's frames, so that all
// replicas end it at the same depth. If the real stack ended earlier, a script would stop this replica while its peers go on.
import { LuaEngine, LuaError, STACK_BYTES } from "@quorate/lua";
import { demand, tryInterface, withFreeStack } from "@quorate/server";

/**
 * The stack in which the sample must reach Lua's limit. It is more than the estimates, so that a processor with slightly larger
 * frames passes. It is less than the default stack, which leaves room for kinds of recursion that have grown more than the sample.
 */
const TRIAL_BYTES = 1.5 * STACK_BYTES;

/** An endless recursion through plain calls, variables, a method and a library function. One script takes the least time to compile. */
const SAMPLE = `local t = {1, 2}
  local function f(n) local a, b, c, d, e, g, h, i if n > 0 then f(n - 1) end t:m() end
  local function compare() f(8) end
  function t:m() table.sort(t, compare) end
  f(0)`;

let checking: Promise<void> | undefined;

/** Rejects with a `ConfigurationError` if the stack is too small, or if its frames are too large. Only the first call does work. */
export function checkScriptStack(): Promise<void> {
  checking ??= tryInterface("the sizes of the stack and of its frames", () => {
    const engine = new LuaEngine();
    const script = engine.compile(SAMPLE, "trial");
    withFreeStack(TRIAL_BYTES, () => {
      try {
        engine.run(script, { globals: {}, limits: { steps: 1e6, memoryBytes: 2 ** 24 }, seed: () => 0 });
      } catch (error) {
        demand(error instanceof LuaError, `a script ends before its own limit, with ${String(error)}`);
      }
    });
  });
  return checking;
}

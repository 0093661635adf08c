// Measures the JavaScript stack, whose size no interface of Node.js reports.
import { isStackOverflow } from "@quorate/machine";
import { demand } from "./trial.ts";

/** Each level of `descend` passes these arguments, so its size hardly depends on how V8 has compiled it. */
const BALLAST: readonly number[] = new Array(1024).fill(0);
const LEVEL_BYTES = 8 * BALLAST.length;
/** The measurement ends here, because `--stack-size` can exceed the stack of the system, whose overflow would kill the process. */
const LEVELS_MAX = (6 * 2 ** 20) / LEVEL_BYTES;

/** Fills the stack level by level, for as long as `goesOn` returns true. */
function descend(goesOn: () => boolean): void {
  const level = (): void => {
    if (goesOn()) Reflect.apply(level, undefined, BALLAST);
  };
  level();
}

/** Returns the number of levels that fit into the stack. Throws if the state machine would not recognize the overflow. */
function freeStackLevels(atEachLevel?: (level: number) => void): number {
  let levels = 0;
  try {
    descend(() => {
      atEachLevel?.(levels);
      return ++levels < LEVELS_MAX;
    });
  } catch (error) {
    demand(isStackOverflow(error), `an overflow throws ${String(error)}`);
  }
  return levels;
}

/** Overflows the stack in a call, and while V8 compiles a regular expression, because the two errors differ. */
export function tryOverflows(): void {
  freeStackLevels();
  freeStackLevels((level) => new RegExp(`a|${level}`).test(""));
}

/** Calls `run` with only about `bytes` of free stack. Throws if less than that is free. */
export function withFreeStack(bytes: number, run: () => void): void {
  let levels = freeStackLevels();
  const freeBytes = (): number => levels * LEVEL_BYTES;
  demand(freeBytes() >= bytes, `the stack has ${freeBytes()} of the ${bytes} bytes needed; do not lower --stack-size`);
  descend(() => {
    levels--;
    if (freeBytes() >= bytes) return true;
    run();
    return false;
  });
}

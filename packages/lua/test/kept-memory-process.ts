// Runs each script until the allocation counter stops it, and prints its live memory at that moment as a multiple of the limit.
import { Tally } from "@quorate/counters";
import { LuaEngine } from "../src/index.ts";
import { KEEPING_SCRIPTS } from "./keeping-scripts.ts";

const LIMIT_BYTES = Number(process.argv[2]);
const OPTIONS = { limits: { steps: 1e9, memoryBytes: 1e12 }, seed: () => 1, globals: {} };
const STOPPED = new Error("the counter has stopped the script");

function liveBytes(): number {
  gc!();
  return process.memoryUsage().heapUsed;
}

function keptBytes(source: string): number {
  const engine = new LuaEngine();
  const script = engine.compile(source, "lua");
  const before = liveBytes();
  let kept = Number.NaN;
  const exceeded = (): Error => {
    kept = liveBytes() - before;
    return STOPPED;
  };
  const tally = new Tally({ exceeded, long() {} }, 2 ** 40, LIMIT_BYTES);
  try {
    engine.run(script, OPTIONS);
  } catch (error) {
    if (error !== STOPPED) throw error;
  } finally {
    tally.end();
  }
  return kept;
}

for (const [name, source] of Object.entries(KEEPING_SCRIPTS))
  console.log(JSON.stringify([name, keptBytes(source) / LIMIT_BYTES]));

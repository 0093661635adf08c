// Node.js optimizes code that has run often, so a new process needs more CPU time for each command.

/** A turn that saves more than this share of the least time so far shows that the process still warms up. */
const GAIN_MIN = 0.05;
const STEADY_TURNS = 2;
const TURNS_MAX = 12;

/** Repeats a turn until its CPU time has stopped falling. `turn` returns the CPU time of a command. */
export async function warmUntilSteady(turn: () => Promise<number>): Promise<void> {
  let [least, steady] = [Number.POSITIVE_INFINITY, 0];
  for (let count = 0; count < TURNS_MAX && steady < STEADY_TURNS; count++) {
    const cpu = await turn();
    steady = cpu < least * (1 - GAIN_MIN) ? 0 : steady + 1;
    least = Math.min(least, cpu);
  }
  if (steady < STEADY_TURNS) console.error(`bench: the CPU time still falls after ${TURNS_MAX} turns of warm-up`);
}

// Warms up a process before a measurement. Node.js optimizes code that has run often, so a new process needs more CPU time for
// each command.

/**
 * A process counts as still warming up if a repetition of the load lowers the CPU time per command by more than this fraction,
 * compared with the best earlier repetition.
 */
const GAIN_MIN = 0.05;
const STEADY_TURNS = 2;
const TURNS_MAX = 12;

/**
 * Warms up a process by calling `turn` repeatedly until the CPU time per command has stopped falling, at most `TURNS_MAX` times.
 * `turn` runs a load for a while, and returns the CPU time per command that it measured.
 */
export async function warmUntilSteady(turn: () => Promise<number>): Promise<void> {
  let least = Number.POSITIVE_INFINITY;
  let steady = 0;
  for (let count = 0; count < TURNS_MAX && steady < STEADY_TURNS; count++) {
    const cpu = await turn();
    steady = cpu < least * (1 - GAIN_MIN) ? 0 : steady + 1;
    least = Math.min(least, cpu);
  }
  if (steady < STEADY_TURNS) console.error(`bench: the CPU time still falls after ${TURNS_MAX} turns of warm-up`);
}

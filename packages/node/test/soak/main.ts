// Runs one soak: `main.ts MODE MINUTES SEED [canary]`. scripts/campaigns/run.ts checks these arguments.
import { join } from "node:path";
import { endScope } from "@quorate/test-kit";
import type { Mode } from "./replicas.ts";
import { runSoak } from "./run-soak.ts";

const [mode, minutes, seed, canary] = process.argv.slice(2);
const folder = join(import.meta.dirname, `../../../../.campaign/soak/${mode}-${seed}`);
let isInterrupted = false;
/**
 * Prints a line of the soak's output, unless the run was interrupted by a signal. The replicas exit after such a signal, and the
 * soak would otherwise print that as a problem.
 */
const print = (line: string): void => void (isInterrupted || console.log(`soak ${mode}: ${line}`));
const command = `npm run test:long -- soak --mode ${mode} --minutes ${minutes} --seed ${seed}${canary ? " --canary" : ""}`;

for (const event of ["SIGINT", "SIGTERM", "disconnect"])
  process.once(event, () => {
    isInterrupted = true;
    void endScope().finally(() => process.exit(130));
  });

print(command);
const settings = { mode: mode as Mode, minutes: Number(minutes), seed: Number(seed), hasCanary: canary !== undefined };
const problems = await runSoak({ ...settings, folder, print }).finally(endScope);
print(`the page, the history and the logs are in ${folder}`);
print(problems.length === 0 ? "passed" : `failed; the same faults run again with: ${command}`);
// After a failure, clients may still wait for an answer.
process.exit(problems.length === 0 ? 0 : 1);

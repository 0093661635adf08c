// Adds one fault to a scenario, at a chosen step of the replica that receives, discards or proves a state.
import type { AuthorIndex, Millis } from "@quorate/core";
import { expectNote, when } from "./named/expect.ts";
import type { Scenario } from "./scenario.ts";

const RESTART_MS: Millis = 30;

export interface Interruption {
  readonly member: AuthorIndex;
  /** The actions count from the first moment after this time at which the replica runs. */
  readonly fromMs: Millis;
  readonly action: number;
  /** `process`: the log keeps all records. `power`: it keeps the synced ones. */
  readonly loses: "process" | "power" | "disk";
}

/** The fault changes durations and paths. So of the scenario's own checks, only those of safety remain. */
export function interruptTransfer(scenario: Scenario, { action, fromMs, loses, member }: Interruption): Scenario {
  return {
    ...scenario,
    script(run) {
      const replica = run.world.replicas[member]!;
      const { disk } = replica;
      const restart = (): void => {
        run.note("interrupted", run.now);
        if (loses === "disk") {
          disk.replace();
          run.recorder.forgetLog(member);
        }
        run.after(RESTART_MS, () => replica.start());
      };
      const arm = (): void => {
        disk.keepsUnsynced = loses === "process";
        disk.losesUnsynced = loses === "power";
        replica.crashAtAction(action, restart);
      };
      scenario.script?.(run);
      run.after(fromMs, () => when(run, () => replica.isUp, arm));
    },
    check: (run) => [
      ...expectNote(run, "interrupted", {}),
      ...(scenario.check?.(run) ?? []).filter(({ kind }) => kind === "safety"),
    ],
  };
}

// Adds one fault to a scenario, at a chosen step of the replica that receives, discards or proves a state.
import type { AuthorIndex, Millis } from "@quorate/core";
import { expectNote, when } from "./named/expect.ts";
import type { Scenario } from "./scenario.ts";

const RESTART_MS: Millis = 30;

export interface Interruption {
  readonly member: AuthorIndex;
  /**
   * The time from which the scenario counts the member's actions (disk writes, syncs, sent frames and commits). The member
   * crashes at the action with the number `action`. If it is down at this time, counting begins when it runs again.
   */
  readonly fromMs: Millis;
  readonly action: number;
  /**
   * The kind of crash. With `process`, the log keeps all records. With `power`, it keeps only the synced records. With `disk`,
   * the disk is replaced by an empty one.
   */
  readonly loses: "process" | "power" | "disk";
}

/**
 * Returns a copy of the scenario in which one member crashes at its `action`th disk write, sync, sent frame or commit, and then
 * restarts. Of the scenario's own checks, only those for safety are kept, because the others expect timing and code paths that
 * the crash changes.
 */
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

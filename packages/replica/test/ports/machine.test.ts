import { existsSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { SILENT } from "@quorate/server";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";
import { type MachineOptions, machineHooks } from "../../src/ports/machine.ts";

/**
 * Creates the callbacks that a starting replica attaches to its state machine. During the start, they note in the file `marker`
 * which commit is being applied. If a test calls this function again without closing the previous callbacks, the new ones find
 * that file, as after a crash of the process.
 */
function start(marker: string) {
  const errors: object[] = [];
  const observer: MachineOptions["machine"]["observer"] = {};
  const log = { ...SILENT, error: (facts: object) => void errors.push(facts) };
  const machine = { level: 1, observer } as MachineOptions["machine"];
  const options: Partial<MachineOptions> = { marker, logger: log, machine, clock: SYSTEM_CLOCK };
  const hooks = machineHooks(options as MachineOptions);
  onTestFinished(() => hooks.close());
  return { errors, hooks, observer };
}

const newMarker = (): string => join(temporaryDirectory("marker"), "applying");

describe("the marker of a start", () => {
  it("names the commit at the second start, and the unit of work at the third", () => {
    const marker = newMarker();
    const first = start(marker);
    for (const commit of [1199, 1200]) first.hooks.begin?.(commit);
    expect(first.errors).toEqual([]);

    const second = start(marker);
    expect(second.errors).toEqual([{ commit: 1200 }]);
    second.hooks.begin?.(1199);
    expect(second.observer.begun).toBeUndefined();
    second.hooks.begin?.(1200);
    second.observer.begun!("1200/1", "deadline");
    second.observer.begun!("1200/2", "hook");

    const third = start(marker);
    expect(third.errors).toEqual([{ commit: 1200, work: "1200/2", kind: "hook" }]);
    third.hooks.begin?.(999);
    expect(start(marker).errors).toEqual([{ commit: 999 }]);
  });

  it("is removed when the log has been read, and is not written afterwards", () => {
    const marker = newMarker();
    const { hooks } = start(marker);
    hooks.begin?.(1);
    hooks.started();
    hooks.begin?.(2);
    expect(existsSync(marker)).toBe(false);
  });

  it("is opened once, and not for each commit", () => {
    const marker = newMarker();
    const { hooks } = start(marker);
    hooks.begin?.(1);
    renameSync(marker, `${marker}.moved`);
    hooks.begin?.(2);
    expect(existsSync(marker)).toBe(false);
    expect(readFileSync(`${marker}.moved`, "utf8")).toBe("2\n");
  });
});

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";

const UNIT = readFileSync(new URL("../../../../deploy/systemd/quorate.service", import.meta.url), "utf8");
const analyze = (...args: string[]) => spawnSync("systemd-analyze", args, { encoding: "utf8" });
/** Whether systemd 250 or newer is installed. Older versions cannot rate the security exposure of a unit file. */
const hasSystemd = Number(/\d+/.exec(analyze("--version").stdout ?? "")?.[0]) >= 250;

describe("the unit for systemd", () => {
  it.runIf(hasSystemd)("is valid, and has an exposure below 2", () => {
    const path = join(temporaryDirectory("systemd"), "quorate.service");
    // The program must exist.
    writeFileSync(path, UNIT.replace("/usr/local/bin/quorate", process.execPath));
    const { status, stderr } = analyze("verify", path);
    expect([status, stderr.split("\n").filter((line) => line.includes("quorate"))]).toEqual([0, []]);
    const rating = analyze("security", "--offline=true", "--threshold=19", path);
    expect(rating.status, rating.stdout + rating.stderr).toBe(0);
  });

  it("restarts no replica that needs a repair", () => {
    const { configuration, corruption, dataDirectoryInUse, usage } = EXIT;
    expect(UNIT).toContain(
      `RestartPreventExitStatus=${[usage, configuration, corruption, dataDirectoryInUse].join(" ")}\n`,
    );
  });
});

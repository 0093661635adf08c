import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { NODE_FLAGS } from "../../../../scripts/bundle.mjs";
import { EXIT } from "../../src/cli/base/exit-code.ts";

const UNIT = readFileSync(new URL("../../../../deploy/systemd/quorate.service", import.meta.url), "utf8");
const analyze = (...args: string[]) => spawnSync("systemd-analyze", args, { encoding: "utf8" });
/** Whether systemd 250 or newer is installed. Older versions cannot rate the security exposure of a unit file. */
const hasSystemd = Number(/\d+/.exec(analyze("--version").stdout ?? "")?.[0]) >= 250;

describe("the unit for systemd", () => {
  it.runIf(hasSystemd)("is valid, and has an exposure below 2", () => {
    const path = join(temporaryDirectory("systemd"), "quorate.service");
    writeFileSync(path, UNIT);
    const { status, stderr } = analyze("verify", path);
    expect([status, stderr.split("\n").filter((line) => line.includes("quorate"))]).toEqual([0, []]);
    const rating = analyze("security", "--offline=true", "--threshold=19", path);
    expect(rating.status, rating.stdout + rating.stderr).toBe(0);
  });

  it("gives Node.js the flags of the benchmarks, as the image does", () => {
    const words = ["node", ...NODE_FLAGS, "/usr/local/bin/quorate"];
    const image = readFileSync(new URL("../../../../deploy/image/Dockerfile", import.meta.url), "utf8");
    expect(UNIT).toContain(`ExecStart=/usr/bin/env ${words.join(" ")} start`);
    expect(JSON.parse(/^ENTRYPOINT (.*)/m.exec(image)![1]!)).toEqual(words);
  });

  it("restarts no replica that needs a repair", () => {
    const { configuration, corruption, dataDirectoryInUse, usage } = EXIT;
    expect(UNIT).toContain(
      `RestartPreventExitStatus=${[usage, configuration, corruption, dataDirectoryInUse].join(" ")}\n`,
    );
  });
});

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { NODE_FLAGS } from "../../../../scripts/build/bundle.ts";
import { EXIT } from "../../src/cli/base/exit-code.ts";

const unitOf = (name: string): string =>
  readFileSync(new URL(`../../../../deploy/systemd/${name}`, import.meta.url), "utf8");
const UNIT = unitOf("quorate.service");
const PROXY_UNIT = unitOf("quorate-proxy.service");
const analyze = (...args: string[]) => spawnSync("systemd-analyze", args, { encoding: "utf8" });
/** Whether systemd 250 or newer is installed. Older versions cannot rate the security exposure of a unit file. */
const hasSystemd = Number(/\d+/.exec(analyze("--version").stdout ?? "")?.[0]) >= 250;

describe("the units for systemd", () => {
  it.runIf(hasSystemd).each(["quorate.service", "quorate-proxy.service"])(
    "%s is valid, and has an exposure below 2",
    (name) => {
      const path = join(temporaryDirectory("systemd"), name);
      // The program of a valid unit must exist.
      writeFileSync(path, unitOf(name).replace("/usr/local/bin/quorate", process.execPath));
      const { status, stderr } = analyze("verify", path);
      expect([status, stderr.split("\n").filter((line) => line.includes("quorate"))]).toEqual([0, []]);
      const rating = analyze("security", "--offline=true", "--threshold=19", path);
      expect(rating.status, rating.stdout + rating.stderr).toBe(0);
    },
  );

  it("give the proxy each restriction of a replica", () => {
    const restrictions = UNIT.slice(UNIT.indexOf("CapabilityBoundingSet")).match(/^\w+=.*/gm)!;
    expect(PROXY_UNIT.split("\n")).toEqual(expect.arrayContaining(restrictions));
  });

  it("have a counterpart in the image, which gives Node.js the flags of the benchmarks", () => {
    const words = ["node", ...NODE_FLAGS, "/usr/local/bin/quorate"];
    const image = readFileSync(new URL("../../../../deploy/image/Dockerfile", import.meta.url), "utf8");
    expect(JSON.parse(/^ENTRYPOINT (.*)/m.exec(image)![1]!)).toEqual(words);
  });

  it("restart no replica that needs a repair", () => {
    const { configuration, corruption, dataDirectoryInUse, usage } = EXIT;
    expect(UNIT).toContain(
      `RestartPreventExitStatus=${[usage, configuration, corruption, dataDirectoryInUse].join(" ")}\n`,
    );
  });
});

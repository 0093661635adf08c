import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { workspacesOf } from "../build/workspaces.ts";
import { ROOT } from "./steps.ts";
import { CHART, checkReleased, filesOfRelease, RELEASES_FILE } from "./versions.ts";

/**
 * Copies the package manifests of this repository into a temporary folder, in the state that they have before the first release.
 * Returns helpers that change this copy and prepare releases in it.
 */
function copyRepository() {
  const root = temporaryDirectory("release");
  const manifests = workspacesOf(ROOT).map(({ folder }) => `${folder}/package.json`);
  for (const path of ["package.json", "package-lock.json", RELEASES_FILE, ...manifests])
    cpSync(join(ROOT, path), join(root, path));
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const write = (path: string, text: string): void => writeFileSync(join(root, path), text);
  mkdirSync(join(root, CHART), { recursive: true });
  write(`${CHART}/Chart.yaml`, "apiVersion: v2\nversion: 0.1.0\nappVersion: 0.1.0\n");
  write(RELEASES_FILE, "[]");
  write("CHANGELOG.md", "## Unreleased\n\nNothing has been released yet.\n\n");
  const change = (): void =>
    write("CHANGELOG.md", read("CHANGELOG.md").replace(/Unreleased\n\n(Nothing.*\n\n)?/, "$&- A change.\n\n"));
  const release = (version: string, level: number): void => {
    for (const [path, text] of filesOfRelease(root, { version, level, date: "2027-01-31" })) write(path, text);
  };
  return { root, read, change, release };
}

describe("a release", () => {
  it("sets the version of all packages, their dependencies and the chart, and records the level", () => {
    const { change, read, release, root } = copyRepository();
    const old: string = JSON.parse(read("package.json")).version;
    const lock = read("package-lock.json");
    change();
    release("77.0.0", 2);
    expect(read("package-lock.json").replaceAll("77.0.0", old)).toBe(lock);
    for (const text of [
      read("package-lock.json"),
      ...workspacesOf(root).map(({ manifest }) => JSON.stringify(manifest)),
    ])
      expect(text).not.toMatch(/"(@quorate\/[\w-]+|quorate)": ?"(?!77\.0\.0)\d/);
    expect(read(`${CHART}/Chart.yaml`)).toBe("apiVersion: v2\nversion: 77.0.0\nappVersion: 77.0.0\n");
    expect(read("CHANGELOG.md")).toBe("## Unreleased\n\n## 77.0.0 - 2027-01-31\n\nFeature level 2.\n\n- A change.\n\n");
    checkReleased(root, "77.0.0", 2);
    expect(() => checkReleased(root, "77.0.1", 2)).toThrow("does not have the version");
    expect(() => checkReleased(root, "77.0.0", 3)).toThrow("at level 3");
  });

  it("needs a change, a higher version, and the same or the next level", () => {
    const { change, release } = copyRepository();
    change();
    release("1.9.0-rc.2", 2);
    expect(() => release("1.9.0", 2)).toThrow("no unreleased change");
    change();
    for (const version of ["1.9.0-rc.2", "1.9.0-rc.1", "1.8.9"]) expect(() => release(version, 2)).toThrow("higher");
    for (const version of ["v2.0.0", "2.0", "02.0.0"]) expect(() => release(version, 2)).toThrow("no version");
    for (const level of [1, 4]) expect(() => release("2.0.0", level)).toThrow("LEVEL_MAX");
    release("1.9.0", 2);
    change();
    release("1.10.0", 3);
  });
});

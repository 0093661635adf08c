// Sets and checks the version in the files of the repository, and maintains the list of releases with their feature levels.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { workspacesOf } from "../build/workspaces.ts";

export interface Release {
  readonly version: string;
  /** The date of the release, such as `2027-01-31`. */
  readonly date: string;
  /** The highest feature level that this release supports. */
  readonly level: number;
}

export const RELEASES_FILE = "scripts/release/releases.json";
export const CHART = "deploy/helm/quorate";

/** An error that prevents the release. Its message says what to do. */
export class ReleaseError extends Error {}

const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-rc\.([1-9]\d*))?$/;
const UNRELEASED = /^## Unreleased\n+(?:Nothing has been released yet.*\n+)?/m;
const KINDS = ["dependencies", "devDependencies", "optionalDependencies"];

type Manifest = Record<string, unknown>;

/** Reads the list of all releases, oldest first. */
export function releasesOf(root: string): readonly Release[] {
  return JSON.parse(readFileSync(join(root, RELEASES_FILE), "utf8"));
}

/** Returns the new text of each file that the release changes, keyed by its path. */
export function filesOfRelease(root: string, release: Release): ReadonlyMap<string, string> {
  const { date, level, version } = release;
  const releases = releasesOf(root);
  checkOrder(release, releases);
  const log = readFileSync(join(root, "CHANGELOG.md"), "utf8");
  const [, changes = ""] = log.split(UNRELEASED);
  if (!/^- /m.test(changes.split(/^## /m)[0]!))
    throw new ReleaseError("CHANGELOG.md has no unreleased change; add one");
  return new Map([
    ...filesWithVersion(root, version),
    [
      "CHANGELOG.md",
      log.replace(UNRELEASED, `## Unreleased\n\n## ${version} - ${date}\n\nFeature level ${level}.\n\n`),
    ],
    [RELEASES_FILE, printJson([...releases, release])],
  ]);
}

/** Throws unless the manifests have this version, and the list of releases ends with this version and feature level. */
export function checkReleased(root: string, version: string, level: number): void {
  const last = releasesOf(root).at(-1);
  const other = [...filesWithVersion(root, version)].find(
    ([path, text]) => readFileSync(join(root, path), "utf8") !== text,
  );
  const todo = `tag the commit that npm run release -- ${version} has prepared`;
  if (other !== undefined) throw new ReleaseError(`${other[0]} does not have the version ${version}; ${todo}`);
  if (last?.version !== version || last.level !== level)
    throw new ReleaseError(`${RELEASES_FILE} does not end with ${version} at level ${level}; ${todo}`);
}

function checkOrder({ level, version }: Release, releases: readonly Release[]): void {
  const numbersOf = (text: string): readonly number[] => {
    const match = VERSION.exec(text);
    if (match === null) throw new ReleaseError(`${JSON.stringify(text)} is no version; write 1.2.3 or 1.2.3-rc.1`);
    return match.slice(1).map((number) => Number(number ?? Number.MAX_SAFE_INTEGER));
  };
  const numbers = numbersOf(version);
  const last = releases.at(-1);
  if (last === undefined) return;
  const difference = numbersOf(last.version)
    .map((number, at) => numbers[at]! - number)
    .find((each) => each !== 0);
  if ((difference ?? 0) <= 0) throw new ReleaseError(`the last release is ${last.version}; choose a higher version`);
  if (level !== last.level && level !== last.level + 1)
    throw new ReleaseError(
      `LEVEL_MAX is ${level}, but ${last.version} has level ${last.level}; a release adds at most 1`,
    );
}

function filesWithVersion(root: string, version: string): ReadonlyMap<string, string> {
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const workspaces = workspacesOf(root);
  const set = (manifest: Manifest): Manifest => {
    manifest["version"] = version;
    for (const named of KINDS.map((kind) => (manifest[kind] ?? {}) as Manifest))
      for (const { manifest: other } of workspaces) if (other.name in named) named[other.name] = version;
    return manifest;
  };
  const files = new Map<string, string>();
  const lock = JSON.parse(read("package-lock.json"));
  for (const folder of ["", ...workspaces.map((each) => each.folder)]) {
    const path = join(folder, "package.json");
    files.set(path, printJson(set(JSON.parse(read(path)))));
    set(lock.packages[folder]);
  }
  files.set("package-lock.json", printJson({ ...lock, version }));
  const chart = `${CHART}/Chart.yaml`;
  if (existsSync(join(root, chart)))
    files.set(chart, read(chart).replace(/^(version|appVersion): .*$/gm, `$1: ${version}`));
  return files;
}

const printJson = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`;

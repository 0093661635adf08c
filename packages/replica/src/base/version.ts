// The version in the manifest of the package. Each status contains it, so the file is read only once.
import { readFileSync } from "node:fs";

let version: string | undefined;

export function readVersion(): string {
  version ??= String(JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version);
  return version;
}

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { atEnd } from "./clean-up.ts";

const directories = new Set<string>();

/** Makes an empty directory that is removed after the current test, or after the file if no test is running. */
export function temporaryDirectory(purpose: string): string {
  const directory = mkdtempSync(join(tmpdir(), `quorate-${purpose}-`));
  directories.add(directory);
  atEnd(() => remove(directory));
  return directory;
}

function remove(directory: string): void {
  // A process that was just killed may still be writing.
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  directories.delete(directory);
}

// Scripts that use this module outside a test also get their directories removed.
process.once("exit", () => {
  for (const directory of directories) remove(directory);
});

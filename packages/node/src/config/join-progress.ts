// How far `quorate join` has come in a folder. It is written before each step that others can see.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeWholeFile } from "./whole-file.ts";

export const PROGRESS_FILE = "join.json";

export interface Progress {
  /** The public key of the token, in hex. */
  readonly invitation: string;
  /** Set when the folder is complete. The cluster may know this address from then on. */
  readonly address?: string;
  /** The cluster has accepted the key. */
  readonly isJoined?: true;
}

export function readProgress(directory: string): Progress | undefined {
  const path = join(directory, PROGRESS_FILE);
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Progress) : undefined;
}

export function writeProgress(directory: string, progress: Progress): Promise<void> {
  return writeWholeFile(join(directory, PROGRESS_FILE), `${JSON.stringify(progress)}\n`);
}

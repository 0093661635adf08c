// How far `quorate join` has come in a folder. It is written before each step that others can see.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeWholeFile } from "./whole-file.ts";

export const PROGRESS_FILE = "join.json";

export interface Progress {
  /** The public key of the join token with which this replica joins, in hex. */
  readonly invitation: string;
  /**
   * The address at which the other replicas reach this one. It is set once `quorate join` has written all files of the replica's
   * folder. From then on, the cluster may already know this address.
   */
  readonly address?: string;
  /** Whether the cluster has accepted the replica's key. */
  readonly isJoined?: true;
}

export function readProgress(directory: string): Progress | undefined {
  const path = join(directory, PROGRESS_FILE);
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Progress) : undefined;
}

export function writeProgress(directory: string, progress: Progress): Promise<void> {
  return writeWholeFile(join(directory, PROGRESS_FILE), `${JSON.stringify(progress)}\n`);
}

// Simulates what a power loss leaves of a state. LMDB writes its file itself, so lost writes cannot be simulated below it.
// Instead, copies that LMDB makes of the running state replace it: each was complete on the disk at some time.
import { copyFileSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { open } from "lmdb";

const COPIES_MAX = 4;

export type StateLeft = "as it was" | "earlier" | "gone";

export class StateCopies {
  readonly #directory: string;
  readonly #copies: string[] = [];
  #made = 0;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  /**
   * Saves a copy of the LMDB store in a replica's data directory, with which a test can later simulate a power loss. The replica
   * may be running.
   */
  async take(data: string): Promise<void> {
    const state = stateOf(data);
    if (state === undefined) return;
    const copy = join(this.#directory, String(this.#made++));
    mkdirSync(copy);
    // Read-only: opening for writing would wait for a transaction that waits for this thread.
    const environment = open({ path: state, readOnly: true });
    await environment.backup(copy, false);
    await environment.close();
    this.#copies.push(copy);
    for (const old of this.#copies.splice(0, this.#copies.length - COPIES_MAX)) rmSync(old, { recursive: true });
  }

  /**
   * Changes the LMDB store in the data directory of a stopped member to what a power loss might leave. `left` selects the
   * outcome: unchanged, replaced by an earlier copy, or deleted. Returns the actual outcome, which is "as it was" if there is no
   * store, or no earlier copy to put in its place.
   */
  leave(data: string, left: StateLeft): StateLeft {
    const state = stateOf(data);
    const copy = this.#copies[0];
    if (left === "as it was" || state === undefined || (left === "earlier" && copy === undefined)) return "as it was";
    rmSync(state, { recursive: true });
    if (left === "gone") return "gone";
    mkdirSync(state);
    copyFileSync(join(copy!, "data.mdb"), join(state, "data.mdb"));
    return "earlier";
  }
}

/** Returns the path of the state folder in a data directory, or undefined if there is none. */
export function stateOf(data: string): string | undefined {
  const name = readdirSync(data)
    .sort()
    .findLast((each) => each.startsWith("state-"));
  return name === undefined ? undefined : join(data, name);
}

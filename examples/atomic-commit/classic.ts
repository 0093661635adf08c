// Classic two-phase commit, for comparison. The decision is a file on the disk of the coordinator.
import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Database, Work } from "./database.ts";

export async function coordinate(disk: string, { afterPrepare, changes }: Work): Promise<void> {
  const id = `classic-${randomUUID()}`;
  const answers: boolean[] = [];
  for (const [database, sql] of changes) {
    answers.push(await database.prepare(id, sql));
    afterPrepare(answers.length);
  }
  const commits = answers.every(Boolean);
  if (commits) writeFileSync(join(disk, id), "commit", { flush: true });
  for (const [database] of changes) await database.end(id, commits);
}

/**
 * Finishes the prepared transactions of a classic two-phase commit, according to the decisions in the coordinator's folder
 * `disk`.
 *
 * Only a restarted coordinator has that folder. For any other process `disk` is undefined, and the transactions stay blocked.
 * Such a process must not guess the outcome: the coordinator may already have written the opposite decision, or may only be slow
 * and still make it.
 */
export async function recover(disk: string | undefined, databases: readonly Database[]): Promise<void> {
  const ids = new Set((await Promise.all(databases.map((database) => database.prepared()))).flat());
  for (const id of ids) {
    if (disk === undefined) {
      console.log("  the decision is on the disk of the coordinator: blocked");
      continue;
    }
    const commits = existsSync(join(disk, id));
    for (const database of databases) await database.end(id, commits);
    console.log(commits ? "  its disk has the decision: committed" : "  its disk has no decision: rolled back");
  }
}

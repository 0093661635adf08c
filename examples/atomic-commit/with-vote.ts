// Two-phase commit whose decision is a vote. The databases are its voters, and a prepared transaction is a yes.
//
// Invariant: a process ends a prepared transaction only as the vote has decided. So any process can finish any transaction.
import { RejectedError } from "@quorate/client";
import type { Votes } from "@quorate/client/votes";
import type { Database, Work } from "./database.ts";

export const PANEL = "databases";
const PREFIX = "vote-";
/**
 * The time for which the cluster keeps a decided vote. It is long, because a database that is down must still find the decision
 * when it returns.
 */
const KEEP_MS = 30 * 24 * 3_600_000;

/**
 * Runs one transaction over several databases, with a vote as its commit decision. If a ballot is still missing after
 * `durationMs`, the transaction is rolled back.
 */
export async function coordinate(votes: Votes, { afterPrepare, changes }: Work, durationMs: number): Promise<void> {
  const id = await votes.open({ panel: PANEL, subject: "commit", threshold: "all", durationMs, keepMs: KEEP_MS });
  const ballots: [Database, boolean][] = [];
  for (const [database, sql] of changes) {
    ballots.push([database, await database.prepare(PREFIX + id, sql)]);
    afterPrepare(ballots.length);
  }
  for (const [database, isPrepared] of ballots) await cast(votes, id, database, isPrepared);
  await finish(
    votes,
    id,
    changes.map(([database]) => database),
  );
}

/**
 * Finishes all prepared transactions in the databases, each as its vote decides. It first casts a yes for each database in which
 * the transaction is prepared. It needs nothing from the process that began a transaction, and is safe even if that process still
 * runs.
 */
export async function recover(votes: Votes, databases: readonly Database[]): Promise<void> {
  const ids = new Set<number>();
  for (const database of databases)
    for (const name of await database.prepared()) {
      if (!name.startsWith(PREFIX)) continue;
      const id = Number(name.slice(PREFIX.length));
      await cast(votes, id, database, true);
      ids.add(id);
    }
  for (const id of ids) await finish(votes, id, databases);
}

async function cast(votes: Votes, id: number, { name }: Database, isPrepared: boolean): Promise<void> {
  await votes.cast(id, name, isPrepared).catch((error: unknown) => {
    // The vote is already closed, because the deadline or another ballot has decided it.
    if (!(error instanceof RejectedError && error.code === "CLOSED")) throw error;
  });
}

async function finish(votes: Votes, id: number, databases: readonly Database[]): Promise<void> {
  const { state } = await votes.wait(id);
  for (const database of databases) await database.end(PREFIX + id, state === "approved");
  console.log(`  vote ${id} is ${state}: ${state === "approved" ? "committed" : "rolled back"}`);
}

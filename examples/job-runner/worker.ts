// A worker takes free jobs, does them and writes their results. Any number of workers can run on any machine.
//
// Invariant: only the current holder of a job's lock writes its result. A worker cannot ensure this by checking the lock first,
// because it may freeze between the check and the write. Therefore the write contains the token of the lock, which the cluster
// compares.
import { setTimeout as pause } from "node:timers/promises";
import { type Client, cmd, RejectedError } from "@quorate/client";

export interface WorkerOptions {
  readonly name: string;
  readonly perform: (job: string) => Promise<string>;
  readonly log: (text: string) => void;
}

const LEASE_MS = 1_500;

/** Runs a worker, which takes and performs jobs until every job has a result. */
export async function work(client: Client, { name, perform, log }: WorkerOptions): Promise<void> {
  for (;;) {
    const done = await client.hgetall("results");
    const open = (await client.lrange("jobs", 0, -1)).filter((job) => done[job] === undefined);
    if (open.length === 0) return;
    for (const job of open) await attempt(job);
    await pause(50);
  }

  async function attempt(job: string): Promise<void> {
    // The client extends the lease while this process runs.
    const lock = await client.tryLock(`lock:${job}`, { leaseMs: LEASE_MS, owner: name });
    if (lock === undefined) return;
    try {
      // Another worker may have finished the job before this one got the lock.
      if ((await client.hget("results", job)) !== null) return;
      log(`takes ${job}`);
      const result = await perform(job);
      // `lock.fenced.hset(…)` does the same, but sends nothing if the lease has expired by the local clock.
      await client.run(cmd.fence(lock.name, lock.token, cmd.hset("results", { [job]: `${result}, by ${name}` })));
      log(`has done ${job}`);
    } catch (error) {
      if (!(error instanceof RejectedError) || error.code !== "FENCED") throw error;
      // Another worker has the lock now and does the job again.
      log(`is too late with ${job}: ${error.code}`);
    } finally {
      await lock.release();
    }
  }
}

// One process of the application. It moves money from the first database to the second, or finishes the transfers of other
// processes.
import { connect } from "@quorate/client";
import { type Votes, votesOf } from "@quorate/client/votes";
import * as classic from "./classic.ts";
import { Database, type Work } from "./database.ts";
import * as withVote from "./with-vote.ts";

export interface Task {
  readonly action: "transfer" | "recover" | "classic transfer" | "classic recover";
  readonly amount?: number;
  /**
   * The number of databases in which the process prepares its transaction before it kills itself, to simulate a crash. If
   * undefined, the process runs to its end.
   */
  readonly killedAfter?: number;
  readonly durationMs?: number;
  /** The folder in which the classic two-phase commit coordinator stores its decisions. */
  readonly disk?: string;
}

const task: Task & Readonly<Record<"replicas" | "databases", string[]>> = JSON.parse(process.argv[2]!);
const { action, amount = 0, disk, durationMs = 600_000, killedAfter } = task;
const databases = task.databases.map((url) => new Database(url));
const work: Work = {
  changes: [
    [databases[0]!, `UPDATE account SET balance = balance - ${amount}`],
    [databases[1]!, `UPDATE account SET balance = balance + ${amount}`],
  ],
  afterPrepare(count) {
    if (count === killedAfter) process.kill(process.pid, "SIGKILL");
  },
};

async function withVotes(use: (votes: Votes) => Promise<void>): Promise<void> {
  const client = connect(task.replicas);
  await use(votesOf(client));
  await client.close();
}

await {
  transfer: () => withVotes((votes) => withVote.coordinate(votes, work, durationMs)),
  recover: () => withVotes((votes) => withVote.recover(votes, databases)),
  "classic transfer": () => classic.coordinate(disk!, work),
  "classic recover": () => classic.recover(disk, databases),
}[action]();

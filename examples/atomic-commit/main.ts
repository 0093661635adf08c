// Money moves between two PostgreSQL servers. Coordinators are killed after their prepares, and so is a replica.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { connect } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";
import { freePorts, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { adopt, runExample } from "../shared/processes.ts";
import type { Task } from "./application.ts";
import { Database, hasCode } from "./database.ts";
import { preparePostgres, startPostgres } from "./postgres.ts";
import { PANEL } from "./with-vote.ts";

const TOTAL = 2000;
const LOCK_NOT_AVAILABLE = "55P03";

async function isLocked(database: Database): Promise<boolean> {
  try {
    await database.query("SELECT * FROM account FOR UPDATE NOWAIT");
    return false;
  } catch (error) {
    if (hasCode(error, LOCK_NOT_AVAILABLE)) return true;
    throw error;
  }
}

preparePostgres();
await runExample(async () => {
  const cluster = await startProcessCluster();
  const replicas = cluster.serving.map((index) => cluster.httpUrl(index));
  const ports = await freePorts(2);
  const urls = [await startPostgres("east", ports[0]!), await startPostgres("west", ports[1]!)];
  const databases = urls.map((url) => new Database(url));
  for (const database of databases)
    await database.query(
      `CREATE TABLE account (balance int CHECK (balance >= 0)); INSERT INTO account VALUES (${TOTAL / 2})`,
    );
  const client = connect(replicas);
  await votesOf(client).setPanel(PANEL, { voters: databases.map(({ name }) => name) });
  await client.close();

  /** Runs a task in a new application process, and checks that the process exits as expected. */
  const run = async (task: Task): Promise<void> => {
    const argument = JSON.stringify({ ...task, replicas, databases: urls });
    const end = await once(adopt(fork(new URL("application.ts", import.meta.url), [argument])), "exit");
    assert.deepEqual(end, task.killedAfter === undefined ? [0, null] : [null, "SIGKILL"]);
  };
  const check = async (east: number, lockedNames: readonly string[] = []): Promise<void> => {
    const balances: number[] = [];
    const locked: string[] = [];
    for (const database of databases) {
      balances.push(Number(await database.query("SELECT balance FROM account")));
      if (await isLocked(database)) locked.push(database.name);
    }
    console.log(`  east ${balances[0]}, west ${balances[1]}; locked: ${locked.join(", ") || "nothing"}`);
    assert.deepEqual([balances, locked], [[east, TOTAL - east], lockedNames]);
  };

  console.log("100 move from east to west.");
  await run({ action: "transfer", amount: 100 });
  await check(900);

  console.log("East lacks the money for 5000.");
  await run({ action: "transfer", amount: 5000 });
  await check(900);

  console.log("200 move. The coordinator is killed after both prepares, and so is a replica.");
  await run({ action: "transfer", amount: 200, killedAfter: 2 });
  await cluster.kill(0);
  await check(900, ["east", "west"]);
  console.log("Another process finishes.");
  await run({ action: "recover" });
  await check(700);

  console.log("300 move. The coordinator is killed after the first prepare.");
  await run({ action: "transfer", amount: 300, killedAfter: 1, durationMs: 3000 });
  await check(700, ["east"]);
  console.log("Another process finishes.");
  await run({ action: "recover" });
  await check(700);

  console.log("200 move with a classic coordinator, which is killed after both prepares.");
  const disk = temporaryDirectory("coordinator");
  await run({ action: "classic transfer", amount: 200, killedAfter: 2, disk });
  console.log("Another process cannot finish.");
  await run({ action: "classic recover" });
  await check(700, ["east", "west"]);
  console.log("The machine of the coordinator returns.");
  await run({ action: "classic recover", disk });
  await check(700);
});

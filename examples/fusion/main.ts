// Sensors of three kinds report whether there is a fire. All sensors of one kind lie, or fall silent.
import assert from "node:assert/strict";
import { cmd, connect, RejectedError } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";
import { createLocalCluster, openServers } from "quorate";

/** Each sensor reports after every `period` ticks. The kinds weigh 4, 5 and 3, so any two of them reach 7 of 12, and no single one does. */
const KINDS = [
  { kind: "smoke", count: 2, weight: 2, period: 3 },
  { kind: "heat", count: 5, weight: 1, period: 1 },
  { kind: "camera", count: 1, weight: 3, period: 6 },
];
const THRESHOLD = 7;
const TICKS = 6;
const SENSORS = KINDS.flatMap((each) =>
  Array.from({ length: each.count }, (_, at) => ({ ...each, name: `${each.kind}-${at + 1}` })),
);

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const client = connect(cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`));
const votes = votesOf(client);
await votes.setPanel("hall", { voters: Object.fromEntries(SENSORS.map(({ name, weight }) => [name, weight])) });

/** Returns the decision, its tick, and what a majority of the reports would have decided. */
async function observe(subject: string, isFire: boolean, faulty: string, fault: "lies" | "is silent") {
  const onApproval = [cmd.rpush("sprinkler", subject)];
  const id = await votes.open({ panel: "hall", subject, threshold: THRESHOLD, durationMs: 600_000, onApproval });
  const reports: boolean[] = [];
  let decidedAt = 0;
  for (let tick = 1; tick <= TICKS; tick++) {
    const due = SENSORS.filter(({ kind, period }) => tick % period === 0 && (kind !== faulty || fault === "lies"));
    const reporting = due.map(async ({ kind, name }) => {
      const seesFire = kind === faulty ? !isFire : isFire;
      reports.push(seesFire);
      // A repeated ballot counts once, so a fast sensor gains no weight.
      const state = await votes.cast(id, name, seesFire).catch((error: unknown) => {
        if (!(error instanceof RejectedError && error.code === "CLOSED")) throw error;
      });
      if (state !== "open") decidedAt ||= tick;
    });
    await Promise.all(reporting);
  }
  const { state } = (await votes.get(id))!;
  return { state, decidedAt, isMajority: 2 * reports.filter(Boolean).length > reports.length };
}

const printRow = (...cells: readonly unknown[]): void =>
  console.log(cells.reduce((row: string, cell, at) => `${row}${`${cell}`.padEnd(at === 0 ? 28 : 11)}`, "  ").trimEnd());

const fires: string[] = [];
printRow("event", "vote", "at tick", "majority of the reports");
for (const fault of ["is silent", "lies"] as const) {
  if (fault === "lies") {
    await cluster.kill(0);
    console.log("A replica is killed.");
  }
  for (const { kind } of KINDS)
    for (const isFire of [true, false]) {
      const subject = `${isFire ? "fire" : "no fire"}; ${kind} ${fault}`;
      const { decidedAt, isMajority, state } = await observe(subject, isFire, kind, fault);
      printRow(subject, state, decidedAt, isMajority === isFire ? "right" : "wrong");
      assert.equal(state, isFire ? "approved" : "rejected");
      if (isFire) fires.push(subject);
    }
}
assert.deepEqual(await client.lrange("sprinkler", 0, -1), fires);
console.log(`The sprinkler has started once for each of ${fires.length} fires, and never without a fire.`);

await client.close();
await cluster.close();

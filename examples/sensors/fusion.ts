// Sensors of three kinds report whether there is a fire. All sensors of one kind lie, or fall silent.
import assert from "node:assert/strict";
import { type Client, cmd, RejectedError } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";

/**
 * The kinds of fire sensor, with the number of sensors and the voting weight of each sensor. The example's time advances in
 * ticks, and a sensor reports once every `period` ticks. The total weights of the kinds are 4, 5 and 3, so any two kinds together
 * reach the weight of 7 that approves a vote, and no single kind does.
 */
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

/**
 * Runs one vote of the sensors on whether there is a fire, while all sensors of the kind `faulty` lie or are silent. Returns the
 * outcome of the vote, the time step in which it was decided, and, for comparison, whether a plain majority of all reports said
 * that there is a fire.
 */
async function observe(client: Client, subject: string, isFire: boolean, faulty: string, fault: "lies" | "is silent") {
  const votes = votesOf(client);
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

export async function detectFires(client: Client): Promise<void> {
  await votesOf(client).setPanel("hall", {
    voters: Object.fromEntries(SENSORS.map(({ name, weight }) => [name, weight])),
  });
  const fires: string[] = [];
  printRow("event", "vote", "at tick", "majority of the reports");
  for (const fault of ["is silent", "lies"] as const) {
    for (const { kind } of KINDS)
      for (const isFire of [true, false]) {
        const subject = `${isFire ? "fire" : "no fire"}; ${kind} ${fault}`;
        const { decidedAt, isMajority, state } = await observe(client, subject, isFire, kind, fault);
        printRow(subject, state, decidedAt, isMajority === isFire ? "right" : "wrong");
        assert.equal(state, isFire ? "approved" : "rejected");
        if (isFire) fires.push(subject);
      }
  }
  assert.deepEqual(await client.lrange("sprinkler", 0, -1), fires);
  console.log(`The sprinkler has started once for each of ${fires.length} fires, and never without a fire.`);
}

// Three sensors watch a boiler. Sensor c is broken: it reports pressure that is not there, and hides heat that is.
import assert from "node:assert/strict";
import { type Client, cmd } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";

// The cluster runs the script in the commit that decides. The key `reading` has the id of its vote.
const ALARM = `local median = redis.call('VOTE.RESULT', redis.call('GET', KEYS[1]))[2]
if tonumber(median) > 90 then redis.call('RPUSH', KEYS[2], median) end`;

/**
 * Runs the boiler example, in which three sensors vote and one of them is broken. They first vote on whether the pressure is
 * high. Then the function calls `killReplica`, and the sensors vote on the temperature.
 */
export async function watchBoiler(client: Client, killReplica: () => Promise<void>): Promise<void> {
  const votes = votesOf(client);
  await votes.setPanel("boiler", { voters: ["a", "b", "c"] });
  const terms = { panel: "boiler", durationMs: 60_000, keepMs: 60_000 };

  console.log("The valve opens if two of three sensors report high pressure.");
  for (const readings of [
    { c: true, a: false, b: false },
    { c: false, a: true, b: true },
  ]) {
    const id = await votes.open({ ...terms, subject: "high pressure", threshold: 2, onApproval: [cmd.incr("valve")] });
    for (const [sensor, isHigh] of Object.entries(readings)) await votes.cast(id, sensor, isHigh);
    console.log(`  ${JSON.stringify(readings)}: ${(await votes.wait(id)).state}`);
  }
  assert.equal(await client.get("valve"), "1");

  await killReplica();
  console.log("The alarm sounds if the median temperature is above 90.");
  for (const readings of [
    { a: 71.5, b: 72, c: 900 },
    { a: 96, b: 95.5, c: 20 },
  ]) {
    const onApproval = [cmd.command("EVAL", ALARM, 2, "reading", "alarms")];
    const id = await votes.open({ ...terms, subject: "temperature", rule: "median", tolerated: 1, onApproval });
    await client.set("reading", id);
    await Promise.all(Object.entries(readings).map(([sensor, degrees]) => votes.cast(id, sensor, degrees)));
    const { median } = await votes.wait(id);
    console.log(`  ${JSON.stringify(readings)}: median ${median}, alarms: ${await client.llen("alarms")}`);
  }
  assert.deepEqual(await client.lrange("alarms", 0, -1), ["95.5"]);
}

// Five exchanges report a price. Their median is the reference price, and the cluster records each exchange that is far from it.
import assert from "node:assert/strict";
import { type Client, cmd } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";

const EXCHANGES = ["london", "mumbai", "seoul", "sydney", "toronto"];
/** For each minute, the price at each exchange. Seoul manipulates minute 2, and the whole market falls in minute 3. */
const MINUTES = [
  [100.1, 99.9, 100, 100.2, 99.8],
  [100.4, 100.3, 135, 100.6, 100.2],
  [88.5, 88.1, 88.4, 88, 88.9],
];
const DEVIATION_MAX = 0.05;

// The cluster runs the script in the commit that decides, so no exchange can skip it. KEYS[1] has the id of the vote.
const MONITOR = `local id, limit = redis.call('GET', KEYS[1]), tonumber(ARGV[1])
local median = redis.call('VOTE.RESULT', id)[2]
local function isFar(price) return math.abs(price / median - 1) > limit end
for _, ballot in ipairs(redis.call('VOTE.BALLOTS', id)) do
  if isFar(ballot[3]) then redis.call('RPUSH', KEYS[3], ballot[1] .. ' reports ' .. ballot[3]) end
end
local before = redis.call('LINDEX', KEYS[2], -1)
if before and isFar(before) then redis.call('RPUSH', KEYS[3], 'the market moves to ' .. median) end
redis.call('RPUSH', KEYS[2], median)`;

export async function monitorMarket(client: Client): Promise<void> {
  const votes = votesOf(client);
  await votes.setPanel("exchanges", { voters: EXCHANGES });

  for (const [minute, prices] of MINUTES.entries()) {
    const onApproval = [cmd.command("EVAL", MONITOR, 3, "vote", "prices", "alerts", DEVIATION_MAX)];
    const terms = { panel: "exchanges", subject: `minute ${minute + 1}`, durationMs: 60_000, onApproval };
    const id = await votes.open({ ...terms, rule: "median", tolerated: 1 });
    await client.set("vote", id);
    const known = await client.llen("alerts");
    await Promise.all(EXCHANGES.map((exchange, at) => votes.cast(id, exchange, prices[at]!)));
    const { median } = await votes.wait(id);
    const alerts = await client.lrange("alerts", known, -1);
    console.log(`  minute ${minute + 1}: reference price ${median}; alerts: ${alerts.join(", ") || "none"}`);
  }
  assert.deepEqual(await client.lrange("prices", 0, -1), ["100", "100.4", "88.4"]);
  assert.deepEqual(await client.lrange("alerts", 0, -1), ["seoul reports 135", "the market moves to 88.4"]);
}

// Parties that do not trust each other decide by signed ballots, on a cluster that tolerates a Byzantine replica.
import assert from "node:assert/strict";
import { cmd, connect, type RejectedError } from "@quorate/client";
import { generateVoterKey, signBallot, type Vote, votesOf } from "@quorate/client/votes";
import { createLocalCluster, openServers } from "quorate";

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({
  replicas: 4,
  byzantine: 1,
  openServers: (replica) => openServers(replica, { http: { listen } }),
});
const client = connect(cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`));
const votes = votesOf(client);

/**
 * Generates a voting key for each of three parties. In a real deployment, each party makes its key on its own machine, and gives
 * the others only the field `voter`, which is the public part.
 */
const newKeys = () => Promise.all([generateVoterKey(), generateVoterKey(), generateVoterKey()]);

async function openRelease(shipment: string): Promise<Vote> {
  const id = await votes.open({
    panel: "trade",
    subject: `release ${shipment}`,
    durationMs: 60_000,
    threshold: "all",
    onApproval: [cmd.rpush("released", shipment)],
    onRejection: [cmd.rpush("held", shipment)],
  });
  return (await votes.get(id))!;
}

console.log("A shipment needs the seller, the bank and the carrier.");
const [seller, bank, carrier] = await newKeys();
await votes.setPanel("trade", { voters: [seller.voter, bank.voter, carrier.voter], self: "all" });
const paid = await openRelease("container-7");
await votes.castSigned(paid, seller, true);
await votes.castSigned(paid, bank, true);
await cluster.kill(3);
console.log("  a replica is killed");
console.log(`  ${paid.subject}: ${await votes.castSigned(paid, carrier, true)}`);

console.log("The seller tries to release a shipment that is not paid.");
const unpaid = await openRelease("container-8");
await votes.castSigned(unpaid, seller, true);
await votes.castSigned(unpaid, carrier, true);
const earlier = (await votes.ballots(paid.id)).find(({ voter }) => voter === bank.voter)!.signature!;
const forged = await signBallot(unpaid, { voter: bank.voter, sign: seller.sign }, true);
for (const [attack, attempt] of Object.entries({
  "it reuses the bank's earlier ballot": () => votes.cast(unpaid.id, bank.voter, true, earlier),
  "it signs for the bank": () => votes.cast(unpaid.id, bank.voter, true, forged),
  "it removes the bank from the panel": () => votes.setPanel("trade", { voters: [seller.voter] }),
})) {
  await assert.rejects(attempt, ({ code }: RejectedError) => code === "NOPERM");
  console.log(`  ${attack}: refused`);
}
console.log(`  ${unpaid.subject}: ${await votes.castSigned(unpaid, bank, false)}`);
assert.deepEqual(await client.lrange("released", 0, -1), ["container-7"]);
assert.deepEqual(await client.lrange("held", 0, -1), ["container-8"]);

console.log("A diagnosis needs two of three clinics. The first one lies.");
const clinics = await newKeys();
await votes.setPanel("clinics", { voters: clinics.map(({ voter }) => voter) });
const id = await votes.open({ panel: "clinics", subject: "case 114", durationMs: 60_000, rule: "agree", threshold: 2 });
for (const [at, finding] of ["needs surgery", "migraine", "migraine"].entries())
  console.log(
    `  clinic ${at + 1} says ${finding}: ${await votes.castSigned((await votes.get(id))!, clinics[at]!, finding)}`,
  );
const { result } = await votes.wait(id);
console.log(`  the diagnosis is ${result}`);
assert.equal(result, "migraine");

await client.close();
await cluster.close();

// Five hospitals train one model without sharing their patients. One of them sends a poisoned model, whose weights are inverted
// and enlarged.
import assert from "node:assert/strict";
import { connect } from "@quorate/client";
import { votesOf } from "@quorate/client/votes";
import { createLocalCluster, openServers } from "quorate";
import { accuracy, patients, train, UNTRAINED, type Weights } from "./model.ts";

const ROUNDS = 8;
const hospitals = ["a", "b", "c", "d", "e"].map((name) => ({ name, data: patients(150) }));
const unseen = patients(2000);

/**
 * Returns the model that each hospital sends after it has trained the model `shared` with one pass over its own patients.
 * Hospital `e` sends a poisoned model instead.
 */
const updates = (shared: Weights): Weights[] =>
  hospitals.map(({ name, data }) =>
    name === "e" ? train(UNTRAINED, data).map((weight) => -50 * weight) : train(shared, data),
  );

const mean = (models: readonly Weights[]): Weights =>
  UNTRAINED.map((_, at) => models.reduce((sum, model) => sum + model[at]!, 0) / models.length);

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const client = connect(cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`));
const votes = votesOf(client);
await votes.setPanel("hospitals", { voters: hospitals.map(({ name }) => name) });

let byMedian = UNTRAINED;
let byMean = UNTRAINED;
const percent = (model: Weights): string => `${(100 * accuracy(model, unseen)).toFixed(1)} %`.padStart(8);
console.log("round    median  average");
for (let round = 1; round <= ROUNDS; round++) {
  const terms = { rule: "median", tolerated: 1, length: UNTRAINED.length } as const;
  const id = await votes.open({ panel: "hospitals", subject: `round ${round}`, durationMs: 60_000, ...terms });
  if (round === ROUNDS / 2) await cluster.kill(0).then(() => console.log("a replica is killed"));
  await Promise.all(updates(byMedian).map((model, at) => votes.cast(id, hospitals[at]!.name, model)));
  byMedian = (await votes.wait(id)).median!;
  byMean = mean(updates(byMean));
  console.log(`${String(round).padStart(5)}  ${percent(byMedian)} ${percent(byMean)}`);
}
assert(accuracy(byMedian, unseen) > 0.85, "the median must learn");
assert(accuracy(byMean, unseen) < 0.7, "the poison must spoil the average");

await client.close();
await cluster.close();

// BullMQ gives each task to three workers. A result counts when two of them agree. One worker guesses instead of working.
import assert from "node:assert/strict";
import { cmd, connect, RejectedError } from "@quorate/client";
import { generateVoterKey, type VoterKey, votesOf } from "@quorate/client/votes";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { createLocalCluster, openServers } from "quorate";

const PRIMES_BELOW = { 100: 25, 1000: 168, 10000: 1229, 100000: 9592 };
const NAMES = ["ann", "bob", "eve"];

function countPrimes(below: number): number {
  const isComposite = new Uint8Array(below);
  let count = 0;
  for (let number = 2; number < below; number++) {
    if (isComposite[number]) continue;
    count++;
    for (let multiple = number * number; multiple < below; multiple += number) isComposite[multiple] = 1;
  }
  return count;
}

const guessPrimes = (below: number): number => Math.round(below / Math.log(below));

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({
  openServers: (replica) => openServers(replica, { redis: { listen }, http: { listen } }),
});
const addresses = (server: string): string[] =>
  cluster.replicas.map((replica) => replica!.status().servers.find(({ name }) => name === server)!.address);
const client = connect(addresses("http").map((address) => `http://${address}`));
const votes = votesOf(client);
const connection = new Redis(`redis://${addresses("redis")[0]}`, { maxRetriesPerRequest: null });

/**
 * Starts a BullMQ worker that computes each task, and casts the result as a signed ballot in the vote for that task. A ballot's
 * signature covers the subject of its vote, and the subject is the task's input, so the signature binds the result to that input.
 */
function startWorker(name: string, key: VoterKey): Worker<{ id: number }> {
  const compute = name === "eve" ? guessPrimes : countPrimes;
  return new Worker(
    name,
    async ({ data }) => {
      const vote = (await votes.get(data.id))!;
      // If BullMQ repeats the job, the same ballot changes nothing.
      await votes.castSigned(vote, key, compute(Number(vote.subject))).catch((error: unknown) => {
        // Two other workers have already agreed.
        if (!(error instanceof RejectedError) || error.code !== "CLOSED") throw error;
      });
    },
    { connection },
  );
}

const keys = await Promise.all(NAMES.map(() => generateVoterKey()));
await votes.setPanel("workers", { voters: keys.map(({ voter }) => voter) });
const queues = NAMES.map((name) => new Queue(name, { connection }));
const workers = NAMES.map((name, at) => startWorker(name, keys[at]!));

for (const [below, expected] of Object.entries(PRIMES_BELOW)) {
  const terms = { panel: "workers", subject: below, durationMs: 60_000, rule: "agree", threshold: 2 } as const;
  const id = await votes.open({ ...terms, onApproval: [cmd.incr("verified")] });
  // The worker that guesses gets the job first.
  for (const queue of queues.toReversed()) await queue.add("count primes", { id });
  if (below === "1000") await cluster.kill(2).then(() => console.log("a replica is killed"));
  const { result } = await votes.wait(id);
  const wrong = (await votes.ballots(id)).filter(({ value }) => value !== null && value !== result);
  const notes = wrong.map(
    ({ voter, value }) => `; ${NAMES[keys.findIndex((key) => key.voter === voter)]} said ${value}`,
  );
  console.log(`${result} primes are below ${below}${notes.join("")}`);
  assert.equal(result, String(expected));
}
assert.equal(await client.get("verified"), "4");

await Promise.all([...workers, ...queues].map((each) => each.close()));
connection.disconnect();
await client.close();
await cluster.close();

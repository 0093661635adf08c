// A client waits for a key, and its replica is killed.
import { RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

it("a client that waits when its replica is killed gets its elements from another replica", async () => {
  const cluster = await startProcessCluster({ replicas: 3 });
  const connect = (index: number) => RespClient.connect(cluster.redisPort(index));
  const isWaiting = (client: RespClient) =>
    waitUntil(async () => (await client.run("INFO", "clients")).includes("blocked_clients:1"));
  const [client, sameReplica, producer] = await Promise.all([connect(0), connect(0), connect(2)]);
  const lost = expect(client.run("BLPOP", "queue", "0")).rejects.toThrow("closed the connection");
  await isWaiting(sameReplica);
  await cluster.kill(0);
  await lost;
  await producer.run("RPUSH", "queue", "added meanwhile");

  const [again, witness] = await Promise.all([connect(1), connect(1)]);
  // The result would be nil if the element did not come within a second.
  expect(await again.run("BLPOP", "queue", "1")).toBe('["queue" "added meanwhile"]');

  const popped = again.run("BLPOP", "queue", "0");
  await isWaiting(witness);
  await producer.run("RPUSH", "queue", "added later");
  // The first write shows that the replica has the element. So it has submitted BLPOP before the second write, and the reply is
  // there before that to the third one.
  for (let write = 1; write <= 2; write++) await witness.run("INCR", "writes");
  expect(await Promise.race([popped, witness.run("INCR", "writes")])).toBe('["queue" "added later"]');
});

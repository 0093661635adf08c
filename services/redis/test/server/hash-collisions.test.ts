import { expect, it } from "vitest";
import { observeUnseededKeys } from "../module/unseeded-keys.ts";
import { openTestServer } from "./open-server.ts";

it("the Redis server lets no client choose collisions in a hash table", async () => {
  const { connect } = await openTestServer();
  const client = await connect();
  const broadcast = await connect();
  for (const each of [client, broadcast]) await each.run("HELLO", "3");
  await client.run("CLIENT", "TRACKING", "ON");
  await broadcast.run("CLIENT", "TRACKING", "ON", "BCAST");
  const stop = observeUnseededKeys();
  try {
    for (const name of ["65536", "k".repeat(17_000)]) {
      for (const command of ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "WATCH", "GET"]) await client.run(command, name);
      await client.run("PUBSUB", "CHANNELS");
      await client.run("BLPOP", name, "0.001");
    }
    await broadcast.run("SET", "65536", "1");
    await broadcast.run("PING");
  } finally {
    stop();
  }
  expect(stop()).toEqual([]);
});

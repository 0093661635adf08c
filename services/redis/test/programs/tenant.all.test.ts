import { call } from "@quorate/server";
import { atEnd } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { Queue, QueueEvents, Worker } from "bullmq";
import { createClient } from "redis";
import { expect, it } from "vitest";
import { openTestServer } from "../server/open-server.ts";

it("BullMQ and the cache of node-redis work for a tenant with quotas", async () => {
  const { port, replica } = await openTestServer({ makeAccess: createTestAccess });
  await call(replica, "TENANT.SET", "shop", "KEYS", "100", "BYTES", "1000000", "CONNECTIONS", "10", "STEPS", "1000000");
  await call(replica, "USER.SET", "root", "TOKEN", "r".repeat(32), "+@all");
  await call(replica, "USER.SET", "ann", "PASSWORD", "secret", "+@all", "TENANT", "shop");
  const connection = { host: "127.0.0.1", port, username: "ann", password: "secret" };
  const queue = new Queue("mail", { connection });
  const events = new QueueEvents("mail", { connection });
  const worker = new Worker("mail", async ({ data }) => data.number + 1, { connection });
  atEnd(async () => void (await Promise.all([worker.close(), events.close(), queue.close()])));
  await events.waitUntilReady();
  const job = await queue.add("job", { number: 1 }, { delay: 20 });
  expect(await job.waitUntilFinished(events)).toBe(2);
  expect(await queue.getWorkersCount()).toBe(1);

  const url = `redis://ann:secret@127.0.0.1:${port}`;
  const cached = await createClient({ url, RESP: 3, clientSideCache: {} }).connect();
  const writer = await createClient({ url }).connect();
  for (const client of [cached, writer]) atEnd(() => client.destroy());
  expect(await cached.get("price")).toBe(null);
  await writer.set("price", "4");
  await expect.poll(() => cached.get("price")).toBe("4");
});

// A subscriber whose connection stays open gets each message once, as in Redis.
import type { RespClient } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { afterChecks, ask, openTestProxy, pretend, send, type TestProxy, until } from "./open-proxy.ts";

async function subscribe({ connect }: TestProxy): Promise<RespClient> {
  const client = await connect();
  await ask(client, "HELLO 3; SUBSCRIBE news");
  return client;
}

describe("a subscriber", () => {
  it.each<[string, (test: TestProxy) => unknown]>([
    ["its link breaks", ({ links }) => links[0]!.break()],
    ["its replica stops", ({ server }) => server.close()],
    ["its replica is killed", ({ relays }) => relays[0]!.kill()],
    ["its replica loses the quorum", ({ proxy }) => pretend(proxy, 0, { state: "unready" })],
  ])("is closed when %s", async (_, fail) => {
    const test = await openTestProxy({ relays: 2 });
    const client = await subscribe(test);
    await fail(test);
    expect(await client.end()).toBe("");
  });

  it("gets the replies to its received commands before it is closed, and no message after the gap", async () => {
    const test = await openTestProxy();
    const client = await subscribe(test);
    await ask(client, "INCR n");
    test.links[0]!.holds = "replies";
    send(client, "INCR n; PUBLISH news late; BLPOP jobs 0; INCR n");
    await until(test.direct, "GET n", "2");
    test.links[0]!.break();
    expect(await client.end()).toMatch(/^:2\r\n:\d\r\n_\r\n:3\r\n$/);
  });

  it("stays at a slow replica, unless that replica hangs", async () => {
    const test = await openTestProxy({ relays: 2 });
    const client = await subscribe(test);
    pretend(test.proxy, 0, { state: "slow" });
    await afterChecks(test.proxy, 3);
    await ask(test.direct, "PUBLISH news hello");
    expect(await client.reply()).toBe('>["message" "news" "hello"]');
    test.limit({ patienceMs: 100 });
    expect(await client.end()).toBe("");
  });

  it("keeps its link in a pipeline whose replies exceed the limit of a session", async () => {
    const test = await openTestProxy({ server: { solo: { config: { sessionReplyBytesMax: 4000 } } } });
    const client = await subscribe(test);
    expect(await ask(client, `SETRANGE large 5000 x${"; GETEX large; GET large; INCR n".repeat(4)}`)).toMatch(/:4$/);
    expect([await ask(client, "PING"), test.links.length]).toEqual(["PONG", 1]);
  });
});

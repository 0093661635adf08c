import { createAccess } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { SubscriberReports } from "../../src/pubsub/subscriber-reports.ts";
import { ask, until } from "../proxy/open-proxy.ts";
import { openClients, openClusterClients } from "./open-clients.ts";
import { openTestServer, type TestServerOptions } from "./open-server.ts";

describe("messages", () => {
  it("reach the subscribers of all replicas in one order", async () => {
    const { clients } = await openClusterClients(5);
    const [one, two, three, publisher, other] = clients as [RespClient, RespClient, RespClient, RespClient, RespClient];
    expect(await one.run("SUBSCRIBE", "news")).toBe('["subscribe" "news" :1]');
    expect(await two.run("PSUBSCRIBE", "n*")).toBe('["psubscribe" "n*" :1]');
    expect(await three.run("SSUBSCRIBE", "news")).toBe('["ssubscribe" "news" :1]');
    expect(await publisher.run("PUBSUB", "NUMSUB", "news")).toBe('["news" :1]');
    expect(await publisher.run("PUBLISH", "news", "first")).toBe(":2");
    for (const client of [publisher, other])
      client.send(...Array.from({ length: 10 }, (_, nth) => ["PUBLISH", "news", `${nth}`]));
    await Promise.all([publisher.replies(10), other.replies(10)]);
    expect(await other.run("PUBLISH", "news", "last")).toBe(":2");
    expect(await other.run("SPUBLISH", "news", "shard")).toBe(":1");
    const seen = async (client: RespClient) => {
      const messages: string[] = [];
      while (!messages.at(-1)?.includes('"last"')) messages.push(await client.reply());
      return messages.map((message) => message.split(" ").at(-1));
    };
    const left = await seen(one);
    const right = await seen(two);
    expect(left.slice(-21)).toEqual(right.slice(-21));
    expect(await three.reply()).toBe('["smessage" "news" "shard"]');
  });

  it("of a transaction are sent only if it is applied", async () => {
    const { clients } = await openClients(2);
    const [subscriber, publisher] = clients as [RespClient, RespClient];
    await subscriber.run("SUBSCRIBE", "a");
    publisher.send(["MULTI"], ["PUBLISH", "a", "never"], ["DISCARD"]);
    await publisher.replies(3);
    await waitUntil(async () => (await publisher.run("PUBSUB", "NUMSUB", "a")) === '["a" :1]');
    publisher.send(["MULTI"], ["PING"], ["PUBLISH", "a", "once"], ["PUBLISH", "b", "x"], ["INCR", "n"], ["EXEC"]);
    expect((await publisher.replies(6)).at(-1)).toBe("[PONG :1 :0 :1]");
    expect(await subscriber.reply()).toBe('["message" "a" "once"]');
  });

  it("tell about new keys on request", async () => {
    const { connect } = await openTestServer();
    const subscriber = await connect();
    const writer = await connect();
    await writer.run("CONFIG", "SET", "notify-keyspace-events", "En");
    await subscriber.run("SUBSCRIBE", "__keyevent@0__:new");
    writer.send(["SET", "a", "1"], ["SET", "a", "2"], ["RPUSH", "b", "1"]);
    expect((await subscriber.replies(2)).map((message) => message.slice(-4))).toEqual(['"a"]', '"b"]']);
  });

  it("tell about keys as a parameter says that was set at another replica, and that a tenant cannot change", async () => {
    const { clients } = await openClusterClients(2);
    const [subscriber, writer] = clients as [RespClient, RespClient];
    await subscriber.run("PSUBSCRIBE", "*");
    await writer.run("SET", "before", "1");
    await writer.run("CONFIG", "SET", "notify-keyspace-events", "E$");
    await writer.run("SET", "after", "1");
    expect(await subscriber.reply()).toBe('["pmessage" "*" "__keyevent@0__:set" "after"]');
    const admin = await (await openTestServer({ makeAccess: createAccess })).connect();
    const token = "t".repeat(32);
    await ask(
      admin,
      `ACL SETUSER default on nopass ~* &* +@all; TENANT.SET t; USER.SET t TOKEN ${token} +@all TENANT t`,
    );
    const get = "CONFIG GET notify-keyspace-events";
    expect(await ask(admin, `AUTH ${token}; CONFIG SET notify-keyspace-events Ex; ${get}; RESET; ${get}`)).toMatch(
      /^OK; OK; .*"xE"\]; RESET; .*"AKE"\]$/,
    );
  });

  it("tell about changes of keys", async () => {
    const { clients } = await openClients(2);
    const [subscriber, writer] = clients as [RespClient, RespClient];
    expect(await writer.run("CONFIG", "SET", "notify-keyspace-events", "KEA")).toBe("OK");
    await subscriber.run("PSUBSCRIBE", "__key*__:*");
    await writer.run("SET", "a", "1", "PX", "50");
    expect(await subscriber.reply()).toBe('["pmessage" "__key*__:*" "__keyspace@0__:a" "set"]');
    expect(await subscriber.reply()).toBe('["pmessage" "__key*__:*" "__keyevent@0__:set" "a"]');
    expect(await subscriber.reply()).toContain('"expired"');
  });
});

describe("the numbers of subscribers", () => {
  const untilCounted = (client: RespClient, channel: string, count: number) =>
    waitUntil(async () => (await client.run("PUBSUB", "NUMSUB", channel)).endsWith(` :${count}]`));

  it("have each change as soon as it is confirmed, also in scripts and in the subscriber's own pipeline", async () => {
    const [subscriber, publisher] = (await openClusterClients(2)).clients as [RespClient, RespClient];
    const script = "return {redis.call('PUBLISH', ARGV[1], 1), redis.call('PUBSUB', 'NUMSUB', ARGV[1])[2]}";
    await subscriber.run("HELLO", "3");
    for (let at = 0; at < 20; at++) {
      await subscriber.run("SUBSCRIBE", `c${at}`);
      expect(await publisher.run("EVAL", script, "0", `c${at}`)).toBe("[:1 :1]");
      await subscriber.reply();
      await subscriber.run("UNSUBSCRIBE");
      expect(await publisher.run("EVAL", script, "0", `c${at}`)).toBe("[:0 :0]");
    }
    expect(await ask(subscriber, "SUBSCRIBE own; PUBSUB NUMSUB own; RESET; PUBSUB NUMSUB own")).toBe(
      '>["subscribe" "own" :1]; ["own" :1]; RESET; ["own" :0]',
    );
  });

  it.each(["", "P"])("have an unconfirmed %sUNSUBSCRIBE of another client of the same replica", async (kind) => {
    const { connect, replica } = await openTestServer();
    const subscriber = await connect();
    const publisher = await connect();
    await ask(subscriber, `${kind}SUBSCRIBE a b`);
    await subscriber.reply();
    // The second report must wait for the first, so a PUBLISH could overtake it.
    replica.hold();
    subscriber.send([`${kind}UNSUBSCRIBE`, "a"]);
    await waitUntil(() => replica.submissions.length === 2);
    subscriber.send([`${kind}UNSUBSCRIBE`, "b"]);
    await waitUntil(async () => /pubsub_channels:0.*pubsub_patterns:0/s.test(await ask(publisher, "INFO stats")));
    const count = publisher.run("PUBLISH", "b", "late");
    await ask(await connect(), "PING");
    replica.release();
    expect(await count).toBe(":0");
  });

  it("do not include the earlier clients of a restarted replica, which learns those of the others", async () => {
    const { clients, cluster } = await openClusterClients(3);
    const [lost, kept, observer] = clients as [RespClient, RespClient, RespClient];
    for (const client of [lost, kept]) await client.run("SUBSCRIBE", "news");
    await untilCounted(observer, "news", 2);
    await cluster.stop(0);
    await cluster.start(0);
    await waitUntil(() => cluster.replicas.every((replica) => replica!.status().members.every(({ up }) => up)));
    await untilCounted(observer, "news", 1);
    await untilCounted(await RespClient.connect(cluster.redisPort(0)), "news", 1);
  });

  it("leave out a replica without links, and include its changes when it returns", async () => {
    const { clients, cluster } = await openClusterClients(2);
    const [subscriber, observer] = clients as [RespClient, RespClient];
    await subscriber.run("SUBSCRIBE", "old");
    await untilCounted(observer, "old", 1);
    cluster.links.isolate(0);
    await untilCounted(observer, "old", 0);
    await subscriber.run("UNSUBSCRIBE", "old");
    await subscriber.run("SUBSCRIBE", "new");
    cluster.links.rejoin(0);
    await untilCounted(observer, "new", 1);
    observer.send(["MULTI"], ["PUBSUB", "CHANNELS"], ["EXEC"]);
    expect((await observer.replies(3))[2]).toBe('[["new"]]');
  });

  it("arrive for more channels than one report holds", async () => {
    const [subscriber, observer] = (await openClusterClients(2)).clients as [RespClient, RespClient];
    const names = Array.from({ length: 200 }, (_, nth) => `${nth}`.padEnd(1000, "x"));
    subscriber.send(["SUBSCRIBE", ...names, "__proto__"]);
    await untilCounted(observer, "__proto__", 1);
    subscriber.close();
    await waitUntil(async () => (await observer.run("PUBSUB", "CHANNELS")) === "[]");
  });
});

describe("a replica with expensive patterns", () => {
  /**
   * A long channel name. Matching it against one of the test's expensive subscription patterns takes 250,000 comparisons of
   * characters.
   */
  const CHANNEL = "a".repeat(1000);
  const FLOOD = "for n = 1, ARGV[2] do redis.call('PUBLISH', ARGV[1], n) end";

  async function subscribe(count: number, deliveryMs: number) {
    const { connect, refusals } = await openTestServer({ limits: { deliveryMs } });
    const subscriber = await connect();
    const other = await connect();
    subscriber.send(["PSUBSCRIBE", "*", ...Array.from({ length: count }, (_, nth) => `*${"a".repeat(500)}${nth}`)]);
    await subscriber.replies(count + 1);
    return { subscriber, other, refusals };
  }

  it("delivers all messages in order before it ends a subscription", async () => {
    const { subscriber, other } = await subscribe(10, 600_000);
    await other.run("EVAL", FLOOD, "0", CHANNEL, "20");
    subscriber.send(["PUNSUBSCRIBE", "*"]);
    for (let nth = 1; nth <= 20; nth++) expect(await subscriber.reply()).toContain(` "${nth}"]`);
    expect(await subscriber.reply()).toContain("punsubscribe");
  });

  it("serves other clients, and disconnects the subscribers when it cannot deliver", async () => {
    const { other, refusals } = await subscribe(1000, 200);
    // The delivery would take half an hour.
    expect(await other.run("EVAL", FLOOD, "0", CHANNEL, "1000")).toBe("nil");
    expect(await other.run("SET", "a", "1")).toBe("OK");
    expect(await other.run("PUBLISH", CHANNEL, "waits")).toMatch(/^:\d+$/);
    expect(refusals).toEqual(["undelivered-messages"]);
  });
});

describe("a tenant with slow patterns", () => {
  async function openTenants(options: TestServerOptions) {
    const { connect, refusals } = await openTestServer({ makeAccess: createAccess, ...options });
    const tokenOf = (name: string): string => name.padEnd(32, "0");
    async function signIn(name: string): Promise<RespClient> {
      const client = await connect();
      expect(await client.run("AUTH", tokenOf(name))).toBe("OK");
      return client;
    }
    await (await connect()).run("USER.SET", "root", "TOKEN", tokenOf("root"), "+@all");
    const root = await signIn("root");
    for (const name of ["noisy", "quiet"]) {
      await root.run("TENANT.SET", name);
      await root.run("USER.SET", name, "TOKEN", tokenOf(name), "+@all", "TENANT", name);
    }
    return { signIn, refusals };
  }

  it.each([
    { deliveryMs: 600_000, disconnected: [] },
    { deliveryMs: 200, disconnected: ["undelivered-messages"] },
  ])("neither delays nor disconnects another tenant: %o", async ({ deliveryMs, disconnected }) => {
    const { refusals, signIn } = await openTenants({ limits: { deliveryMs } });
    const slow = await signIn("noisy");
    const noisy = await signIn("noisy");
    const listener = await signIn("quiet");
    const publisher = await signIn("quiet");
    slow.send(["PSUBSCRIBE", ...Array.from({ length: 200 }, (_, nth) => `*${"a".repeat(500)}b${nth}`)]);
    await slow.replies(200);
    await listener.run("PSUBSCRIBE", "n*");
    // The delivery would take minutes.
    const flood = "for n = 1, 1000 do redis.call('PUBLISH', ARGV[1], n) end";
    expect(await noisy.run("EVAL", flood, "0", "a".repeat(1000))).toBe("nil");
    await waitUntil(() => refusals.length === disconnected.length);
    expect(await publisher.run("PUBLISH", "news", "hello")).toBe(":1");
    expect([await listener.reply(), refusals]).toEqual(['["pmessage" "n*" "news" "hello"]', disconnected]);
  });

  it("leaves memory for the subscriptions of another tenant", async () => {
    const { signIn } = await openTenants({ clientMemoryBytes: 2_000_000 });
    const noisy = await signIn("noisy");
    const quiet = await signIn("quiet");
    let reply = "";
    for (let nth = 0; !reply.includes("ERR"); nth++) reply = await noisy.run("PSUBSCRIBE", `${"a".repeat(50)}${nth}`);
    expect(reply).toContain("the subscriptions of the tenant exceed its share");
    expect(await quiet.run("PSUBSCRIBE", "a".repeat(500))).toContain(":1]");
  });
});

describe("the many subscriptions of one user", () => {
  const CHANNELS = 50 * 256;

  it.each(["begin", "end"])("delay no command of another user when they %s", async (when) => {
    const { connect, replica } = await openTestServer({ makeAccess: createAccess });
    const other = await connect();
    const greedy = await connect();
    await ask(
      other,
      "ACL SETUSER default on nopass ~* &* +@all; ACL SETUSER greedy on >secret &mine:* +@pubsub; HELLO 3",
    );
    await ask(greedy, "AUTH greedy secret");
    const names = Array.from({ length: CHANNELS }, (_, at) => `mine:${at}`);
    replica.hold();
    greedy.send(["SUBSCRIBE", ...names], ["PSUBSCRIBE", "mine:*"]);
    await until(other, "INFO stats", "pubsub_patterns:1");
    if (when === "end") {
      replica.release();
      await until(other, "PUBSUB NUMPAT", ":1");
      replica.hold();
      greedy.close();
      await until(other, "INFO stats", "pubsub_patterns:0");
    }
    const replies = ask(other, "PUBLISH news 1; SUBSCRIBE news; PUBSUB NUMSUB news; PUBSUB NUMPAT");
    replica.release();
    // The pattern is the last change in the backlog, so it is not reported yet.
    expect(await replies).toBe(`:0; >["subscribe" "news" :1]; ["news" :1]; :${when === "end" ? 1 : 0}`);
    await until(other, "PUBSUB NUMPAT", when === "end" ? ":0" : ":1");
  });
});

it("INFO shows a tenant only its own errors", async () => {
  const { connect } = await openTestServer({ makeAccess: createAccess });
  const clients = { none: await connect(), a: await connect(), b: await connect() };
  await ask(clients.none, "ACL SETUSER default on nopass ~* &* +@all");
  for (const name of ["a", "b"] as const) {
    await ask(clients.none, `TENANT.SET ${name}; USER.SET ${name} TOKEN ${name.repeat(32)} +@all TENANT ${name}`);
    await clients[name].run("AUTH", name.repeat(32));
  }
  for (const [name, client] of Object.entries(clients))
    await client.run("EVAL", `return redis.error_reply('SECRET${name} text')`, "0");
  for (const [name, client] of Object.entries(clients))
    expect((await client.run("INFO", "everything")).match(/errorstat_\w+|total_error_replies:\d+/g)).toEqual([
      "total_error_replies:1",
      `errorstat_SECRET${name}`,
    ]);
});

describe("a client with subscriptions", () => {
  it("makes only a limited number of confirmations wait, and none after it has closed", async () => {
    const { connect, replica } = await openTestServer();
    const client = await connect();
    const other = await connect();
    const { whenCounted } = SubscriberReports.prototype;
    let waiting = 0;
    const spy = vi.spyOn(SubscriberReports.prototype, "whenCounted");
    atEnd(() => spy.mockRestore());
    spy.mockImplementation(function (this: SubscriberReports, user, tenant) {
      const cancel = whenCounted.call(this, user, tenant, () => {});
      waiting++;
      return () => {
        waiting--;
        cancel?.();
      };
    });
    replica.hold();
    client.send(...Array.from({ length: 1500 }, () => ["SUBSCRIBE", "a"]));
    await waitUntil(() => waiting >= 1024);
    await other.run("PING");
    expect(waiting).toBe(1024);
    await other.run("CLIENT", "KILL", "TYPE", "pubsub");
    await waitUntil(() => waiting === 0);
  });

  it("gets an error at the memory limit, until it ends a subscription", async () => {
    const client = await (await openTestServer({ clientMemoryBytes: 800_000 })).connect();
    const first = "a".repeat(1000);
    const second = "b".repeat(1000);
    expect(await client.run("PSUBSCRIBE", first)).toContain(":1]");
    expect(await client.run("PSUBSCRIBE", second)).toContain("subscriptions exceed the limit");
    await client.run("PUNSUBSCRIBE", first);
    expect(await client.run("PSUBSCRIBE", second)).toContain(":1]");
  });

  it("may run only some commands in RESP2, and all in RESP3", async () => {
    const { clients } = await openClients(1);
    const [client] = clients as [RespClient];
    client.send(["SUBSCRIBE", "a", "b"], ["GET", "a"], ["PING"], ["UNSUBSCRIBE"], ["GET", "a"]);
    const replies = await client.replies(7);
    expect(replies.slice(0, 2)).toEqual(['["subscribe" "a" :1]', '["subscribe" "b" :2]']);
    expect(replies[2]).toContain("Can't execute 'get'");
    expect(replies.slice(3)).toEqual(['["pong" ""]', '["unsubscribe" "a" :1]', '["unsubscribe" "b" :0]', "nil"]);
  });
});

it("CLIENT TRACKING refuses too many prefixes, and invalidates the oldest key at the memory limit", async () => {
  const client = await (await openTestServer({ clientMemoryBytes: 100_000 })).connect();
  const prefixes = Array.from({ length: 257 }, (_, nth) => ["PREFIX", `${nth}:`]).flat();
  await client.run("HELLO", "3");
  expect(await client.run("CLIENT", "TRACKING", "ON", "BCAST", ...prefixes)).toContain("256 prefixes");
  await client.run("CLIENT", "TRACKING", "ON");
  await client.run("EXISTS", ...Array.from({ length: 250 }, (_, nth) => `key${nth}`));
  expect(await client.reply()).toMatch(/invalidate.*"key0"/);
});

// Permissions of reads without the log, and of connections that get data without a command for each.
import { RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";
import { openTestServer } from "./open-server.ts";

const tokenOf = (name: string): string => name.padEnd(32, "0");
const setUser = (name: string, rules: string): string[] => [
  ...["USER.SET", name, "TOKEN", tokenOf(name)],
  ...rules.split(" "),
];

async function signedIn(connecting: Promise<RespClient>, name: string): Promise<RespClient> {
  const client = await connecting;
  expect(await client.run("HELLO", "3", "AUTH", name, tokenOf(name))).not.toMatch(/^-/);
  return client;
}

async function withAnn(rules: string) {
  const { connect } = await openTestServer({ makeAccess: createTestAccess });
  await (await connect()).run(...setUser("root", "+@all"));
  const root = await signedIn(connect(), "root");
  await root.run(...setUser("ann", rules));
  return { connect, root, ann: await signedIn(connect(), "ann") };
}

/**
 * Asserts that the server has closed this client's connection, and has not sent it the text "classified", which the test puts
 * into data that the client may not see.
 */
async function expectDisconnected(client: RespClient): Promise<void> {
  client.send(["QUIT"]);
  expect(await client.end()).not.toMatch(/classified|\+OK|NOAUTH/);
}

async function writeClassified(root: RespClient): Promise<void> {
  await root.run("PUBLISH", "news", "classified");
  await root.run("RPUSH", "classified", "job");
}

const STREAMS = ["MONITOR", "SUBSCRIBE news", "PSUBSCRIBE *", "CLIENT TRACKING ON BCAST"];

describe("a cluster with users", () => {
  it("checks the scripts of reads, and ends the streams and waits of a user whom another replica removes", async () => {
    const cluster = await startCluster({ durability: "memory", redis: {} });
    const connect = (index: number): Promise<RespClient> => RespClient.connect(cluster.redisPort(index));
    await (await connect(1)).run(...setUser("root", "+@all"));
    const near = await signedIn(connect(1), "root");
    await near.run(...setUser("ann", "+@all -keys"));
    const reader = await signedIn(connect(1), "ann");
    for (const consistency of ["READWRITE", "READONLY"]) {
      await reader.run(consistency);
      expect(await reader.run("EVAL_RO", "return redis.call('KEYS', '*')", "0")).toMatch(/^-ERR The user executing/);
    }
    const waiting = await signedIn(connect(1), "ann");
    waiting.send(["BLPOP", "classified", "0"]);
    await waitUntil(async () => (await near.run("INFO", "clients")).includes("blocked_clients:1"));
    const streams: RespClient[] = [];
    for (const line of STREAMS) {
      streams.push(await signedIn(connect(1), "ann"));
      await streams.at(-1)!.run(...line.split(" "));
    }
    const far = await connect(0);
    await waitUntil(async () => (await far.run("AUTH", tokenOf("root"))) === "OK");
    expect(await far.run("USER.DROP", "ann")).toBe(":1");
    await near.run("DBSIZE");
    await writeClassified(near);
    expect(await waiting.reply()).toMatch(/^-NOPERM the user was removed or changed/);
    for (const client of streams) await expectDisconnected(client);
    expect(await near.run("LLEN", "classified")).toBe(":1");
  });
});

describe("a subscriber", () => {
  it.each(["OFF", "RESET", "-@pubsub", "NOTOKENS"])("is disconnected by USER.SET %s", async (change) => {
    const { ann, root } = await withAnn("+@pubsub");
    await ann.run("SUBSCRIBE", "news");
    root.send(["USER.SET", "ann", ...change.split(" ")], ["PUBLISH", "news", "classified"]);
    await root.replies(2);
    await expectDisconnected(ann);
  });

  it("stays connected if its user gains a permission and a token, and if another user is removed", async () => {
    const { ann, root } = await withAnn("+@pubsub");
    await ann.run("SUBSCRIBE", "news");
    await root.run("USER.SET", "ann", "+@write", "TOKEN", tokenOf("new"));
    await root.run(...setUser("bob", "+@read"));
    await root.run("USER.DROP", "bob");
    await root.run("PUBLISH", "news", "hello");
    expect(await ann.reply()).toContain("hello");
  });

  it("is disconnected with the user of its subscription, also after AUTH as another user", async () => {
    const { ann, root } = await withAnn("+@pubsub");
    await root.run(...setUser("bob", "+@connection"));
    await ann.run("SUBSCRIBE", "news");
    await ann.run("AUTH", tokenOf("bob"));
    await root.run("USER.DROP", "ann");
    await writeClassified(root);
    await expectDisconnected(ann);
  });

  it("that has not signed in is disconnected when the first user is created", async () => {
    const { connect } = await openTestServer({ makeAccess: createTestAccess });
    const stranger = await connect();
    const root = await connect();
    await stranger.run("SUBSCRIBE", "news");
    await root.run(...setUser("root", "+@all"));
    await root.run("AUTH", tokenOf("root"));
    await writeClassified(root);
    await expectDisconnected(stranger);
  });
});

describe("CLIENT TRACKING", () => {
  it("is not among the first rules of a user", async () => {
    const { ann, root } = await withAnn("+@write");
    expect(await ann.run("CLIENT", "TRACKING", "ON", "BCAST")).toMatch(/^-NOPERM/);
    await root.run("USER.SET", "ann", "+client|tracking");
    expect(await ann.run("CLIENT", "TRACKING", "ON", "BCAST")).toBe("OK");
  });

  it("sends nothing to the target of a redirection after its user is removed", async () => {
    const { ann, connect, root } = await withAnn("+@read");
    const tracker = await signedIn(connect(), "root");
    await tracker.run("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", (await ann.run("CLIENT", "ID")).slice(1));
    await root.run("USER.DROP", "ann");
    await writeClassified(root);
    await expectDisconnected(ann);
  });
});

describe("WATCH", () => {
  it("needs no permission for the change log", async () => {
    const { ann } = await withAnn("+@string");
    ann.send(["SET", "a", "1"], ["WATCH", "a"], ["MULTI"], ["INCR", "a"], ["EXEC"], ["WATCH", "a"]);
    expect(await ann.replies(6)).toEqual(["OK", "OK", "OK", "QUEUED", "[:2]", "OK"]);
  });
});

it("a token signs in with the name default, which clients of RESP3 send, and with no name of another user", async () => {
  const { connect } = await openTestServer({ makeAccess: createTestAccess });
  const client = await connect();
  await client.run(...setUser("root", "+@all"));
  expect(await client.run("HELLO", "3", "AUTH", "ann", tokenOf("root"))).toMatch(/^-WRONGPASS/);
  expect(await client.run("HELLO", "3", "AUTH", "default", tokenOf("ann"))).toMatch(/^-WRONGPASS/);
  expect(await client.run("HELLO", "3", "AUTH", "default", tokenOf("root"))).toContain('"proto" :3');
  expect(await client.run("ACL", "WHOAMI")).toBe('"root"');
});

it("a comparison of a value needs the permission to read its key", async () => {
  const { connect } = await openTestServer({ makeAccess: createTestAccess });
  const client = await connect();
  await client.run("ACL", "SETUSER", "ann", "on", ">secret", "%W~*", "+@all");
  await client.run("AUTH", "ann", "secret");
  const replies = [];
  for (const line of ["SET a 1 IFEQ 1", "SET a 1 IFNE 1", "DELEX a IFNE 1", "DELIFEQ a 1", "HGETEX a FIELDS 1 f"])
    replies.push(await client.run(...line.split(" ")));
  expect(replies.filter((reply) => !reply.startsWith("-NOPERM"))).toEqual([]);
  expect([await client.run("MSETEX", "1", "a", "1"), await client.run("DELEX", "a")]).toEqual([":1", ":1"]);
});

it("a user without a rule for SENTINEL gets addresses, and a client without a user does not", async () => {
  const { connect } = await openTestServer({ makeAccess: createTestAccess });
  await (await connect()).run(...setUser("root", "+@all"));
  await (await signedIn(connect(), "root")).run(...setUser("ann", "+@read"));
  const ask = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "quorate"];
  expect(await (await signedIn(connect(), "ann")).run(...ask)).toContain("127.0.0.1");
  expect(await (await connect()).run(...ask)).toMatch(/^-NOAUTH/);
});

// `@quorate/client/feeds` against real replicas, and the code of docs/feeds.md.
import { readFileSync } from "node:fs";
import { atEnd } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { beforeAll, expect, it } from "vitest";
import { type FeedPage, feedsOf } from "../src/feeds/index.ts";
import { cmd, connect } from "../src/index.ts";
import { FakeCluster } from "./fake-cluster.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ http: {} });
});

function open(of: Pick<Cluster, "httpUrl"> = cluster, replicas = [0, 1, 2]) {
  const client = connect(replicas.map((index) => of.httpUrl(index)));
  atEnd(() => client.close());
  return { client, feeds: feedsOf(client) };
}

const printed = ({ transactions }: FeedPage): string[] =>
  transactions.map((changes) => changes.map(({ args, command, key }) => [command, key, ...args].join(" ")).join("; "));

it("the code of docs/feeds.md prints what its comments show", async () => {
  const page = readFileSync(new URL("../../../docs/feeds.md", import.meta.url), "utf8");
  const code = /^```ts\n(.*?)^```$/ms.exec(page)![1]!.replace(/^import .*$/gm, "");
  const lines: string[] = [];
  const run = new Function("client", "console", "feedsOf", `return (async () => { ${code} })()`);
  await run(open().client, { log: (...values: unknown[]) => lines.push(values.join(" ")) }, feedsOf);
  expect(lines).toEqual([...code.matchAll(/console\.log.* \/\/ (.*)$/gm)].map(([, output]) => output));
  expect(lines).not.toEqual([]);
});

it("a feed has the options of its creation, until it is dropped", async () => {
  const { feeds } = open();
  const options = {
    prefix: Uint8Array.of(255),
    maxLength: 50,
    maxBytes: 20_000,
    whenFull: "refuse",
    ttl: false,
  } as const;
  await feeds.create("options", options);
  expect(await feeds.info("options")).toMatchObject({ ...options, state: "following", reason: null, length: 2 });
  expect(await feeds.list()).toContain("options");
  const { position } = await feeds.read("options");
  await feeds.trim("options", position);
  expect(await feeds.info("options")).toMatchObject({ length: 0, position });
  await feeds.drop("options");
  await expect(feeds.read("options", { after: position })).rejects.toThrow("there is no feed 'options'");
  await expect(feeds.read("options", { after: "7-1" })).rejects.toMatchObject({ code: "USAGE" });
});

it.each([1, 2, 5, 100])("pages of %i changes contain each transaction once and whole", async (count) => {
  const { client, feeds } = open();
  const name = `whole${count}`;
  await feeds.create(name, { prefix: `${name}:` });
  let after = (await feeds.info(name)).position;
  const written = [1, 7, 2, 1, 4].map((size, at) => Array.from({ length: size }, (_, key) => [`${name}:${key}`, at]));
  for (const pairs of written) await client.transaction({ do: pairs.map(([key, at]) => cmd.set(key!, at!)) });
  const found: string[] = [];
  for (;;) {
    const page = await feeds.read(name, { after, count });
    if (page.transactions.length === 0) break;
    found.push(...printed(page));
    after = page.position;
  }
  expect(found).toEqual(written.map((pairs) => pairs.map((pair) => `SET ${pair.join(" ")}`).join("; ")));
});

it("a read reports trimmed, deleted and replaced entries as a gap, and a restart repairs the feed", async () => {
  const { client, feeds } = open();
  await feeds.create("gaps", { prefix: "gap:", maxLength: 10 });
  const { position } = await feeds.read("gaps");
  await client.pipeline(Array.from({ length: 11 }, (_, at) => cmd.set("gap:a", at)));
  for (const after of [position, undefined])
    await expect(feeds.read("gaps", { after })).rejects.toMatchObject({ code: "GAP" });

  await feeds.restart("gaps");
  const start = await feeds.read("gaps");
  expect(printed(start)).toEqual(["RESET gap:; SET gap:a 10; READY gap:"]);
  await client.set("gap:a", "kept");
  await client.mset({ "gap:b": 1, "gap:c": 2, "gap:d": 3 });
  const { transactions } = await feeds.read("gaps", { after: start.position });
  await client.command("XDEL", "quorate:feed:gaps", transactions[1]![1]!.id);
  const before = await feeds.read("gaps", { after: start.position });
  expect(printed(before)).toEqual(["SET gap:a kept"]);
  await expect(feeds.read("gaps", { after: before.position })).rejects.toThrow(/entry \d+ of the feed 'gaps' is lost/);

  await feeds.drop("gaps");
  await feeds.create("gaps", { prefix: "gap:" });
  await expect(feeds.read("gaps", { after: position })).rejects.toThrow("was replaced");
});

it("a client cannot add an entry to a feed", async () => {
  const { client, feeds } = open();
  await feeds.create("forged", { prefix: "forged:" });
  const { position: after } = await feeds.read("forged");
  const fields = "command DEL key forged:a last 1".split(" ");
  await expect(client.command("XADD", "quorate:feed:forged", "*", ...fields)).rejects.toThrow("only a feed may write");
  await client.set("forged:a", "1");
  expect(printed(await feeds.read("forged", { after }))).toEqual(["SET forged:a 1"]);
});

it("a read-only user reads the mark STOP and then gets STOPPED when the owner of the feed is disabled", async () => {
  const own = await startCluster({ replicas: 1, http: {} });
  const tokenOf = (name: string): string => name.padEnd(32, "-");
  const as = (name: string) => {
    const client = connect([own.httpUrl(0)], { token: tokenOf(name) });
    atEnd(() => client.close());
    return client;
  };
  const words = ["USER.SET", "root", "TOKEN", tokenOf("root"), "+@all"];
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ words }) };
  expect((await fetch(`${own.httpUrl(0)}/v1/commands`, request)).status).toBe(200);
  const root = as("root");
  await root.command("USER.SET", "owner", "TOKEN", tokenOf("owner"), "+@all");
  await root.command("USER.SET", "reader", "TOKEN", tokenOf("reader"), "+@read");
  await feedsOf(as("owner")).create("owned", { prefix: "a" });
  await root.command("USER.SET", "owner", "OFF");
  await root.set("a", "1");
  const feeds = feedsOf(as("reader"));
  const page = await feeds.read("owned");
  expect(printed(page)).toEqual(["RESET a; READY a", "STOP a permission"]);
  await expect(feeds.read("owned", { after: page.position })).rejects.toThrow("has stopped (permission)");
  const headers = { authorization: `Bearer ${tokenOf("root")}` };
  const explain = async () => await (await fetch(`${own.httpUrl(0)}/v1/explain`, { headers })).text();
  await expect.poll(explain).toContain("1 feed has stopped");
  await feedsOf(root).restart("owned");
  await expect.poll(explain).not.toContain("feed-stopped");

  // The mark does not complete the transaction of a deferred key, which waits for steps of its tenant.
  await root.command("TENANT.SET", "shop");
  for (const name of ["ann", "web"])
    await root.command("USER.SET", name, "TOKEN", tokenOf(name), "+@all", "TENANT", "shop");
  const web = as("web");
  await feedsOf(as("ann")).create("owned", { prefix: "a" });
  await web.command("SETRANGE", "large", 1_000_000, "x");
  const { position: after } = await feedsOf(web).read("owned");
  await root.command("SETTING.SET", "step-limit", 20_000);
  await root.command("TENANT.SET", "shop", "STEPS", 10);
  await web.command("RENAME", "large", "a");
  await root.command("USER.SET", "ann", "OFF");
  await root.command("TENANT.SET", "shop", "STEPS", 0);
  await web.set("a", "1");
  await expect(feedsOf(web).read("owned", { after })).rejects.toThrow("has stopped (permission)");
});

it("a read returns fewer changes if their values exceed a reply", async () => {
  const small = await FakeCluster.start(1, { replyBytesMax: 20_000 });
  atEnd(() => small.stop());
  const { client, feeds } = open({ httpUrl: (index) => small.urls[index]! }, [0]);
  await feeds.create("large", { prefix: "large" });
  const { position: after } = await feeds.info("large");
  await client.pipeline(Array.from({ length: 70 }, () => cmd.set("large", "x".repeat(1000))));
  const { length } = (await feeds.read("large", { after })).transactions;
  expect(length).toBeGreaterThan(0);
  expect(length).toBeLessThan(70);
});

it.each([0, 1])("a read waits for the next change, with a Byzantine bound of %i", async (byzantine) => {
  const { client, feeds } =
    byzantine === 0 ? open() : open(await startCluster({ replicas: 4, byzantine, http: {} }), [0, 1, 2, 3]);
  await feeds.create("waits", { prefix: "waits:" });
  const { position: after } = await feeds.read("waits");
  expect(await feeds.read("waits", { after, waitMs: 20 })).toEqual({ transactions: [], position: after });
  const waiting = feeds.read("waits", { after, waitMs: 60_000 });
  await client.after("later", 1200, cmd.set("waits:a", Uint8Array.of(255)));
  expect((await waiting).transactions).toMatchObject([[{ command: "SET", args: [Uint8Array.of(255)] }]]);
});

it("a deferred key arrives in the transaction that has changed it", async () => {
  const { client, feeds } = open(await startCluster({ http: {} }));
  // The last feed has the smallest share of a command's limits.
  for (let at = 1; at < 16; at++) await feeds.create(`other${at}`, { prefix: "other:" });
  await feeds.create("last", { prefix: "large:" });
  for (let at = 0; at < 8; at++) await client.rpush("outside", "x".repeat(256 * 1024));
  const after = (await feeds.info("last")).position;
  await client.transaction({ do: [cmd.rename("outside", "large:list"), cmd.set("large:mark", 1)] });
  const { transactions } = await feeds.read("last", { after, count: 2, waitMs: 60_000 });
  const commands = transactions.map((changes) => [...new Set(changes.map(({ command }) => command))]);
  expect(commands).toEqual([["DEFER", "DEL", "SET", "RPUSH", "READY"]]);
});

// Real replicas: Redis clients, `@quorate/client/search`, and the page docs/search.md.
import { readFileSync } from "node:fs";
import { connect } from "@quorate/client";
import * as entry from "@quorate/client/search";
import { importRedis } from "@quorate/redis";
import { atEnd, RespClient, scaled } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { beforeAll, expect, it } from "vitest";

const { documentsOf, escapeQuery, searchOf, vectorBytes } = entry;
const PAIRS = scaled({ small: 50, all: 50, long: 10_000 });
const CLIENTS = 10;

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ redis: {}, http: {} });
});

function openClient() {
  const client = connect([0, 1, 2].map((index) => cluster.httpUrl(index)));
  atEnd(() => client.close());
  return client;
}

it(`no search misses a write through another replica, in ${PAIRS} pairs`, { timeout: 1_200_000 }, async () => {
  const connectAll = () => Promise.all([0, 1, 2].map((index) => RespClient.connect(cluster.redisPort(index))));
  await (await connectAll())[0]!.run(..."FT.CREATE pairs PREFIX 1 pair: SCHEMA text TEXT".split(" "));
  let found = 0;
  const runPairs = async (first: number): Promise<void> => {
    const clients = await connectAll();
    for (let pair = first; pair < PAIRS; pair += CLIENTS) {
      const writer = clients[pair % 3]!;
      const reader = clients[(pair + 1 + (pair % 2)) % 3]!;
      await writer.run("HSET", `pair:${first}`, "text", `client${first} word${pair}`);
      // The second word finds the key only if the index still has the text before.
      const query = `(client${first} word${pair} -word${pair - CLIENTS + PAIRS * Number(pair < CLIENTS)})`;
      expect(await reader.run("FT.SEARCH", "pairs", query, "NOCONTENT")).toBe(`[:1 "pair:${first}"]`);
      found++;
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, (_, first) => runPairs(first)));
  expect(found).toBe(PAIRS);
});

it("a search has the form of each protocol, also in a transaction", async () => {
  const client = await RespClient.connect(cluster.redisPort(0));
  const lines = [
    "FT.CREATE forms PREFIX 1 form: SCHEMA a TAG",
    "MULTI",
    "HSET form:1 a b",
    "FT.SEARCH forms @a:{b}",
    "EXEC",
  ];
  client.send(...lines.map((line) => line.split(" ")));
  expect((await client.replies(5)).at(-1)).toBe('[:1 [:1 "form:1" ["a" "b"]]]');
  await client.run("HELLO", "3");
  expect(await client.run("FT.SEARCH", "forms", "*")).toContain(
    '"results" [{"id" "form:1" "extra_attributes" {"a" "b"} "values" []}] "total_results" :1',
  );
  expect(await client.run("MODULE", "LIST")).toMatch(/"ReJSON".*"search"/);
});

it("the typed methods write documents and find them", async () => {
  const client = openClient();
  const documents = documentsOf(client);
  const search = searchOf(client);
  const fields = {
    name: { type: "text" },
    tags: { type: "tag" },
    n: { type: "numeric" },
    v: { type: "vector", dimensions: 2, metric: "l2" },
  } as const;
  await search.createIndex("typed", { on: "json", prefixes: ["typed:"], fields });
  await search.setAlias("current", "typed");
  expect(await documents.set("typed:1", { name: "Café (old)", tags: ["a"], n: 1, v: [1, 0] })).toBe(true);
  expect(await documents.set("typed:1", {}, { only: "new" })).toBe(false);
  await documents.set("typed:2", { n: "many" });
  await documents.merge("typed:1", { extra: true });
  expect([await documents.increment("typed:1", "$.n", 1.5), await documents.append("typed:1", "$.tags", "b")]).toEqual([
    [2.5],
    [2],
  ]);
  expect([
    await documents.delete("typed:1", "$.extra"),
    await documents.select("typed:1", "$.tags[*]"),
    await documents.get("none"),
  ]).toEqual([1, ["a", "b"], null]);

  const query = `(${escapeQuery("café (old")} @tags:{b})=>[KNN 1 @v $v AS distance]`;
  expect(
    await search.search("current", query, {
      parameters: { v: vectorBytes([1, 2]) },
      fields: ["name", "distance"],
      highlight: ["<", ">"],
    }),
  ).toEqual({
    total: 1,
    isComplete: true,
    hits: [{ key: "typed:1", score: expect.any(Number), fields: { name: "<Café> (<old>)", distance: "4" } }],
  });
  expect(
    await search.aggregate("typed", "*", [
      { apply: "2 * @n", as: "twice" },
      { groupBy: [], reduce: { sum: ["SUM", "twice"] } },
    ]),
  ).toEqual([{ sum: "5" }]);
  expect(await search.info("typed")).toMatchObject({
    on: "json",
    documents: 1,
    progress: 1,
    failed: 1,
    failures: [{ key: "typed:2" }],
  });
  await search.dropIndex("typed", { deleteKeys: true });
  expect([await search.listIndexes(), await client.exists("typed:1")]).toEqual([
    expect.not.arrayContaining(["typed"]),
    0,
  ]);
});

it("an import copies documents with their expiry, and the index of the target finds them", async () => {
  const other = await startCluster({ durability: "memory", redis: {} });
  const source = await RespClient.connect(other.redisPort(0));
  const target = await RespClient.connect(cluster.redisPort(0));
  await source.run("JSON.SET", "imported:1", "$", '{"n":9007199254740993,"t":"word"}');
  await source.run("EXPIRE", "imported:1", "3600");
  await target.run(..."FT.CREATE imported ON JSON PREFIX 1 imported: SCHEMA $.t AS t TEXT".split(" "));
  const serversOf = (each: Cluster) => ({
    addresses: [{ host: "127.0.0.1", port: each.redisPort(0) }],
    tls: false,
    user: "",
    password: "",
  });
  for (const name of ["imported", "missing"]) await source.run("FT.CREATE", name, "SCHEMA", "t", "TEXT");
  // This database has no keys.
  await source.run("SELECT", "3");
  await source.run("FT.CREATE", "imported", "SCHEMA", "t", "TEXT");
  const notes: string[] = [];
  const note = (line: string) => void notes.push(line);
  await importRedis(
    { ...serversOf(other), database: undefined },
    { target: serversOf(cluster), match: undefined, replace: false, isDryRun: false, report: expect.fail, note },
    { total: 0, copied: 0, bytes: 0, kept: 0, gone: 0, failed: 0 },
  );
  expect(notes).toEqual([
    'search index "missing" in database 0 is left out; create it with FT.CREATE',
    'search index "imported" in database 3 is left out; create it with FT.CREATE',
  ]);
  expect(await target.run("FT.SEARCH", "imported", "word")).toMatch(/imported:1.*9007199254740993/);
  expect(await target.run("TTL", "imported:1")).toMatch(/^:3\d{3}$/);
});

it("the code of docs/search.md runs", async () => {
  const page = readFileSync(new URL("../../../docs/search.md", import.meta.url), "utf8");
  const code = [...page.matchAll(/^```ts\n(.*?)^```$/gms)]
    .map(([, text]) => text!.replace(/^import .*$/gm, ""))
    .join("");
  const printed: unknown[] = [];
  const run = new Function("client", "console", ...Object.keys(entry), `return (async () => { ${code} })()`);
  await run(openClient(), { log: (...values: unknown[]) => printed.push(values.join(" ")) }, ...Object.values(entry));
  expect(printed).toEqual([...code.matchAll(/console\.log.* \/\/ (.*)$/gm)].map(([, output]) => output));
});

// Indexes the documentation of this project, one document for each section, and searches it while a replica is killed.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { connect } from "@quorate/client";
import { documentsOf, searchOf } from "@quorate/client/search";
import { createLocalCluster, openServers } from "quorate";

const SECTIONS_MIN = 200;

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const client = connect(cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`));
const documents = documentsOf(client);
const search = searchOf(client);

await search.createIndex("docs", {
  on: "json",
  prefixes: ["section:"],
  language: "chinese",
  fields: {
    title: { type: "text", weight: 5 },
    text: { type: "text" },
    page: { type: "tag" },
    lines: { type: "numeric" },
  },
});

const folder = new URL("../../docs/", import.meta.url);
for (const page of readdirSync(folder).filter((name) => name.endsWith(".md"))) {
  const sections = readFileSync(new URL(page, folder), "utf8").split(/^#{1,3} /m);
  const writes = sections.slice(1).map((section, at) => {
    const [title, ...lines] = section.trim().split("\n");
    return documents.set(`section:${page}:${at}`, { page, title, text: lines.join(" "), lines: lines.length });
  });
  await Promise.all(writes);
}
const indexed = (await search.info("docs")).documents;
console.log(`The index has ${indexed} sections.`);
assert.ok(indexed >= SECTIONS_MIN);

async function show(query: string): Promise<readonly string[]> {
  const { hits, total } = await search.search("docs", query, {
    count: 2,
    highlight: ["«", "»"],
    passageWords: 12,
    fields: ["page", "title", "text"],
  });
  console.log(`\n${query}: ${total} found`);
  for (const { fields } of hits) console.log(`  ${fields["page"]}, ${fields["title"]}\n    ${fields["text"]}`);
  assert.ok(total > 0);
  return hits.map(({ key }) => key);
}

const before = await show('"lost disk"');
await show("encrypt* backup -@page:{encryption.md}");

// Searches continue while the replica dies, because the client retries a failed search on another replica.
const killed = cluster.kill(0);
console.log("\nA replica is killed.");
assert.deepEqual(await show('"lost disk"'), before);
await killed;

await documents.set("section:note", {
  page: "note",
  title: "A new note",
  text: "每个副本都接受写入。Every replica accepts writes.",
});
assert.deepEqual(await show("副本 accepting @page:{note}"), ["section:note"]);

console.log("\nThe pages with most sections about quorums:");
const pages = await search.aggregate("docs", "quorum", [
  { groupBy: ["page"], reduce: { sections: ["COUNT"] } },
  { sortBy: "sections", descending: true },
  { count: 3 },
]);
for (const { page, sections } of pages) console.log(`  ${page}: ${sections}`);

await client.close();
await cluster.close();

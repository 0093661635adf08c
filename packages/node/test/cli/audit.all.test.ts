// `quorate audit` and `@quorate/client/audit` against real replicas.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cmd, connect } from "@quorate/client";
import { auditOf, verifyAudit } from "@quorate/client/audit";
import { createVerifier, receiptsOf } from "@quorate/client/receipts";
import { atEnd, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { newGenesis, printGenesis } from "../../src/config/genesis-file.ts";
import { consoleExamples, outputPattern } from "./console-examples.ts";
import { run } from "./run.ts";

const [ROOT, ANN, AUDITOR] = ["r", "a", "u"].map((letter) => `SECRET${letter.repeat(26)}`) as [string, string, string];

async function open(replicas = 1) {
  const cluster = await startCluster({ http: {}, redis: {}, replicas });
  const folder = temporaryDirectory("audit");
  const genesis = join(folder, "genesis.json");
  writeFileSync(genesis, printGenesis(cluster.genesis));
  return { cluster, folder, genesis, verifier: await createVerifier(printGenesis(cluster.genesis)) };
}

it("an export verifies offline, and not with a changed, removed, added or reordered entry", async () => {
  const { cluster, folder, genesis, verifier } = await open(3);
  await cluster.replace(0);
  const root = await RespClient.connect(cluster.redisPort(1));
  await root.run("USER.SET", "root", "TOKEN", ROOT, "+@all");
  await root.run("AUTH", ROOT);
  await root.run("USER.SET", "ann", "TOKEN", ANN, "+@read");
  await root.run("USER.SET", "auditor", "TOKEN", AUDITOR, "+@audit", "+@receipt", "+@session");
  const client = connect(cluster.httpUrl(2), { token: ROOT });
  atEnd(() => client.close());
  const audit = auditOf(client);
  expect([await audit.addRule({ pattern: "价*" }), await audit.rules()]).toEqual([true, [{ pattern: "价*" }]]);
  for (const key of ["价1", "价2", "other"]) await client.set(key, "SECRET");

  // Servers refuse these before the log.
  const ann = await RespClient.connect(cluster.redisPort(1));
  await ann.run("USER.DROP", "root");
  await ann.run("AUTH", ANN);
  for (const line of [
    "USER.SET ann PASSWORD SECRET",
    "ACL SETUSER ann >SECRET",
    "CONFIG SET requirepass SECRET",
    "SET other SECRET",
    "AUDIT.READ admin 0",
  ])
    expect(await ann.run(...line.split(" "))).toContain("NOPERM");
  await ann.run("TXN", "THEN", "3", "SET", Buffer.from("价1").toString("latin1"), "SECRET");
  await waitUntil(async () => (await audit.read("refused")).entries.length === 4);
  const { entries } = await audit.read("refused", { match: "ANN" });
  expect(
    entries.map(({ args, command, member, user, via }) => [user, member, via, command, ...args].join(" ")),
  ).toEqual([
    "ann r2 server USER.SET ann",
    "ann r2 server USER.RULES ann",
    "ann r2 server USER.RULES default",
    "ann r2 server SET 价1",
  ]);

  const file = join(folder, "march.audit");
  const made = await run(
    "audit",
    "export",
    file,
    "--genesis",
    genesis,
    "--url",
    cluster.httpUrl(3),
    "--token",
    AUDITOR,
  );
  expect(made).toMatchObject({ code: 0, stdout: expect.stringContaining("a quorum of epoch 1 has signed it") });
  expect(
    (await run("audit", "export", `${file}2`, "--genesis", genesis, "--url", cluster.httpUrl(3), "--token", ANN)).code,
  ).toBe(6);
  const text = readFileSync(file, "utf8");
  expect(text).not.toContain("SECRET");
  expect(text).toMatch(/"MEMBERS".*"- member r1 .*"\+ member r4 /);
  const [start = "", ...lines] = text.trimEnd().split("\n");

  // A script returns the hashes of a trail without its last entry.
  const head = await receiptsOf(client, verifier).run(
    cmd.command("EVAL", `return {{'keys', 1, 0, '${"0".repeat(64)}', '${"0".repeat(64)}'}}`, 0),
  );
  const forged = JSON.stringify({ ...JSON.parse(start), receipt: head.receipt });
  await cluster.close();

  expect(JSON.parse((await run("audit", "verify", file, "--genesis", genesis, "--json")).stdout).trails).toEqual([
    { trail: "admin", entries: lines.length - 6, trimmed: 0 },
    { trail: "keys", entries: 2, trimmed: 0 },
    { trail: "refused", entries: 4, trimmed: 0 },
    { trail: "flushes", entries: 0, trimmed: 0 },
  ]);
  const renumbered = (all: readonly string[]): string[] => {
    const counts: Record<string, number> = {};
    return all.map((line) => {
      const entry = JSON.parse(line);
      return JSON.stringify({ ...entry, number: (counts[entry.trail] = (counts[entry.trail] ?? 0) + 1) });
    });
  };
  expect(renumbered(lines)).toEqual(lines);
  const variants = lines.flatMap((line, at) => {
    const next = (at + 1) % lines.length;
    return [
      lines.with(at, line.replace('"user":"', '"user":"x')),
      lines.toSpliced(at, 1),
      lines.toSpliced(at, 0, line),
      lines.with(at, lines[next]!).with(next, line),
    ];
  });
  for (const variant of [...variants, ...variants.map(renumbered)])
    await expect(verifyAudit([start, ...variant].join("\n"), verifier)).rejects.toMatchObject({ code: "UNPROVEN" });
  const disguised = JSON.stringify({ ...JSON.parse(start), ...JSON.parse(lines[0]!), user: "ann" });
  await expect(verifyAudit([disguised, ...lines].join("\n"), verifier)).rejects.toThrow("the first line");
  await expect(verifyAudit(forged, verifier)).rejects.toThrow("not for AUDIT.HEAD");

  writeFileSync(`${file}.cut`, [start, ...lines.slice(1)].join("\n"));
  expect(await run("audit", "verify", `${file}.cut`, "--genesis", genesis)).toMatchObject({
    code: 8,
    stderr: expect.stringContaining("entry 1 of the trail admin is missing or moved"),
  });
  writeFileSync(genesis, printGenesis(newGenesis(cluster.genesis)));
  expect((await run("audit", "verify", file, "--genesis", genesis)).code).toBe(8);
});

it("an export of a full trail verifies while the cluster trims it", async () => {
  const { cluster, verifier } = await open();
  const client = connect(cluster.httpUrl(0));
  atEnd(() => client.close());
  await auditOf(client).addRule({ pattern: "*" });
  // Each byte of such a key takes five in its entry.
  const key = "\x01".repeat(1000);
  const fill = (count: number) =>
    client.command("EVAL", `for i = 1, ${count} do redis.call('INCR', KEYS[1]) end`, 1, key);
  for (let round = 0; round < 7; round++) await fill(500);
  let isExporting = true;
  const writing = (async () => {
    while (isExporting) await fill(1).then(() => new Promise((resolve) => setTimeout(resolve, 20)));
  })();
  const text = await auditOf(client)
    .export(verifier)
    .finally(() => (isExporting = false));
  await writing;
  const [, keys] = (await verifyAudit(text, verifier)).trails;
  expect(keys!.trimmed).toBeGreaterThan(200);
  expect(keys!.entries[0]!.number).toBe(keys!.trimmed + 1);
  await expect(verifyAudit(text.split("\n").toSpliced(2, 1).join("\n"), verifier)).rejects.toThrow("is missing");
});

it("the commands of docs/audit.md print what the page shows", async () => {
  const { cluster, folder } = await open();
  const page = readFileSync(new URL("../../../../docs/audit.md", import.meta.url), "utf8");
  for (const { line, output } of consoleExamples(page)) {
    const [verb = "", ...words] = line.replaceAll("'", "").split(" ").slice(1);
    const located = words.map((word) => (/\.(audit|json)$/.test(word) ? join(folder, word) : word));
    const url = words[0] === "verify" ? [] : ["--url", cluster.httpUrl(0)];
    const { stdout } = await run(verb, ...(verb === "call" ? [...url, ...located] : [...located, ...url]));
    expect(stdout.replaceAll(`${folder}/`, "").trim()).toMatch(outputPattern(output));
  }
});

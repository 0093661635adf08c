// Runs the shell blocks of the guides that have no test of their own. Only hosts, ports, paths and placeholders are replaced.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freeOffset, RespClient, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { RedisServer, redisVersion } from "../../../../services/redis/test/module/compare/redis-server.ts";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { blocksOf, consoleExamples } from "./console-examples.ts";
import { openShell, readPage, type Shell } from "./page-shell.ts";

const START = "quorate start --config quorate.yaml";
const ONE_MEMBER = "quorate init --members a=10.0.0.1:9001 --dir old";
const hasTlsClient = /--tls/.test(spawnSync("redis-cli", ["--help"]).output?.join() ?? "");

/**
 * Returns the shell code blocks of a documentation page as an object, whose keys are `names` in the order of the blocks. Fails if
 * the page has more or fewer blocks than there are names.
 */
function blocks<Name extends string>(path: string, ...names: readonly Name[]): Record<Name, string> {
  const found = blocksOf(readPage(path));
  expect(found, path).toHaveLength(names.length);
  return Object.fromEntries(names.map((name, at) => [name, found[at]])) as Record<Name, string>;
}

const serverBlocks = () =>
  blocks(
    "docs/server.md",
    "build",
    "install",
    "create",
    "enable",
    "connect",
    "proxy",
    "join",
    "restore",
    "init",
    "start",
  );

const startThree = (shell: Shell, parent: string, line = START) =>
  Promise.all([..."abc"].map((name, at) => shell.serve(line, { machine: at + 1, folder: `${parent}/${name}` })));

it("the cluster of the guides for operators is examined, rebuilt, backed up and restored, and gets a spare", async () => {
  // `one-cluster.all.test.ts` runs the blocks with the name `local`.
  const page = {
    ...blocks("docs/backup.md", "backUp", "restore", "local"),
    ...blocks("docs/repair.md", "examine", "rebuild"),
  };
  const shell = await openShell();
  const { init, start } = serverBlocks();
  await shell.run(init);
  const [a, ...others] = await startThree(shell, "cluster", start);
  await shell.run("quorate call SET a kept");
  expect(await shell.run(page.examine)).toMatch(/quorum[\s\S]*"kept"$/);
  await a!.stop();
  const rebuilt = await shell.serve(page.rebuild, { folder: "cluster/a" });
  await shell.run(page.backUp);

  const [add, join] = blocks("docs/members.md", "local", "spare").spare.split("\n");
  const [TOKEN = ""] = /qj1\S+/.exec(await shell.run(add!)) ?? [];
  const spare = await shell.serve(join!, { machine: 4, names: { TOKEN }, until: /spare/ });
  await expect.poll(() => shell.run("quorate member list"), { timeout: 60_000 }).toMatch(/^ +s +spare/m);

  await Promise.all([rebuilt, spare, ...others].map(({ stop }) => stop()));
  await shell.run(page.restore);
  await startThree(shell, "restored");
  expect(await shell.run("quorate call GET a", { machine: 3 })).toBe('"kept"');
});

it.runIf(hasTlsClient)("the guide for servers gives a closed cluster, and a fourth server joins", async () => {
  // `scripts/pack.all.test.ts` builds, installs and restores. The page marks the commands for systemd and `scp` as not tested.
  const page = serverBlocks();
  const shell = await openShell();
  const copies = Object.fromEntries([..."abc"].map((name, at) => [`root@10.0.0.${at + 1}:/var/lib/quorate`, name]));
  await shell.run(page.create, { names: { scp: "cp", ...copies } });
  await startThree(shell, ".");
  expect(await shell.run(page.connect)).toMatch(/quorum[\s\S]*\nOK\n[\s\S]*OK$/);

  const [signIn] = page.connect.split("\n");
  const [, certificate] = /`(quorate certificate .*?)`/.exec(readPage("docs/server.md"))!;
  const invitation = await shell.run(`${signIn}\nquorate member add d\n${certificate}\ncp cluster/ca.crt d`);
  const names = { TOKEN: /qj1\S+/.exec(invitation)![0], "/var/lib/quorate": "d" };
  await (await shell.serve(page.join, { machine: 4, names, until: /promoted to a member/ })).stop();
  await shell.serve(START, { machine: 4, folder: "d" });
  const read = `${signIn!.replace("10.0.0.1", "10.0.0.4")}\nquorate call GET greeting`;
  expect(await shell.run(read)).toBe('"hello"');
});

it("a replica and its backup are encrypted as the guide says, and the restored cluster has the data", async () => {
  const page = blocks("docs/encryption.md", "start", "backUp", "trust");
  const shell = await openShell();
  const folder = "old/a";
  await shell.run(ONE_MEMBER);
  const plain = await shell.serve(START, { folder });
  await shell.run("quorate call SET a plain\nquorate backup sunday.backup", { folder });
  await plain.stop();
  const replica = await shell.serve(page.start, { folder });
  await shell.run(`${page.trust}\nquorate backup verify sunday.backup --encryption-file data.key`, { folder });
  await shell.run("quorate call SET a swordfish");
  await shell.run(page.backUp, { folder });
  await replica.stop();
  await shell.serve(START, { folder: `${folder}/cluster/a` });
  expect(await shell.run("quorate call GET a")).toBe('"swordfish"');
  expect(await shell.run("grep -rl swordfish .", { exitCode: 1 })).toBe("");
});

it("the commands that check a configuration print what the guide shows", async () => {
  const page = readPage("docs/configuration.md");
  const shell = await openShell();
  const folder = "cluster/a";
  await shell.run(serverBlocks().init);
  const { check } = blocks("docs/configuration.md", "check");
  expect(await shell.run(check, { folder })).toMatch(/durability.*fsync.*quorate.yaml[\s\S]*"\$schema"/);
  const misspelt = blocksOf(page, "yaml")[0]!.replace("fsync", "fsnc").replace("redis:\n  listen", "redis:\n  lisen");
  writeFileSync(join(shell.directory, folder, "quorate.yaml"), misspelt);
  for (const { line, output } of consoleExamples(page))
    expect(await shell.run(line, { folder, exitCode: EXIT.configuration })).toBe(output);
});

it.runIf(redisVersion() !== undefined)("a cluster with larger values imports Redis, and becomes a cache", async () => {
  const page = { ...blocks("docs/redis.md", "import", "cache"), ...blocks("docs/reference/redis.md", "init") };
  const shell = await openShell();
  const old = await RedisServer.start();
  await (await RespClient.connect(old.port)).run("SET", "a", "moved");
  await shell.run(page.init);
  await startThree(shell, "cluster");
  await shell.run(page.import, { names: { "old.example:6379": `127.0.0.1:${old.port}` } });
  expect(await shell.run(page.cache, { names: { 7001: `${shell.port(7000)}` } })).toBe("OK");
  const client = await RespClient.connect(shell.port(7000, 2));
  expect(await client.run("GET", "a")).toBe('"moved"');
  expect(await client.run("CONFIG", "GET", "maxmemory-policy")).toContain("allkeys-lru");
  expect(await client.run("SETRANGE", "large", `${9 * 2 ** 20}`, "x")).toBe(`:${9 * 2 ** 20 + 1}`);
});

it("quorate init takes the options and the file of the guides for TLS and the ledger", async () => {
  const page = readPage("docs/ledger.md");
  const shell = await openShell();
  writeFileSync(join(shell.directory, "ledger.json"), blocksOf(page, "json")[0]!);
  await shell.run(blocksOf(page).find((block) => block.startsWith("quorate init"))!);
  expect(await shell.run("cat cluster/d/genesis.json")).toMatch(/"chainId": ?4711/);
  expect(await (await openShell()).run(blocksOf(readPage("docs/tls.md"))[0]!)).toContain("admin.token");
});

it("two experiments of one benchmark do not differ", { timeout: 1_800_000 }, async () => {
  const [script = ""] = blocksOf(readPage("docs/performance.md")).filter((block) => block.includes("bench:diff"));
  const shell = await openShell();
  const names = Object.fromEntries(script.match(/\w+\.json/g)!.map((file) => [file, join(shell.directory, file)]));
  const folder = join(import.meta.dirname, "../../../..");
  const smaller = { "-- latency": "-- round-cost 4", "1..3": "0..0" };
  const sizes = scaled<Record<string, string>>({ small: smaller, all: smaller, long: {} });
  expect(await shell.run(script, { folder, names: { ...names, ...sizes } })).toContain("No text differs");
  expect(await shell.run("ls")).toBe("after.json\nbefore.json\nseeds.json");
});

it("the relayer of the guide serves both directions", { timeout: 900_000 }, async () => {
  const page = blocks("docs/bridge.md", "clusters", "bridge");
  const shell = await openShell();
  // The ports of the first cluster are still free.
  let offset = shell.offset;
  while (Math.abs(offset - shell.offset) < 10) offset = await freeOffset(4);
  // The lines of the page start the same verb with `npm start`.
  const names = { "npm start --": "exec quorate local" };
  const [first, second] = page.clusters.split("\n");
  const lines = [
    `${first} --port-offset ${shell.offset}`,
    second!.replace(/--port-offset 100\b/, `--port-offset ${offset}`),
  ];
  const env = { QUORATE_REDIS_LISTEN: undefined, QUORATE_HTTP_LISTEN: undefined, QUORATE_PEERS_LISTEN: undefined };
  await Promise.all(lines.map((line) => shell.serve(line, { names, env, until: /Ctrl-C/ })));
  const [signIn, deploy, relay] = page.bridge.replaceAll(":8101", `:${8001 + offset}`).split("\n");
  const [, gateways = ""] = /--gateways (\S+)/.exec(await shell.run(`${signIn}\n${deploy}`)) ?? [];
  const until = /^(?=.*1337 → 1338: 0 of 0)(?=.*1338 → 1337: 0 of 0)/s;
  await shell.serve(`${signIn}\n${relay}`, { names: { "GATEWAY_A,GATEWAY_B": gateways }, until });
});

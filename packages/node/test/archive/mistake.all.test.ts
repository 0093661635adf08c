// Follows "Undo a mistake" of docs/repair.md, and gives `quorate restore` broken archives.
import { createHash } from "node:crypto";
import { cpSync, existsSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { makeEncryptionKey, parseEncryptionKeys } from "@quorate/replica";
import { pause, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { consoleExamples } from "../cli/console-examples.ts";
import { openShell, readPage } from "../cli/page-shell.ts";
import { run } from "../cli/run.ts";
import { filesIn, madeBackups, metricOf, restore, type State, stateOf } from "./archives.ts";

const orders = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, at) => `order:${from + at}`);

it("the runbook restores each write before a mistake, and none after it", async () => {
  const folder = temporaryDirectory("backups");
  const dir = temporaryDirectory("restored");
  const cluster = await startProcessCluster({ replicas: 1, etcd: true, flags: ["--backup-directory", folder] });
  const client = await RespClient.connect(cluster.redisPort(0));
  const write = (from: number, to: number, value: string) =>
    client.run("MSET", ...orders(from, to).flatMap((key) => [key, value]));
  await write(0, 1000, "open");
  await madeBackups(cluster, 0, 1);
  await write(0, 500, "paid");
  await write(1000, 1500, "paid");
  const hash = createHash("sha256").update("swordfish").digest("hex");
  expect(await client.run("ACL", "SETUSER", "ann", "on", `#${hash}`, "+@all", "~*")).toBe("OK");
  await client.run("ETCD.TXN", "IF", "4", "a", "VERSION", "=", "0", "THEN", "3", "PUT", "/config", "swordfish");
  await client.run("SET", "large", "swordfish".repeat(500_000));
  expect(await client.run(..."FT.CREATE orders PREFIX 1 item: SCHEMA title TEXT".split(" "))).toBe("OK");
  // After an idle time, log time is older than the next command.
  await pause(300);
  const moment = new Date().toISOString();
  await pause(50);
  const ann = await RespClient.connect(cluster.redisPort(0));
  expect(await ann.run("AUTH", "ann", "swordfish")).toBe("OK");
  expect(await ann.run("FLUSHALL")).toBe("OK");
  await write(0, 10, "after the mistake");
  const lastToken = await client.run("LOCK.TRY", "lock", "old", "1000");
  const lastRevision = await client.run("ETCD.PUT", "/config", "later");
  for (const line of ["SELECT 2", "MULTI", "SET a swordfish", "DEL b\x1b", "EXEC", "INCR a"])
    await ann.run(...line.split(" "));
  await waitUntil(async () => (await metricOf(cluster.httpUrl(0), "archive_lag_seconds")) === 0, "the archive");

  const shell = await openShell();
  await shell.run("quorate init --members a=10.0.0.1:9001 --dir cluster --secure");
  const names: Record<string, string> = { "/backups": folder, "2027-01-31T12:00:00Z": moment, restored: dir };
  names["cluster"] = join(shell.directory, "cluster");
  const examples = consoleExamples(readPage("docs/repair.md"));
  const [ranges, commands, whole] = examples.map(({ line, output }) => async () => {
    const words = line.split(" ").slice(1);
    const { code, stderr, stdout } = await run(...words.map((word) => names[word] ?? word));
    expect(code, stderr).toBe(0);
    const shape = (text: string) => text.replace(/\/\S+/g, "PATH").replace(/\d+/g, "0").replace(/\s+/g, " ").trim();
    for (const shown of output.split("\n").filter((each) => each !== "…"))
      expect(shape(stderr + stdout)).toContain(shape(shown));
    return stdout;
  });
  await ranges!();
  const [, commit] = /(\d+) +ann +0 +ok +FLUSHALL/.exec(await commands!())!;
  names["1206"] = String(Number(commit) - 1);
  await whole!();
  expect(readFileSync(join(dir, "a/ca.crt"))).toEqual(readFileSync(join(shell.directory, "cluster/ca.crt")));

  const list = async (...flags: readonly string[]) =>
    (await run("archive", "commands", folder, "--seconds", "3600", ...flags)).stdout;
  const all = await list();
  expect(all + (await list("--json"))).not.toMatch(new RegExp(`swordfish|${hash}|PART`));
  expect(all).toMatch(/USER.RULES\n.*ETCD.TXN +"\/config"\n.*SET +"large"\n/);
  expect(all).toMatch(/ann +2 +ok +TXN.EXEC SET DEL +"a" "b\\x1b"\n.*ann +2 +error +INCR +"a"\n/);
  expect(await list("--key", "order:14??")).toMatch(/^.*\n.*MSET +"order:1000" .* and 497 more\n$/);
  expect(await list("--user", "ann", "--command", "del")).toMatch(/^.*\n.*TXN.*\n$/);
  expect(await list("--around", commit!, "--limit", "1")).toMatch(/^.*\n.*FLUSHALL\n$/);

  const byTime = temporaryDirectory("restored");
  const plain = await run("restore", folder, "--until", moment, "--members", "a=127.0.0.1:1", "--dir", byTime);
  expect(plain.stderr).toMatch(/^warning: .* without TLS.*\n.*--secure --authority/m);
  for (const made of [dir, byTime]) {
    const copy = await startProcessCluster({ replicas: 1, backup: join(made, "a/initial-state") });
    const reader = await RespClient.connect(copy.redisPort(0));
    const expected = orders(0, 1500).map((_, at) => (at >= 500 && at < 1000 ? '"open"' : '"paid"'));
    expect(await reader.run("MGET", ...orders(0, 1500))).toBe(`[${expected.join(" ")}]`);
    expect(await reader.run("DBSIZE")).toBe(":1501");
    const numberIn = (reply: string): number => Number(/:(\d+)/.exec(reply)![1]);
    expect(numberIn(await reader.run("LOCK.TRY", "lock", "new", "1000"))).toBeGreaterThan(numberIn(lastToken));
    expect(numberIn(await reader.run("ETCD.PUT", "/other", "1"))).toBeGreaterThan(numberIn(lastRevision));
  }

  // The copy goes to a secure cluster that has the keys from after the mistake.
  const [second, variables, copy] = examples.slice(3);
  const printed = await shell.run(second!.line, { names: { 1206: names["1206"], "/backups": folder } });
  expect(printed.match(/warning.*/g)).toEqual([expect.stringContaining("had scheduled backups")]);
  const start = "quorate start --config quorate.yaml";
  await Promise.all([
    shell.serve(start, { folder: "cluster/a" }),
    shell.serve(start, { folder: "second/a", machine: 4 }),
  ]);
  const signedIn = (line: string, exitCode = 0) => shell.run(`${variables!.line}\n${line}`, { exitCode });
  const call = (words: string) => signedIn(`quorate call --url https://10.0.0.1:8001 ${words}`);
  await call(`MSET ${orders(0, 10).join(" later ")} later`);
  const token = "t".repeat(32);
  const inSecond = (words: string, secret = "$(cat second/admin.token)") =>
    signedIn(`QUORATE_TOKEN="${secret}" quorate call --url https://10.0.0.4:8001 ${words}`);
  for (const words of ["TENANT.SET shop", `USER.SET mover TOKEN ${token} +@all TENANT shop`])
    await Promise.all([call(words), inSecond(words)]);
  await inSecond("SET order:1 private", token);
  expect(await signedIn(copy!.line.replace(/^.*?quorate/, "quorate"), EXIT.unavailable)).toContain("Set REDISCLI_AUTH");
  expect(await signedIn(`QUORATE_TOKEN= ${copy!.line}`, EXIT.unavailable)).toContain("set QUORATE_TOKEN");
  const output = await signedIn(copy!.line);
  for (const shown of copy!.output.split("\n").filter((each) => each !== "…")) expect(output).toContain(shown);
  expect(await call("MGET order:9 order:10 order:500 large")).toBe('1) "later"\n2) "paid"\n3) "open"\n4) (nil)');
  const asTenant = await signedIn(
    copy!.line.replace(/^.*?quorate/, `REDISCLI_AUTH=${token} QUORATE_TOKEN=${token} quorate`),
  );
  expect(asTenant).toContain("copied 1 of 1 keys");
  expect(asTenant).not.toContain("left out");
});

describe.each(["plain", "encrypted"] as const)("a %s archive", (kind) => {
  const key = makeEncryptionKey();
  const keys = kind === "plain" ? undefined : parseEncryptionKeys(key);
  const keyFlags = kind === "plain" ? [] : ["--encryption-command", `echo ${key}`];
  let original = "";
  let foreign = "";
  /** The states at the ends of the archive's files 1 to 3. */
  const states: State[] = [];

  /** Makes an archive with one file for each run of a replica. */
  async function makeArchive(runs: number, ends: State[]): Promise<string> {
    const folder = temporaryDirectory("backups");
    const cluster = await startProcessCluster({ replicas: 1, flags: ["--backup-directory", folder, ...keyFlags] });
    for (let count = 0; count < runs; count++) {
      if (count > 0) await cluster.start(0);
      const client = await RespClient.connect(cluster.redisPort(0));
      await client.run("SET", "first", "swordfish");
      await madeBackups(cluster, 0, 1);
      await client.run("RPUSH", "runs", "swordfish");
      ends.push(await stateOf(cluster.httpUrl(0), keys));
      await cluster.stop(0);
    }
    return folder;
  }

  beforeAll(async () => {
    [original, foreign] = await Promise.all([makeArchive(3, states), makeArchive(1, [])]);
  }, 300_000);

  function copyArchive(): { readonly folder: string; readonly files: readonly string[] } {
    const folder = temporaryDirectory("copy");
    cpSync(original, folder, { recursive: true });
    return { folder, files: filesIn(folder, ".commits") };
  }

  function flip(path: string): void {
    const bytes = readFileSync(path);
    bytes[bytes.length - 70]! ^= 1;
    writeFileSync(path, bytes);
  }

  it("continues after each orderly restart, and is restored to its newest commit", async () => {
    expect([filesIn(original, ".backup").length, filesIn(original, ".commits").length]).toEqual([1, 4]);
    expect(await restore([original, ...keyFlags], keys)).toMatchObject({ code: 0, state: states[2] });
    const isPlain = filesIn(original, ".commits").some((path) => readFileSync(path).includes("swordfish"));
    expect(isPlain).toBe(kind === "plain");
  });

  it.each<[string, (file: string, next: string) => void]>([
    ["missing", (file) => rmSync(file)],
    ["cut", (file) => truncateSync(file, readFileSync(file).length - 40)],
    ["empty", (file) => truncateSync(file)],
    ["changed", flip],
    [
      "reordered",
      (file, next) => {
        renameSync(file, `${file}.old`);
        renameSync(next, file);
        renameSync(`${file}.old`, next);
      },
    ],
    ["foreign", (file) => cpSync(filesIn(foreign, ".commits")[1]!, file)],
    [
      "foreign, and has its own name",
      (file) => {
        const other = filesIn(foreign, ".commits")[1]!;
        rmSync(file);
        cpSync(
          other,
          join(dirname(file), basename(file).replace(/-\d{4}-.*/, basename(other).replace(/^\d+-\d+/, ""))),
        );
      },
    ],
  ])("is refused with the last time that can be restored if a file is %s", async (_, damage) => {
    const { files, folder } = copyArchive();
    damage(files[2]!, files[3]!);
    const { code, stderr, written } = await restore([folder, ...keyFlags], keys);
    expect({ code, written }, stderr).toEqual({ code: EXIT.corruption, written: [] });
    expect(stderr).toMatch(new RegExp(`last time that can be restored is \\S+Z .* give --until ${states[0]!.index}\n`));
    expect((await restore([folder, "--until", String(states[0]!.index), ...keyFlags], keys)).state).toEqual(states[0]);
  });

  it("is refused if a command was changed, and the hash at the end of the file with it", async () => {
    const { files, folder } = copyArchive();
    const content = readFileSync(files[3]!).subarray(0, -32);
    content[kind === "plain" ? content.lastIndexOf("swordfish") : content.length - 30]! ^= 1;
    writeFileSync(files[3]!, Buffer.concat([content, createHash("sha256").update(content).digest()]));
    expect(await restore([folder, ...keyFlags], keys)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringMatching(kind === "plain" ? /digest of the state .* differs.*--until/ : /was changed/),
      written: [],
    });
  });

  it("is refused if its backup is of another cluster", async () => {
    const { folder } = copyArchive();
    cpSync(filesIn(foreign, ".backup")[0]!, filesIn(folder, ".backup")[0]!);
    expect(await restore([folder, ...keyFlags], keys)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringContaining("is not the backup that the archive file"),
    });
  });

  it("is refused if it is in the folder of another cluster, together with its backup", async () => {
    const { files, folder } = copyArchive();
    const member = dirname(dirname(files[0]!));
    rmSync(member, { recursive: true });
    cpSync(dirname(filesIn(foreign, ".backup")[0]!), member, { recursive: true });
    expect(await restore([folder, ...keyFlags], keys)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringContaining("is in the folder of the cluster"),
      written: [],
    });
  });

  it("is not replaced by an old backup that has a later name", async () => {
    const { folder } = copyArchive();
    const backup = filesIn(folder, ".backup")[0]!;
    cpSync(backup, join(dirname(backup), "quorate-2999-01-01T00-00-00Z.backup"));
    expect(await restore([folder, ...keyFlags], keys)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringContaining(`give --until ${states[2]!.index}`),
      written: [],
    });
  });

  it("is not replaced by a newer backup of another cluster that has no archive", async () => {
    const { files, folder } = copyArchive();
    cpSync(filesIn(foreign, ".backup")[0]!, join(dirname(dirname(files[0]!)), "quorate-2999-01-01T00-00-00Z.backup"));
    expect(await restore([folder, ...keyFlags], keys)).toMatchObject({
      code: EXIT.corruption,
      stderr: expect.stringContaining("is in the folder of the cluster"),
      written: [],
    });
  });

  it("is refused with the command for the archive of another member, even under a relative path", async () => {
    const { files, folder } = copyArchive();
    const member = dirname(dirname(files[0]!));
    const cwd = process.cwd();
    cpSync(member, `${member}-other`, { recursive: true });
    onTestFinished(() => process.chdir(cwd));
    process.chdir(folder);
    const args = [basename(dirname(member)), ...keyFlags];
    const used = /reading (\S+)/.exec((await restore(args, keys)).stderr)![1]!;
    flip(filesIn(dirname(used), ".commits")[2]!);
    const [, other] = /first try:\n +quorate restore (.*)\n/.exec((await restore(args, keys)).stderr)!;
    expect((await restore([...other!.split(" "), ...keyFlags], keys)).state).toEqual(states[2]);
  });

  it.each([
    ["2000-01-01T00:00:00Z", EXIT.notFound, "The next time that can be restored"],
    ["2999-01-01 00:00 UTC", EXIT.notFound, "The last time that can be restored"],
    ["2027-01-31T12:00:00", EXIT.usage, "a time with its zone"],
    ["2027-02-30T12:00:00Z", EXIT.usage, "a time with its zone"],
  ])("refuses --until %s", async (until, code, message) => {
    expect(await restore([original, "--until", until, ...keyFlags], keys)).toMatchObject({
      code,
      stderr: expect.stringContaining(message),
      written: [],
    });
  });

  it("moves to another key with its backup", async () => {
    const { folder } = copyArchive();
    const next = makeEncryptionKey();
    const only = ["--encryption-command", `echo ${next}`];
    expect((await restore([folder, ...only])).code).toBe(kind === "plain" ? EXIT.corruption : EXIT.configuration);
    const both = ["--encryption-command", `echo ${next}; echo ${key}`, "--plain"];
    expect((await run("encryption", "backups", ...both, ...filesIn(folder, ".backup"))).stdout).toContain("4 files");
    expect((await restore([folder, ...only], parseEncryptionKeys(next))).state).toEqual(states[2]);
  });
});

it("a replica with backup.archive false makes backups without an archive", async () => {
  const folder = temporaryDirectory("backups");
  const cluster = await startProcessCluster({
    replicas: 1,
    flags: ["--backup-directory", folder, "--backup-archive", "false"],
  });
  await (await RespClient.connect(cluster.redisPort(0))).run("SET", "a", "1");
  await madeBackups(cluster, 0, 1);
  await cluster.stop(0);
  expect(existsSync(filesIn(folder, ".backup")[0]!.replace(/backup$/, "archive"))).toBe(false);
  expect(await restore([folder])).toMatchObject({ code: 0, stderr: expect.stringContaining("has no archive") });
});

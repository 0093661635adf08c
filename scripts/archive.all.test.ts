// Builds the archive for servers, installs it as docs/server.md says, and runs its executable without Node.js on the path.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freeOffset, freePorts, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { blocksOf } from "../packages/node/test/cli/console-examples.ts";
import { openShell, readPage } from "../packages/node/test/cli/page-shell.ts";
import { followServerGuide } from "../packages/node/test/cli/server-guide.ts";
import { THREAD, THREAD_FLAGS_IN_EXECUTABLE } from "../services/ledger/src/early-recovery.ts";
import { buildArchives, HOST } from "./build/archive.ts";
import { NODE_FLAGS } from "./build/bundle.ts";
import { hashOfCounts } from "./build/counted.ts";
import NODE from "./build/node-release.json" with { type: "json" };

const TEST_MS = 900_000;
const POLL = { timeout: 120_000, interval: 200 };
const env = { PATH: "" };

describe.runIf(HOST !== undefined)("the archive for servers", { timeout: TEST_MS }, () => {
  /** The folder that stands for the root of a server. */
  let prefix: string;
  let unpacked: string;
  let program: string;

  const run = async (...args: readonly string[]): Promise<string> => {
    const { stderr, stdout } = await promisify(execFile)(program, args, { cwd: prefix, env });
    return stdout + stderr;
  };

  beforeAll(async () => {
    prefix = temporaryDirectory("server");
    await buildArchives(prefix, [HOST!]);
    program = join(prefix, "bin/quorate");
    for (const folder of ["bin", "units"]) mkdirSync(join(prefix, folder));
    const names = { "/usr/local": prefix, "/etc/systemd/system": join(prefix, "units"), useradd: ":" };
    const shell = await openShell({ program });
    await shell.run(blocksOf(readPage("docs/server.md"))[1]!, { folder: join(prefix, "server"), names });
    unpacked = join(prefix, "server", readdirSync(join(prefix, "server")).sort()[0]!);
  }, TEST_MS);

  it("has the units, the files for monitoring, and the licence of each contained library", () => {
    expect(readdirSync(join(prefix, "units"))).toEqual(["quorate-proxy.service", "quorate.service"]);
    expect(readdirSync(join(unpacked, "monitoring"))).toEqual(["alerts.yml", "grafana-dashboard.json"]);
    for (const file of ["LICENSE", "NODE-LICENSE", "proxies/haproxy.cfg"])
      expect(existsSync(join(unpacked, file)), file).toBe(true);
    const files = join(prefix, "image", readdirSync(join(prefix, "image"))[0]!);
    const paths = readdirSync(files, { recursive: true, encoding: "utf8" }).flatMap((path) =>
      path.endsWith(".mjs.map") ? JSON.parse(readFileSync(join(files, path), "utf8")).sources : path,
    );
    const names = new Set(
      paths.flatMap((path) => /^.*node_modules\/((?!@quorate|@lmdb)(?:@[^/]+\/)?[^/@]+)\//.exec(path)?.[1] ?? []),
    );
    const licences = readFileSync(join(unpacked, "THIRD-PARTY-LICENSES"), "utf8");
    expect([...names]).toEqual(expect.arrayContaining(["lmdb", "zod"]));
    expect([...names, "preact"].filter((name) => !licences.includes(`=== ${name} `))).toEqual([]);
    expect(licences).toContain("OpenLDAP Public License");
  });

  it("has the release of Node.js that the image has, with the flags of the benchmarks", async () => {
    const [version, ...flags] = JSON.parse(
      await run("--eval", "console.log(JSON.stringify([process.versions.node, ...process.execArgv]))"),
    );
    expect([version, flags]).toEqual([NODE.version, expect.arrayContaining([...NODE_FLAGS])]);
    expect(readPage("deploy/image/Dockerfile")).toContain(`ARG BASE=node:${NODE.version}-`);
  });

  it("writes a stream to a file, although its chunks arrive faster than the disk takes them", async () => {
    await run(
      "--eval",
      `const file = require("node:fs").createWriteStream("streamed"); for (const text of "abc") file.write(text);`,
    );
    expect(readFileSync(join(prefix, "streamed"), "utf8")).toBe("abc");
  });

  it("runs a job queue and a lock on the cluster of the guide, also during a kill and an upgrade, and after a restore", async () => {
    const copy = join(temporaryDirectory("upgrade"), "quorate");
    cpSync(program, copy);
    await followServerGuide(copy, async () => {
      // The same program with another hash of its counts stands in for a patch release.
      const bytes = readFileSync(copy);
      const counts = hashOfCounts();
      expect(bytes.includes(counts)).toBe(true);
      for (let at = bytes.indexOf(counts); at >= 0; at = bytes.indexOf(counts, at))
        bytes.fill("0", at, at + counts.length);
      writeFileSync(`${copy}.new`, bytes);
      await promisify(execFile)("install", [`${copy}.new`, copy]);
    });
  });

  it("serves Lua, etcd, the ledger and the console, and survives a state that would crash its reader", async () => {
    const dir = temporaryDirectory("cluster");
    const [peers, http, etcd] = await freePorts(3);
    const owner = `0x${"1".repeat(40)}`;
    writeFileSync(join(prefix, "ledger.json"), JSON.stringify({ chainId: 1337, stake: { owner } }));
    await run("init", "--members", `a=127.0.0.1:${peers}`, "--dir", join(dir, "c"), "--ledger", "ledger.json");
    const listen = Object.entries({ http, etcd, redis: 0 }).flatMap(([name, port]) => [
      `--${name}-listen`,
      `127.0.0.1:${port}`,
    ]);
    const start = () =>
      startProcess([program, "start", "--config", join(dir, "c/a/quorate.yaml"), ...listen], {
        env,
        stdio: ["ignore", "ignore", "pipe"],
      });
    const replica = start();
    replica.stderr!.resume();
    const url = `http://127.0.0.1:${http}`;
    await expect
      .poll(() => run("call", "--url", url, "EVAL", "return 6 * 7", "0").catch(String), POLL)
      .toBe("(integer) 42\n");
    const post = async (target: string, body: object): Promise<unknown> =>
      (
        await fetch(target, {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify(body),
        })
      ).json();
    await post(`http://127.0.0.1:${etcd}/v3/kv/put`, { key: btoa("a"), value: btoa("1") });
    expect(await post(`http://127.0.0.1:${etcd}/v3/kv/range`, { key: btoa("a") })).toMatchObject({
      kvs: [{ value: btoa("1") }],
    });
    expect(await run("stake", "list", "--url", url)).toContain(`owner: ${owner}`);
    const [script] = /console\/main-[\w-]+\.js/.exec(await (await fetch(url)).text())!;
    expect((await (await fetch(`${url}/${script}`)).text()).length).toBeGreaterThan(1000);

    replica.kill("SIGTERM");
    await once(replica, "exit");
    const data = join(dir, "c/a/data");
    const state = readdirSync(data, { recursive: true, encoding: "utf8" }).find((path) => path.endsWith("data.mdb"))!;
    // Only a child process can tell whether the missing pages are in use.
    truncateSync(join(data, state), 2 * readFileSync(join(data, state)).readUInt32LE(48));
    let log = "";
    start().stderr!.on("data", (text) => (log += text));
    await expect.poll(() => log, POLL).toContain("is truncated");
  });

  // The library has no build for Arm.
  it.runIf(HOST === "x64")("recovers the signers of transactions in a thread", async () => {
    const script = `
      const { MessageChannel, Worker } = require("node:worker_threads");
      const { port1, port2: port } = new MessageChannel();
      const workerData = { path: require.resolve("secp256k1/bindings"), port };
      new Worker(process.argv[1], { eval: true, execArgv: process.argv.slice(2), workerData, transferList: [port] }).unref();
      port1.once("message", ([[, key]]) => console.log(key.length));
      port1.postMessage(["\\x01".repeat(97)]);`;
    expect(await run("--eval", script, THREAD, ...THREAD_FLAGS_IN_EXECUTABLE)).toBe("65\n");
  });

  it("starts the replicas of a local cluster from itself", async () => {
    const args = ["local", "--replicas", "1", "--json", "--port-offset", String(await freeOffset(1))];
    const local = startProcess([program, ...args], {
      cwd: temporaryDirectory("local"),
      env,
      stdio: ["ignore", "pipe", "ignore"],
    });
    const [line] = await Promise.race([once(local.stdout!, "data"), once(local, "exit")]);
    const url = `http://${JSON.parse(String(line)).members[0].http}`;
    await expect.poll(() => run("call", "--url", url, "SET", "a", "1").catch(String), POLL).toBe("OK\n");
    local.kill("SIGTERM");
    expect((await once(local, "exit"))[0]).toBe(0);
  });
});

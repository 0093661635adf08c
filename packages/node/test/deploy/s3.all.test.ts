// Backups to SeaweedFS, and restores from there. The commands are those of docs/s3.md.
import type { ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request as httpRequest } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { S3Objects } from "@quorate/replica";
import { sendToS3 } from "@quorate/replica/internals";
import { atEnd, freePorts, RespClient, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { installSeaweedfs, S3_KEY as KEY, startSeaweedfs } from "@quorate/test-kit/seaweedfs";
import { Writers } from "@quorate/test-kit/writers";
import { beforeAll, describe, expect, it, vi } from "vitest";
import { logOf, madeBackups, metricOf, restore, stateOf } from "../archive/archives.ts";
import { start } from "../cli/run.ts";
import { createInitialMembers, formed, TOKENS, valueAt } from "../members/initial-members.ts";

const ROOT = join(import.meta.dirname, "../../../..");
const WEED = installSeaweedfs();

const MIB = 2 ** 20;
const bucket = "backups";

describe.runIf(WEED !== undefined)("with SeaweedFS", () => {
  let endpoint: string;
  let objects: S3Objects;
  let server: ChildProcess;

  beforeAll(async () => {
    endpoint = await startSeaweedfs(WEED!, { bucket, onProcess: (child) => (server = child) });
    objects = new S3Objects({ endpoint, env: KEY });
  }, 600_000);

  const keysIn = async (key: string) => (await objects.list({ bucket, key })).map((object) => object.key).sort();
  const uploads = async () => {
    const { body } = await sendToS3({ method: "GET", bucket, key: "", query: { uploads: "" } }, { endpoint, env: KEY });
    return String(body).split("<Upload>").length - 1;
  };
  async function quorate(argv: readonly string[], env: Readonly<Record<string, string>> = {}) {
    const { code, output } = start(argv, { env: { ...KEY, AWS_ENDPOINT_URL: endpoint, ...env } });
    return { code: await code, ...output };
  }

  async function startMember(folder: string, flags: readonly string[] = []) {
    const [redis, http, peers] = await freePorts(3);
    const listen = Object.entries({ redis, http, peers }).flatMap(([name, port]) => [
      `--${name}-listen`,
      `127.0.0.1:${port}`,
    ]);
    const replica = start(["start", "--config", join(folder, "quorate.yaml"), ...listen, ...flags], { env: KEY });
    const stop = async (): Promise<void> => {
      replica.signal("SIGTERM");
      await replica.code;
    };
    atEnd(stop);
    await replica.sent("ready");
    return { stop, output: replica.output, url: `http://127.0.0.1:${http}`, client: await RespClient.connect(redis!) };
  }

  it("a cluster is restored from its scheduled backup, which has several parts", async () => {
    const dir = temporaryDirectory("s3");
    const made = await quorate(["init", "--members", "a=127.0.0.1:1", "--dir", join(dir, "old"), "--json"]);
    const folder = `shop/${JSON.parse(made.stdout).clusterId}/a/`;
    const first = await startMember(join(dir, "old/a"));
    const values = Array.from({ length: 40 }, () => randomBytes(MIB / 2).toString("hex"));
    for (const [at, value] of values.entries()) await first.client.run("SET", `k${at}`, value);
    await first.stop();

    const old = ["01", "02", "03"].map((day) => `${folder}quorate-2020-01-${day}T00-00-00Z.backup`);
    for (const key of [...old, `${folder}notes`]) await objects.write({ bucket, key }, [Buffer.from("old")]);
    const flags = ["--backup-s3-url", "s3://backups/shop", "--backup-s3-endpoint", endpoint, "--backup-keep", "2"];
    const second = await startMember(join(dir, "old/a"), [...flags, "--backup-directory", join(dir, "local")]);
    await waitUntil(
      async () => !(await keysIn(folder)).includes(old[1]!),
      () => second.output.stderr,
      120_000,
    );
    expect((await keysIn(folder)).filter((key) => !key.endsWith(".commits"))).toEqual([
      `${folder}notes`,
      old[2],
      expect.stringMatching(/Z\.backup$/),
    ]);
    await waitUntil(() =>
      readdirSync(join(dir, "local"), { recursive: true }).some((name) => /\.backup$/.test(`${name}`)),
    );

    const page = readFileSync(join(ROOT, "docs/s3.md"), "utf8");
    const temporary = () => readdirSync(tmpdir()).filter((name) => name.startsWith("quorate-s3-"));
    const before = temporary();
    for (const line of /```sh\n([^`]*)\n```/.exec(page)![1]!.split("\n")) {
      const here = line.replace(/--members .*/, `--members b=127.0.0.1:1 --dir ${join(dir, "new")}`);
      const result = await quorate(here.split(" ").slice(1), { QUORATE_URL: second.url });
      expect(result.code, result.stderr).toBe(0);
    }
    expect(await quorate(["backup", "s3://backups/monday.backup"])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("exists"),
    });
    expect((await quorate(["backup", "verify", `s3://backups/${old[2]}`])).code).toBe(8);
    expect(temporary()).toEqual(before);
    const { client } = await startMember(join(dir, "new/b"));
    for (const [at, value] of values.entries()) expect((await client.run("GET", `k${at}`)).includes(value)).toBe(true);

    await objects.write({ bucket, key: `shop/${"0".repeat(32)}/a/quorate-2999-01-01T00-00-00Z.backup` }, []);
    const ambiguous = await quorate(["backup", "verify", "s3://backups/shop/"]);
    expect(ambiguous).toMatchObject({ code: 2, stderr: expect.stringContaining(folder) });
  });

  it("the backup of a replica with encryption is restored only with its key", async () => {
    const dir = temporaryDirectory("s3");
    writeFileSync(join(dir, "key"), randomBytes(32).toString("hex"), { mode: 0o600 });
    const key = ["--encryption-file", join(dir, "key")];
    await quorate(["init", "--members", "a=127.0.0.1:1", "--dir", join(dir, "old")]);
    const { client, url } = await startMember(join(dir, "old/a"), key);
    await client.run("SET", "a", "swordfish");
    expect((await quorate(["backup", "s3://backups/encrypted/", "--url", url])).code).toBe(0);
    const [object] = await objects.list({ bucket, key: "encrypted/" });
    expect((await buffer(objects.read(object!))).includes("swordfish")).toBe(false);
    const restore = ["restore", "s3://backups/encrypted/", "--members", "b=127.0.0.1:1", "--dir", join(dir, "new")];
    expect((await quorate(restore)).code).toBe(7);
    expect((await quorate([...restore, ...key])).code).toBe(0);
    expect(await (await startMember(join(dir, "new/b"))).client.run("GET", "a")).toContain("swordfish");
  });

  it("initial members start with an encrypted backup from S3, and make their own backups there", async () => {
    const env = { ...KEY, AWS_ENDPOINT_URL: endpoint, QUORATE_ENCRYPTION_VARIABLE: "KEYS", KEYS: "7".repeat(64) };
    const old = await formed("a");
    const cluster = await createInitialMembers({ inProcess: true, env });
    const backup = ["backup", "s3://backups/initial/last", "--url", old.url("a"), "--token", TOKENS.admin];
    expect((await quorate(backup, env)).code).toBe(0);
    await objects.write({ bucket, key: "initial/junk" }, [Buffer.from("junk\n")]);
    for (const [key, code, message] of [
      ["", 7, "of one backup"],
      ["none", 3, "s3://backups/initial/none has no backup"],
      ["junk", 8, "s3://backups/initial/junk"],
    ] as const) {
      const flags = ["--join-members", `a=${cluster.peer("a")}`, "--join-restore", `s3://backups/initial/${key}`];
      expect(await cluster.start("a", ...flags).code).toBe(code);
      expect(cluster.logOf("a")).toContain(message);
    }
    expect(readdirSync(cluster.path("a")).sort()).toEqual(["bootstrap.json", "key.pem"]);
    for (const name of "abc")
      cluster.start(name, "--join-restore", "s3://backups/initial/last", "--backup-s3-url", "s3://backups/initial");
    await cluster.ready("abc");
    for (const name of "abc") {
      expect(await valueAt(cluster, name)).toBe('"kept"\n');
      await cluster.logs(name, /made a backup/);
    }
    expect((await keysIn(`initial/${cluster.clusterOf("a")}/`)).filter((key) => key.endsWith(".backup"))).toHaveLength(
      3,
    );
  });

  function archiveFlags(folder: string): readonly string[] {
    const credentials = join(temporaryDirectory("s3"), "credentials");
    const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = KEY;
    writeFileSync(credentials, `[default]\naws_access_key_id=${id}\naws_secret_access_key=${secret}\n`);
    return ["--backup-s3-url", folder, "--backup-s3-endpoint", endpoint, "--backup-s3-credentials", credentials];
  }
  const runWithS3 = (...argv: readonly string[]) => quorate(argv);

  it("the archive restores a cluster whose members have all lost their disks under load", async () => {
    const cluster = await startProcessCluster({ flags: archiveFlags("s3://backups/lost") });
    const writers = new Writers(cluster, 4);
    await madeBackups(cluster, 0, 1);
    await writers.progress(100);
    const state = await stateOf(cluster.httpUrl(0));
    const newest = async (): Promise<{ time: string; commit: number }> => {
      const { ranges } = JSON.parse((await quorate(["archive", "ranges", "s3://backups/lost/", "--json"])).stdout);
      return ranges.map(({ to }: { to: object }) => to).sort((a: never, b: never) => b["commit"] - a["commit"])[0];
    };
    await expect
      .poll(async () => (await newest()).commit, { interval: 1000, timeout: 120_000 })
      .toBeGreaterThan(state.index);
    await writers.progress(100);
    const lostAt = Date.now();
    await Promise.all([0, 1, 2].map((replica) => cluster.kill(replica)));
    for (const replica of [0, 1, 2]) rmSync(join(cluster.directoryOf(replica), "data"), { recursive: true });

    const last = await restore(["s3://backups/lost/"], undefined, runWithS3);
    expect(last.stderr).toMatch(/ ([2-9]|\d\d+) digests compared, all equal/);
    expect(last.state!.index).toBeGreaterThan(state.index);
    const until = ["--until", String(state.index)];
    expect((await restore(["s3://backups/lost/", ...until], undefined, runWithS3)).state).toEqual(state);
    console.info(`the restore lacks the last ${lostAt - Date.parse(/up to (\S+)/.exec(last.stderr)![1]!)} ms`);
  });

  it("a replica writes while the server is frozen, drops its waiting commits, and starts again with a new backup", async () => {
    const flags = [...archiveFlags("s3://backups/frozen"), "--backup-keep", "1"];
    const cluster = await startProcessCluster({ replicas: 1, flags });
    const client = await RespClient.connect(cluster.redisPort(0));
    const url = cluster.httpUrl(0);
    await client.run("SET", "a", "1");
    await madeBackups(cluster, 0, 1);
    await waitUntil(async () => (await keysIn("frozen/")).length === 2, "the first file of the archive");
    const old = await keysIn("frozen/");
    server.kill("SIGSTOP");
    try {
      for (let count = 0; count < 140; count++) expect(await client.run("SET", "a", "x".repeat(MIB))).toBe("OK");
      expect(logOf(cluster, 0)).toContain("the archive has dropped commits");
      expect(await metricOf(url, "archive_failures_total")).toBe(1);
      expect(await metricOf(url, "archive_lag_seconds")).toBeGreaterThan(0);
    } finally {
      server.kill("SIGCONT");
    }
    await madeBackups(cluster, 0, 2);
    await client.run("SET", "a", "2");
    const state = await stateOf(url);
    await waitUntil(
      async () => !(await keysIn("frozen/")).some((key) => old.includes(key)),
      "the end of the old backup",
    );
    await cluster.stop(0);
    expect((await restore(["s3://backups/frozen/"], undefined, runWithS3)).state).toEqual(state);
  });

  it("a command names TMPDIR if it cannot write there", async () => {
    vi.stubEnv("TMPDIR", join(ROOT, "package.json"));
    const result = await quorate(["backup", "verify", "s3://backups/probe"]).finally(() => vi.unstubAllEnvs());
    expect(result).toMatchObject({ code: 7, stderr: expect.stringContaining("free space in TMPDIR") });
  });

  it.each([0, 1, 16 * MIB - 1, 16 * MIB, 32 * MIB + 1])(
    "an object of %i bytes is read as it was written",
    async (size) => {
      const bytes = randomBytes(size);
      const location = { bucket, key: `sizes/a=b@${size}.x` };
      await objects.write(location, [bytes.subarray(0, 1000), bytes.subarray(1000)]);
      const [object] = await objects.list(location);
      expect((await buffer(objects.read(object!))).equals(bytes)).toBe(true);
    },
  );

  it("a list has more than one page", async () => {
    const keys = Array.from({ length: 1010 }, (_, at) => `many/${1000 + at}`);
    for (const key of keys) await objects.write({ bucket, key }, []);
    expect(await keysIn("many/")).toEqual(keys);
  });

  it("an upload that is ended leaves no object and no parts", async () => {
    const ending = new AbortController();
    async function* chunks() {
      yield randomBytes(17 * MIB);
      expect(await uploads()).toBe(1);
      ending.abort(new Error("ended"));
    }
    const write = new S3Objects({ endpoint, env: KEY }, ending.signal).write({ bucket, key: "ended" }, chunks());
    await expect(write).rejects.toThrow("ended");
    expect([await keysIn("ended"), await uploads()]).toEqual([[], 0]);
  });

  it("a transfer survives errors and broken connections", async () => {
    let count = 0;
    const proxy = createServer((request, response) => {
      const { headers, method, url } = request;
      const turn = count++ % 3;
      if (turn === 0) return void request.socket.destroy();
      // With the status 200, as S3 can answer the end of an upload.
      const status = method === "POST" ? 200 : 503;
      if (turn === 1)
        return void request
          .resume()
          .on("end", () => response.writeHead(status).end("<Error><Code>SlowDown</Code></Error>"));
      request.pipe(
        httpRequest(endpoint + url, { headers, method, agent: false }, (answer) =>
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
        ),
      );
    });
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    atEnd(() => proxy.close().closeAllConnections());
    const flaky = new S3Objects({ endpoint: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, env: KEY });
    const bytes = randomBytes(20 * MIB);
    const location = { bucket, key: "flaky" };
    await flaky.write(location, [bytes]);
    expect((await buffer(flaky.read((await flaky.list(location))[0]!))).equals(bytes)).toBe(true);
  });

  it("a file with credentials takes precedence over the variables", async () => {
    const credentials = join(temporaryDirectory("s3"), "credentials");
    const section = (name: string, secret: string) =>
      `[${name}]\naws_access_key_id = quorate\naws_secret_access_key=${secret}\n`;
    writeFileSync(credentials, section("default", KEY.AWS_SECRET_ACCESS_KEY) + section("other", "wrong"));
    const list = (env: Record<string, string>) =>
      new S3Objects({ endpoint, credentials, env }).list({ bucket, key: "probe" });
    expect(await list({ ...KEY, AWS_SECRET_ACCESS_KEY: "wrong" })).toHaveLength(1);
    await expect(list({ ...KEY, AWS_PROFILE: "other" })).rejects.toMatchObject({ code: "not-allowed" });
  });

  it.each([
    ["s3://backups/none", {}, 3, "has no backup"],
    ["s3://missing/a", {}, 3, "create the bucket"],
    ["s3://backups/a b", {}, 2, "write s3://BUCKET/KEY"],
    ["s3://backups/../a", {}, 2, "write s3://BUCKET/KEY"],
    ["s3://backups/a", { AWS_SECRET_ACCESS_KEY: "wrong" }, 6, "check the access key"],
    ["s3://backups/a", { AWS_ACCESS_KEY_ID: "" }, 7, "set AWS_ACCESS_KEY_ID"],
    ["s3://backups/a", { AWS_ENDPOINT_URL: "http://127.0.0.1:2" }, 4, "ECONNREFUSED"],
  ])("verify %s with %j exits %i and names %j", async (url, env, code, message) => {
    expect(await quorate(["backup", "verify", url], env)).toMatchObject({
      code,
      stderr: expect.stringContaining(message),
    });
  });

  it("a replica serves while its bucket is missing, and does not start without a key", async () => {
    const dir = temporaryDirectory("s3");
    await quorate(["init", "--members", "a=127.0.0.1:1", "--dir", dir]);
    const flags = ["--backup-s3-url", "s3://missing", "--backup-s3-endpoint", endpoint];
    const keyless = await quorate(["start", "--config", join(dir, "a/quorate.yaml"), ...flags], {
      AWS_ACCESS_KEY_ID: "",
    });
    expect(keyless.code).toBe(7);
    const { client, output } = await startMember(join(dir, "a"), flags);
    await waitUntil(() => /create the bucket/.test(output.stderr));
    expect(await client.run("SET", "a", "1")).toContain("OK");
    expect(output.stderr).not.toContain(KEY.AWS_SECRET_ACCESS_KEY);
  });
});

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { ClusterReport } from "@quorate/client/api";
import { type Certified, issueCertificate, makeAuthority } from "@quorate/replica/open";
import { fetchWith } from "@quorate/server";
import { temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { run } from "./run.ts";

import { HOST, startSecure } from "./secure-cluster.ts";

const SERVED = [":0", "200"];
const REFUSED = ["-NOAUTH", "401"];

describe("a cluster of quorate init --secure", () => {
  it("shows the figures of all replicas in the console", async () => {
    const { authority, http, token } = await startSecure(["a", "b", "c"]);
    const problems = async () => {
      const headers = { authorization: `Bearer ${token}` };
      const response = await fetchWith({ ca: authority.cert })(`https://${HOST}:${http}/v1/cluster`, { headers });
      return ((await response.json()) as ClusterReport).replicas?.map(({ problem }) => problem);
    };
    await expect.poll(problems, { timeout: 20_000 }).toEqual([null, null, null]);
  });

  it("keeps the token and the key of the authority in two files that only the owner can read", async () => {
    const dir = temporaryDirectory("secure");
    const members = "a=db1.example:9001,b=[2001:db8::2]:9001,c=10.0.0.3:9001";
    const made = await run("init", "--members", members, "--dir", dir, "--secure", "--hosts", "db.example", "--json");
    expect(JSON.parse(made.stdout)).toMatchObject({ admin: "admin", tokenFile: join(dir, "admin.token") });
    const files = (readdirSync(dir, { recursive: true }) as string[]).filter((name) =>
      statSync(join(dir, name)).isFile(),
    );
    const read = (name: string): string => readFileSync(join(dir, name), "utf8");
    for (const secret of ["admin.token", "ca.key", "a/tls.key"]) {
      expect(files.filter((name) => read(name).includes(read(secret).trim()))).toEqual([secret]);
      expect(statSync(join(dir, secret)).mode & 0o777).toBe(0o600);
    }
    const [a, b] = ["a", "b"].map((name) => new X509Certificate(read(`${name}/tls.crt`)));
    const names = ["db1.example", "db.example", "localhost"];
    expect(names.map((name) => a!.checkHost(name))).toEqual(names);
    expect([b!.checkIP("2001:db8::2"), b!.checkHost("db1.example")]).toEqual(["2001:db8::2", undefined]);
    const shown = await run("start", "--config", join(dir, "a/quorate.yaml"), "--show-config");
    expect(shown.stdout).toMatch(
      /redis.listen +0.0.0.0:7001[\s\S]*http.hosts +\["db1.example","db.example"\][\s\S]*access +users/,
    );
    expect((await run("init", "--members", members, "--dir", dir, "--admin", "root")).code).toBe(2);
  });

  it("is restored with its users, and with --secure gets a new administrator", async () => {
    const old = await startSecure(["a"]);
    await old.admin("USER.SET", "web", "TOKEN", "w".repeat(32), "+@read");
    const file = join(old.root, "backup");
    expect((await run("backup", file, ...old.remote, "--token", old.token)).code).toBe(0);
    const four = [1, 2, 3, 4].map((at) => `r${at}=127.0.0.1:${at}`).join(",");
    const byzantine = await run(
      "restore",
      file,
      "--byzantine",
      "1",
      "--members",
      four,
      "--dir",
      join(old.root, "byzantine"),
    );
    expect(byzantine).toMatchObject({ code: 2, stderr: expect.stringContaining("add --secure") });
    const { remote, token } = await startSecure(["x"], ["restore", file]);
    const codeOf = async (secret: string) => (await run("call", ...remote, "--token", secret, "DBSIZE")).code;
    expect([await codeOf(token), await codeOf("w".repeat(32)), await codeOf(old.token)]).toEqual([0, 0, 6]);
    const untrusted = await run("status", ...remote.slice(0, 2));
    expect(untrusted).toMatchObject({ code: 4, stderr: expect.stringContaining("--cacert") });
  });
});

describe("a client certificate", () => {
  it("signs in only if the authority has issued it for an enabled user", async () => {
    const { admin, authority, client, dir, http, open, reads, redis, remote } = await startSecure(["a"]);
    await admin("USER.SET", "ann", "+@read");
    const ann = client("ann");
    expect(await reads(ann)).toEqual(SERVED);
    const stranger = issueCertificate(makeAuthority("other", 1), { kind: "client", user: "ann" }, 1);
    const server = issueCertificate(authority, { kind: "server", hosts: ["ann"] }, 1);
    for (const refused of [{}, stranger, makeAuthority("ann", 1), server, client("ann", -0.5), client("bob")])
      expect(await reads(refused)).toEqual(REFUSED);

    const connection = await open(redis, ann);
    expect(await connection.ask("SET a 1")).toMatch(/^-NOPERM/);
    await connection.ask("RESET");
    expect(await connection.ask("ACL WHOAMI")).toContain("ann");
    const socket = new WebSocket(`wss://${HOST}:${http}/v1/ws`, { ca: authority.cert, ...ann });
    onTestFinished(() => socket.terminate());
    await once(socket, "open");
    const send = async (): Promise<string> => {
      socket.send(JSON.stringify({ kind: "command", id: 1, words: ["DBSIZE"] }));
      return String((await once(socket, "message"))[0]);
    };
    expect(await send()).toContain('"reply":0');
    const pair = join(dir, "ann.pem");
    writeFileSync(pair, ann.cert + ann.key);
    expect((await run("call", ...remote, "--cert", pair, "DBSIZE")).code).toBe(0);
    expect((await run("vote", "list", ...remote, "--cert", pair)).code).toBe(0);

    const closed = once(socket, "close");
    await admin("USER.SET", "ann", "OFF");
    expect(await reads(ann)).toEqual(REFUSED);
    expect(await connection.ask("DBSIZE")).toMatch(/^-NOAUTH/);
    expect((await closed)[0]).toBe(1008);
    await admin("USER.DROP", "ann");
    expect(await reads(ann)).toEqual(REFUSED);
    const refusal = await run("call", ...remote, "--cert", pair, "DBSIZE");
    expect(refusal).toMatchObject({ code: 6, stdout: expect.stringContaining('"ann" is not an enabled user') });
  });

  it.each(["TLSv1.2", "TLSv1.3"] as const)("gains nothing from a resumed session of %s", async (maxVersion) => {
    const { client, open, redis } = await startSecure(["a"]);
    const forged = issueCertificate(makeAuthority("other", 1), { kind: "client", user: "admin" }, 1);
    for (const [shown, answer] of [
      [forged, /^-NOAUTH/],
      [{}, /^-NOAUTH/],
      [client("admin"), /^:0/],
    ] as const) {
      const first = await open(redis, { ...shown, maxVersion });
      await first.ask("DBSIZE");
      const second = await open(redis, { maxVersion, session: first.session() });
      expect(second.socket.isSessionReused()).toBe(true);
      expect(await second.ask("DBSIZE")).toMatch(answer);
    }
  });
});

it("a replica follows exchanged links to its certificates, and keeps them while the files are invalid", {
  timeout: 120_000,
}, async () => {
  const { authority, client, dir, http, log, open, reads, redis, token } = await startSecure(["a"]);
  const folder = join(dir, "a");
  const count = (message: string): number => log().split(message).length - 1;
  const logsTwice = async (message: string, change: () => void): Promise<void> => {
    const before = count(message);
    change();
    await waitUntil(() => count(message) === before + 2, message);
  };
  const serials = () =>
    Promise.all([redis, http].map(async (port) => (await open(port)).socket.getPeerX509Certificate()!.toString()));
  const server = (): Certified => issueCertificate(authority, { kind: "server", hosts: [HOST] }, 100);
  const old = await open(redis, client("admin"));
  await old.ask("PING");

  // The layout of a Secret in Kubernetes.
  const mount = (name: string, { cert, key }: Certified, ca: string): void => {
    mkdirSync(join(folder, name));
    for (const [file, text] of Object.entries({ "tls.crt": cert, "tls.key": key, "ca.crt": ca }))
      writeFileSync(join(folder, name, file), text);
    symlinkSync(name, join(folder, "..next"));
    renameSync(join(folder, "..next"), join(folder, "..data"));
  };
  const first = server();
  const second = server();
  const other = makeAuthority("other", 1);
  await logsTwice("certificate reloaded", () => {
    mount("..1", first, authority.cert);
    for (const file of ["tls.crt", "tls.key", "ca.crt"]) {
      rmSync(join(folder, file));
      symlinkSync(join("..data", file), join(folder, file));
    }
  });
  await logsTwice("keeps its certificate", () => mount("..2", { ...second, key: first.key }, other.cert));
  await logsTwice("keeps its certificate", () => mount("..3", second, other.cert.slice(0, 200)));
  expect(await serials()).toEqual([first.cert, first.cert]);
  expect(await reads(client("admin"))).toEqual(SERVED);

  await logsTwice("certificate reloaded", () => mount("..4", second, other.cert));
  expect(await serials()).toEqual([second.cert, second.cert]);
  const scrape = await open(http);
  let metrics = "";
  scrape.socket.on("data", (text) => (metrics += text));
  await scrape.ask(`GET /metrics HTTP/1.0\r\nhost: localhost\r\nauthorization: Bearer ${token}\r\n`);
  const end = Date.parse(new X509Certificate(second.cert).validTo) / 1000;
  await expect.poll(() => metrics).toContain(`quorate_certificate_expiry_time_seconds{server="redis"} ${end}\n`);
  expect(await reads(issueCertificate(other, { kind: "client", user: "admin" }, 1))).toEqual(SERVED);
  expect(await reads({ ...client("admin"), session: old.session() })).toEqual(REFUSED);
  expect(await old.ask(`AUTH ${token}`)).toBe("+OK\r\n");
});

// Other implementations of HTTP/2 against the server, and the sizes that real clients reach.
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";
import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import { atEnd, freePorts, startProcess, temporaryDirectory, WITH_LARGE_PROGRAMS, waitUntil } from "@quorate/test-kit";
import { hasHaproxy } from "@quorate/test-kit/haproxy";
import { describe, expect, it } from "vitest";
import { FrameSplitter, frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { TestClient } from "../client.ts";
import { openServer } from "../server/open-server.ts";
import { h2spec } from "./tools.ts";

const MIB = 1024 * 1024;
const hasCurl = String(spawnSync("curl", ["--version"]).stdout).includes("HTTP2");

const outputOf = (program: string, ...args: readonly string[]): Promise<string> =>
  new Promise((resolve) => execFile(program, args, (_, stdout, stderr) => resolve(stdout + stderr)));

const curl = (...args: readonly string[]): Promise<string> =>
  outputOf("curl", "-sSk", "--noproxy", "*", "--http2-prior-knowledge", "-w", " %{http_version} %{http_code}", ...args);

function serverWith(scheme: string) {
  if (scheme === "http") return openServer();
  const authority = makeAuthority("test", 1);
  const certificate = issueCertificate(authority, { kind: "server", hosts: ["127.0.0.1"] }, 1);
  return openServer({ tls: { ...certificate, ca: authority.cert } });
}

describe.runIf(WITH_LARGE_PROGRAMS)("h2spec", () => {
  it.each([
    // Without TLS, other first bytes than the preface select HTTP/1.1, which answers 400 before it closes the connection.
    ["http", ["Sends invalid connection preface"]],
    ["https", []],
  ])("passes with %s, except for %j", { timeout: 600_000 }, async (scheme, expected) => {
    const { port } = new URL((await serverWith(scheme)).url);
    const tls = scheme === "https" ? ["--tls", "--insecure"] : [];
    const output = await outputOf(
      h2spec(),
      "--port",
      port,
      "--path",
      "/version",
      "--strict",
      "--timeout",
      "20",
      ...tls,
    );
    const [, failures = ""] = output.split("Failures:");
    expect(
      Array.from(failures.matchAll(/× \d+: (.*)/g), ([, title]) => title),
      failures,
    ).toEqual(expected);
    expect(output).toContain(`146 tests, ${146 - expected.length} passed, 0 skipped`);
  });
});

it.runIf(hasCurl).each(["http", "https"])("curl uses the gateway and the probes with %s", async (scheme) => {
  const { url } = await serverWith(scheme);
  const key = btoa("a");
  const value = btoa("x".repeat(90_000));
  expect(await curl(`${url}/v3/kv/put`, "-d", JSON.stringify({ key, value }))).toMatch(/"revision":"2".* 2 200$/);
  expect(await curl(`${url}/v3/kv/range`, "-d", JSON.stringify({ key }))).toContain(value);
  expect(await curl(`${url}/readyz`)).toBe('{"health":"true","reason":""} 2 200');
  expect(await curl(`${url}/metrics`)).toContain("etcd_server_has_leader 1");
  expect(await curl(`${url}/nothing`, "--head")).toMatch(/ 2 404$/);
});

/** Starts a server behind HAProxy, with HTTP/2 on both sides. Resolves with the URL of HAProxy. */
async function behindHaproxy(): Promise<string> {
  const { server } = await openServer();
  const [port] = await freePorts(1);
  const path = join(temporaryDirectory("haproxy"), "haproxy.cfg");
  const timeouts = ["connect", "client", "server"].map((name) => `timeout ${name} 1m`);
  const ends = [`bind 127.0.0.1:${port} proto h2`, `server r1 ${server.address} proto h2`];
  writeFileSync(path, ["global", "maxconn 100", "listen etcd", "mode http", ...timeouts, ...ends, ""].join("\n"));
  startProcess(["haproxy", "-db", "-f", path]);
  const url = `http://127.0.0.1:${port}`;
  await waitUntil(() => TestClient.connect(url).then(Boolean, () => false), "HAProxy");
  return url;
}

it.runIf(hasHaproxy)("HAProxy forwards calls, errors and watches with HTTP/2", async () => {
  const client = await TestClient.connect(await behindHaproxy());
  const watch = await client.watch({ key: "a" });
  const value = "x".repeat(300_000);
  await client.put("a", value);
  expect([(await watch.next()).events[0].kv.value, ...(await client.values())]).toEqual([value, value]);
  expect(await client.attempt("Put", {})).toEqual({ code: 3, message: "etcdserver: key is not provided" });
});

it.runIf(hasHaproxy)(
  "a client behind HAProxy gets all responses if it sends all requests before it reads",
  async () => {
    const count = 50_000;
    const session = connect(await behindHaproxy());
    atEnd(() => session.destroy());
    const { path, request } = METHODS.get("LeaseKeepAlive")!;
    const bytes = request.encode({ ID: 7 }).finish();
    const renewal = Buffer.concat([frameHead(bytes.length), bytes]);
    const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
    let isSent = false;
    stream.end(Buffer.alloc(count * renewal.length, renewal), () => (isSent = true));
    await waitUntil(() => isSent, "the end of the requests");
    expect(new FrameSplitter(MIB).push(Buffer.concat(await stream.toArray()))).toHaveLength(count);
  },
);

it("a response of 100 MiB reaches a slow reader through an account of 16 MiB, and pings pass it", async () => {
  const { run, url } = await openServer({ clientMemoryBytes: 16 * MIB });
  for (let at = 0; at < 100; at++) await run(["ETCD.PUT", `k${at}`, "x".repeat(MIB)]);
  const session = connect(url);
  atEnd(() => session.destroy());
  const { path, request } = METHODS.get("Range")!;
  const bytes = request.encode({ key: Buffer.of(0), rangeEnd: Buffer.of(0) }).finish();
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
  const trailers = once(stream.end(Buffer.concat([frameHead(bytes.length), bytes])), "trailers");
  let announced = 0;
  let received = -5;
  for await (const chunk of stream) {
    announced ||= chunk.readUInt32BE(1);
    received += chunk.length;
    await new Promise((resolve) => session.ping(resolve));
  }
  expect(received).toBeGreaterThan(100 * MIB);
  expect([received, (await trailers)[0]["grpc-status"]]).toEqual([announced, "0"]);
});

it("10,000 watches with their own streams on one connection all get an event", async () => {
  const { client, url } = await openServer();
  // The usual client gives up if its ping waits for 15 s, which it can do behind these requests on a busy machine.
  const session = connect(url, { maxSessionMemory: 1024 });
  atEnd(() => session.destroy());
  const { path, request, response } = METHODS.get("Watch")!;
  const create = request.encode({ createRequest: { key: Buffer.from("a") } }).finish();
  const open = () => {
    const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
    stream.write(Buffer.concat([frameHead(create.length), create]));
    return (async function* () {
      const splitter = new FrameSplitter(MIB);
      for await (const chunk of stream) for (const bytes of splitter.push(chunk)) yield response.decode(bytes);
    })();
  };
  const watches: ReturnType<typeof open>[] = [];
  const nextOf = (some: typeof watches) => Promise.all(some.map(async (watch) => (await watch.next()).value));
  // The HTTP/2 client of Node.js ends its session if it has queued more than 5,000 frames, so the streams open in batches.
  while (watches.length < 10_000) {
    const batch = Array.from({ length: 2000 }, open);
    expect(await nextOf(batch)).toMatchObject(batch.map(() => ({ created: true, canceled: false })));
    watches.push(...batch);
  }
  await client.put("a", "1");
  expect(await nextOf(watches)).toMatchObject(watches.map(() => ({ events: [{ kv: { value: Buffer.from("1") } }] })));
});

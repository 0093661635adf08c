import { once } from "node:events";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { equalBytes } from "@quorate/core";
import { type KeyPair, makeKeyPair } from "@quorate/replica";
import { certificateKey, makeCertificate } from "@quorate/replica/internals";
import { temporaryDirectory } from "@quorate/test-kit";
import { afterEach, describe, expect, it } from "vitest";
import { type Run, run, start } from "./run.ts";

const running: Run[] = [];
const sockets: TLSSocket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const one of running.splice(0)) {
    one.signal("SIGTERM");
    await one.code;
  }
});

const pem = ({ privateKey }: KeyPair) => privateKey.export({ format: "pem", type: "pkcs8" }).toString();
const lines = ({ output }: Run) =>
  output.stderr
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, unknown>);

/**
 * Creates the files of a cluster with one member, whose Redis and HTTP servers use the same TLS certificate. Returns helpers that
 * write this certificate and start the replica.
 */
async function initialize() {
  const dir = temporaryDirectory("certificates");
  expect((await run("init", "--members", "a=127.0.0.1:1", "--dir", dir)).code).toBe(0);
  const config = join(dir, "a", "quorate.yaml");
  const put = (certified: KeyPair, key: KeyPair = certified): void => {
    writeFileSync(join(dir, "server.crt"), makeCertificate(certified.privateKey));
    writeFileSync(join(dir, "server.key"), pem(key));
  };
  const flags = ["--config", config];
  for (const server of ["redis", "http"]) {
    flags.push(`--${server}-listen`, "127.0.0.1:0", `--${server}-tls-certificate`, join(dir, "server.crt"));
    flags.push(`--${server}-tls-key`, join(dir, "server.key"));
  }
  flags.push("--peers-listen", "127.0.0.1:0");
  const begin = async () => {
    const one = start(["start", ...flags]);
    running.push(one);
    await one.sent("ready");
    const { http, redis } = lines(one)[0] as { http: string; redis: string };
    const portOf = (address: string) => Number(address.split(":").at(-1));
    return { one, ports: { redis: portOf(redis), http: portOf(http) } };
  };
  return { config, flags, put, begin };
}

/**
 * Opens a TLS connection to a local port. Returns helpers that tell which certificate the server has presented, and that send a
 * request.
 */
async function open(port: number) {
  const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false });
  sockets.push(socket);
  await once(socket, "secureConnect");
  const shown = certificateKey(socket.getPeerX509Certificate()!)!;
  return {
    shows: ({ publicKey }: KeyPair): boolean => equalBytes(shown, publicKey),
    ask: async (words: string): Promise<string> => {
      socket.write(words);
      return String((await once(socket, "data"))[0]);
    },
  };
}

const PING = "PING\r\n";
const LIVE = "GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";

describe("after SIGHUP, a replica", () => {
  it("uses the new certificates for new connections and keeps the existing ones", async () => {
    const { begin, put } = await initialize();
    const first = makeKeyPair();
    const second = makeKeyPair();
    put(first);
    const { one, ports } = await begin();
    const old = { redis: await open(ports.redis), http: await open(ports.http) };
    expect([old.redis.shows(first), old.http.shows(first)]).toEqual([true, true]);
    put(second);
    one.signal("SIGHUP");
    await expect
      .poll(() => lines(one).at(-1))
      .toMatchObject({
        certificates: { redis: "Dec 31 23:59:59 9999 GMT", http: "Dec 31 23:59:59 9999 GMT" },
      });
    for (const port of [ports.redis, ports.http]) expect((await open(port)).shows(second)).toBe(true);
    expect(await old.redis.ask(PING)).toBe("+PONG\r\n");
    expect(await old.http.ask(LIVE)).toMatch(/^HTTP\/1.1 200 /);
  });

  it("keeps its certificates if the new certificate and key do not match", async () => {
    const { begin, config, put } = await initialize();
    const first = makeKeyPair();
    const second = makeKeyPair();
    put(first);
    const { one, ports } = await begin();
    const { length } = lines(one);
    put(second, first);
    appendFileSync(config, "log: { level: error }\n");
    one.signal("SIGHUP");
    await expect.poll(() => lines(one).length).toBe(length + 1);
    expect(lines(one).at(-1)).toMatchObject({
      level: "error",
      error: expect.stringMatching(/redis\.tls\.certificate.*server\.crt.*server\.key/),
    });
    for (const port of [ports.redis, ports.http]) expect((await open(port)).shows(first)).toBe(true);
    put(second);
    one.signal("SIGHUP");
    await expect.poll(async () => (await open(ports.redis)).shows(second)).toBe(true);
    expect((await open(ports.http)).shows(second)).toBe(true);
  });
});

it("quorate start exits 7 if a certificate and its key do not match", async () => {
  const { flags, put } = await initialize();
  put(makeKeyPair(), makeKeyPair());
  const { code, stderr } = await run("start", ...flags);
  expect(code).toBe(7);
  expect(stderr).toContain("redis.tls.certificate");
  expect(stderr).toContain("http.tls.certificate");
});

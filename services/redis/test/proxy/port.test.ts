// The limits of the proxy's own port. The tests of the gate check each mechanism; these check that the proxy is behind it.
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { connect as connectTls } from "node:tls";
import { issueCertificate, makeAuthority } from "@quorate/replica/open";
import type { Instruments } from "@quorate/server";
import { atEnd, encode, waitUntil } from "@quorate/test-kit";
import { takeOverTls } from "@quorate/test-kit/tls-records";
import { describe, expect, it } from "vitest";
import { afterChecks, ask, blocked, openTestProxy, send, type TestProxy } from "./open-proxy.ts";

const HOST = "127.0.0.1";
const KIB = 1024;
const authority = makeAuthority("test", 1);
const certificate = issueCertificate(authority, { kind: "server", hosts: [HOST] }, 1);

/** Returns the reasons for which the proxy has closed connections, as its metrics show them. */
function reasonsOf({ proxy }: TestProxy): readonly string[] {
  const reasons: string[] = [];
  const counterOf: Instruments["counterOf"] = (_name, _help, read) =>
    read((count, { reason } = {}) => void (count > 0 && reason !== undefined && reasons.push(reason)));
  proxy.measure({ counterOf, gauge: () => {} } as Partial<Instruments> as Instruments);
  return reasons;
}

function dial(port: number) {
  const socket = connectTcp(port, HOST).on("error", () => {});
  atEnd(() => socket.destroy());
  return socket;
}

async function openWithUsers(heldBytesMax: number): Promise<TestProxy> {
  const test = await openTestProxy({ limits: { heldBytesMax } });
  await ask(test.direct, "ACL SETUSER ann on >secret ~* +@all; ACL SETUSER bob on >secret ~* +@all");
  await ask(test.direct, "AUTH ann secret; ACL SETUSER default off");
  await waitUntil(() => test.proxy.cluster.needsSignIn === true);
  return test;
}

describe("with TLS, the proxy", () => {
  it("passes long requests and replies, and survives a switch", async () => {
    const { links, port } = await openTestProxy({ certificate });
    const socket = connectTls({ host: HOST, port, ca: authority.cert }).setEncoding("latin1");
    atEnd(() => socket.destroy());
    let text = "";
    socket.on("data", (more) => (text += more));
    const value = "v".repeat(300 * KIB);
    socket.write(encode(["SET", "a", value]));
    await waitUntil(() => text !== "");
    links[0]!.break();
    socket.write(encode(["GET", "a"]) + encode(["QUIT"]));
    await once(socket, "end");
    expect(text).toBe(`+OK\r\n$${value.length}\r\n${value}\r\n+OK\r\n`);
  });

  it("closes a client that does not finish its handshake", async () => {
    const test = await openTestProxy({ certificate, limits: { handshakeMs: 50 } });
    await (await test.connect()).end();
    expect([reasonsOf(test), test.links]).toEqual([["handshake"], []]);
  });

  it("closes a client that floods it with key updates", async () => {
    const test = await openTestProxy({ certificate });
    const { keyUpdate, tcp } = await takeOverTls(dial(test.port));
    tcp.write(Buffer.concat(Array.from({ length: 30 }, keyUpdate)));
    await waitUntil(() => tcp.destroyed);
    expect(reasonsOf(test)).toEqual(["key-updates"]);
  });

  it("does not wait for an open handshake when it stops", async () => {
    const { connect, proxy } = await openTestProxy({ certificate, limits: { handshakeMs: 1e9 } });
    const client = await connect();
    await proxy.close();
    expect(await client.end()).toBe("");
  });
});

describe("a client that has not signed in", () => {
  it("cannot make the proxy hold a large request, but may send one directly behind its AUTH", async () => {
    const { connect, links } = await openWithUsers(64 * KIB * KIB);
    const stranger = await connect();
    stranger.write("*2\r\n$4\r\nECHO\r\n$1000000\r\n");
    expect([await stranger.end(), links]).toEqual([expect.stringContaining("unauthenticated bulk length"), []]);
    expect(await ask(await connect(), `AUTH ann secret; SET a ${"v".repeat(KIB * KIB)}; STRLEN a`)).toBe(
      "OK; OK; :1048576",
    );
  });

  it("shares a small part of the memory with the other strangers, and displaces no user", async () => {
    const test = await openWithUsers(800 * KIB);
    const user = await test.connect();
    await ask(user, "AUTH ann secret");
    const request = encode(["STRLEN", "k".repeat(200 * KIB)]);
    user.write(request.slice(0, -2));
    for (let count = 0; count < 50; count++)
      dial(test.port).write(`*2\r\n$4\r\nECHO\r\n$16000\r\n${"v".repeat(15_000)}`);
    await waitUntil(() => reasonsOf(test).length > 0);
    user.write("\r\n");
    expect([await user.reply(), reasonsOf(test)]).toEqual([expect.any(String), ["strangers"]]);
  });

  it("keeps no place after it has reset its connection", async () => {
    const { connect, proxy } = await openWithUsers(64 * KIB * KIB);
    const [replica] = proxy.cluster.replicas.values();
    replica!.opening += 32;
    const stranger = await connect();
    send(stranger, "PING");
    await waitUntil(() => proxy.memory.bytes > 0);
    stranger.socket.resetAndDestroy();
    await waitUntil(() => proxy.memory.userCount === 0);
  });

  it("has none of its waiting requests applied if it closes its side during an outage", async () => {
    const { connect, direct, proxy, relays } = await openWithUsers(64 * KIB * KIB);
    relays[0]!.kill();
    await waitUntil(() => proxy.cluster.hasOutage);
    const client = await connect();
    send(client, `AUTH ann secret${"; INCR n".repeat(300)}`);
    client.socket.end();
    expect(await client.end()).toBe("");
    relays[0]!.revive();
    await waitUntil(() => proxy.isReady);
    expect(await ask(direct, "GET n")).toBe("nil");
  });
});

describe("the proxy closes", () => {
  it("connections of the user with the most memory, and not the largest connection of another user", async () => {
    const test = await openWithUsers(1024 * KIB);
    const begin = async (user: string, bytes: number) => {
      const client = await test.connect();
      await ask(client, `AUTH ${user} secret`);
      client.write(encode(["ECHO", "v".repeat(bytes)]).slice(0, -2));
      return client;
    };
    const ann = await begin("ann", 200 * KIB);
    for (let count = 0; count < 20; count++) await begin("bob", 60 * KIB);
    await waitUntil(() => reasonsOf(test).includes("memory"));
    ann.write("\r\n");
    expect(await ann.reply()).toHaveLength(200 * KIB + 2);
  });

  it("a subscriber for good, even if a write to it reaches the limit while its request waits", async () => {
    const test = await openTestProxy();
    const { cluster, memory } = test.proxy;
    dial(test.port).write("HELLO 3\r\nSUBSCRIBE news\r\nBLPOP jobs 0\r\n");
    await blocked(test.direct, 1);
    while (memory.bytes < 500 * KIB) await ask(test.direct, `PUBLISH news ${"v".repeat(50 * KIB)}`);
    await waitUntil(async () => {
      // This room suffices for a short message, but not for the overhead of its write.
      memory.bytesMax = memory.bytes + 200;
      await ask(test.direct, "PUBLISH news short");
      await afterChecks(test.proxy, 2);
      return reasonsOf(test).includes("memory");
    });
    // One more link ends the session of the request.
    await waitUntil(() => cluster.replicas.values().every(({ links }) => links === 0), "the end of all links");
  });

  it("a client that does not finish a request, but no idle or waiting one", async () => {
    const test = await openTestProxy({ limits: { stallMs: 100 } });
    const [idle, waiting, stalled] = await Promise.all([test.connect(), test.connect(), test.connect()]);
    send(waiting, "BLPOP jobs 0");
    stalled.write("*2\r\n$3\r\nGET");
    expect([await stalled.end(), reasonsOf(test)]).toEqual(["", ["unfinished-request"]]);
    await afterChecks(test.proxy, 10);
    expect([await ask(idle, "LPUSH jobs a"), await waiting.reply()]).toEqual([":1", '["jobs" "a"]']);
  });

  it("a client that reads no replies", async () => {
    const test = await openTestProxy({ limits: { stallMs: 100 } });
    await ask(test.direct, "SETRANGE large 1000000 x");
    dial(test.port).write(encode(["GET", "large"]).repeat(30));
    await waitUntil(() => reasonsOf(test).includes("reads-nothing") && test.proxy.memory.bytes === 0);
  });
});

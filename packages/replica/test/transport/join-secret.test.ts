import { connect, createServer } from "node:net";
import { atEnd, freePorts } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { type DialFailure, dial } from "../../src/transport/dial.ts";
import { JoinSecret } from "../../src/transport/join-secret.ts";
import { inquireWithSecret, listenWithSecret } from "../../src/transport/secret-inquiries.ts";
import { TlsIdentity } from "../../src/transport/tls-identity.ts";

const { privateKey } = makeKeyPair();
const host = "127.0.0.1";
const SECRET = new JoinSecret("right");

async function listen(secret: JoinSecret) {
  const [port = 0] = await freePorts(1);
  const requests: unknown[] = [];
  const answer = async (request: unknown) => requests.push(request);
  atEnd(await listenWithSecret({ host, port }, privateKey, { secret, answer }));
  return { port, requests };
}

const ask = (port: number, secret: JoinSecret) =>
  inquireWithSecret({ address: { host, port }, secret, privateKey, signal: new AbortController().signal }, { n: 1 });

it("a replica answers only inquiries with its secret", async () => {
  const { port, requests } = await listen(SECRET);
  await expect(ask(port, new JoinSecret("wrong"))).rejects.toMatchObject({ refusal: "wrong-secret" });
  expect(requests).toEqual([]);
  expect(await ask(port, SECRET)).toBe(1);
});

it("a replica without a genesis does not claim to belong to another cluster", async () => {
  const { port } = await listen(SECRET);
  const identity = new TlsIdentity(privateKey);
  const { detail } = await new Promise<DialFailure>((failed) =>
    dial({
      history: { hasSentLongHandshake: false },
      address: { host, port },
      hello: { channel: "blocks", boot: 1, attempt: 1 },
      cluster: { clusterId: "0".repeat(32), genesisHash: new Uint8Array(32) },
      identity,
      key: identity.key,
      drainMs: 10,
      nameOf: () => undefined,
      greeted: () => undefined,
      connected: () => undefined,
      failed,
    }),
  );
  expect(detail).toBe("the peer refused the connection: still-joining");
});

it("a replica refuses an answer that repeats its own proof", async () => {
  const mirror: JoinSecret = Object.assign(new JoinSecret(""), {
    isProof: () => true,
    proof: (socket: never) => SECRET.proof(socket, "asks"),
  });
  await expect(ask((await listen(mirror)).port, SECRET)).rejects.toThrow("has not proved the join secret");
});

it("a proof is useless on another TLS connection", async () => {
  const { port, requests } = await listen(SECRET);
  const identity = new TlsIdentity(makeKeyPair().privateKey);
  const relay = createServer((raw) => {
    const near = identity.accept(raw);
    const far = identity.connect(connect(port, host));
    for (const socket of [raw, near, far]) socket.on("error", () => undefined);
    near.pipe(far).pipe(near);
  });
  const [relayPort = 0] = await freePorts(1);
  await new Promise<void>((resolve) => relay.listen(relayPort, host, resolve));
  atEnd(() => void relay.close());
  await expect(ask(relayPort, SECRET)).rejects.toMatchObject({ refusal: "wrong-secret" });
  expect(requests).toEqual([]);
});

// The reader in Python, which follows docs/reference/specification.md alone, gets the bytes of real replicas.
import type { KeyObject } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect as connectTcp, createServer } from "node:net";
import type { TLSSocket } from "node:tls";
import { cmd, connect } from "@quorate/client";
import type { EpochsReport } from "@quorate/client/api";
import { generateUserKey, keyUser } from "@quorate/client/keys";
import { createVerifier, receiptsOf } from "@quorate/client/receipts";
import { type Genesis, genesisHash, toHex } from "@quorate/core";
import { createNodeCrypto, makeKeyPair, type Transport } from "@quorate/replica";
import { TlsIdentity } from "@quorate/replica/internals";
import { createTlsTransport } from "@quorate/replica/open";
import { tokenHash } from "@quorate/server";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { type ClusterOptions, startCluster } from "@quorate/test-kit/cluster";
import { splitLine } from "@quorate/test-kit/driver";
import { hasPython, readVectors, runPython } from "@quorate/test-kit/specification";
import { describe, expect, it } from "vitest";
import { printGenesis, readGenesis } from "../../src/config/genesis-file.ts";

type Roster = Parameters<Transport["setPeers"]>[0];

const TOKEN = "s".repeat(32);
const HOST = "127.0.0.1";
/** The bytes of the specification for a frame `FOLLOW` with the id 127, which asks for all commits. */
const FOLLOW_ALL = Uint8Array.of(19, 127, 0, 0, 0, 0);
const NO_OFFER = 21;
const PIECE = 22;

const hashOf = (genesis: Genesis): Uint8Array => genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
const hexOf = (text: string): string => Buffer.from(text).toString("hex");
const base64ToHex = (text: string): string => Buffer.from(text, "base64").toString("hex");

/** Starts a cluster with a user that signs and one that does not, and records each frame that a replica sends. */
async function startRecorded(options: ClusterOptions) {
  const key = await generateUserKey();
  const connections = new Map<string, { readonly sender: number; readonly frames: string[] }>();
  const transports: Transport[] = [];
  const rosters: Roster[] = [];
  const wrapTransport = (transport: Transport, sender: number): Transport => {
    transports[sender] = transport;
    return {
      send(to, channel, frame) {
        const name = `${sender} ${to} ${channel}`;
        if (!connections.has(name)) connections.set(name, { sender, frames: [] });
        connections.get(name)!.frames.push(toHex(frame));
        transport.send(to, channel, frame);
      },
      setPeers(roster) {
        rosters[sender] = roster;
        transport.setPeers(roster);
      },
      flush: () => transport.flush(),
      open: (events) => transport.open(events),
      close: () => transport.close(),
    };
  };
  const member = options.byzantine === undefined ? "" : "MEMBER r1";
  const users = [`app KEY ${key.publicKey} +@all`, `shop ${member} TOKENHASH ${tokenHash(TOKEN)} +@all`].map(splitLine);
  const cluster = await startCluster({ ...options, http: {}, users, wrapTransport });
  const genesis = printGenesis(cluster.genesis);
  const urls = cluster.replicas.map((_, index) => cluster.httpUrl(index));
  const app = connect(urls, keyUser({ user: "app", key }));
  const shop = connect(urls[0]!, { token: TOKEN, byzantine: 0 });
  atEnd(() => Promise.all([app.close(), shop.close()]));
  const receipts = receiptsOf(app, await createVerifier(genesis));

  /** Stops the cluster, and returns the result of the reader. */
  async function read(more: { readonly receipts?: readonly string[]; readonly hellos?: readonly string[] }) {
    const { epochs } = (await (await fetch(`${urls[0]}/v1/epochs`)).json()) as EpochsReport;
    await Promise.all([app.close(), shop.close()]);
    await cluster.close();
    const output = runPython("cluster.py", {
      ...{
        genesis,
        epochs: epochs.map(base64ToHex),
        connections: [...connections.values()],
        userKeys: { app: key.publicKey },
      },
      ...{ receipts: more.receipts?.map(base64ToHex) ?? [], hellos: more.hellos ?? [] },
    });
    expect(output, output).toMatch(/^\{/);
    return JSON.parse(output);
  }
  return { app, cluster, connections, read, receipts, rosters, shop, transports };
}

async function firstFrameOf(socket: TLSSocket): Promise<Buffer> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length >= 4 && bytes.length >= 4 + bytes.readUInt32BE()) break;
  }
  return bytes.subarray(0, 4 + bytes.readUInt32BE());
}

/**
 * Lets the TLS transport of r1 dial r2. Then sends that hello back to r1, as r3 and as a stranger. Returns the hello and the two
 * answers.
 */
async function hellosOf(genesis: Genesis, [r1, r2, r3]: readonly Roster[]): Promise<string[]> {
  const dialed = Promise.withResolvers<Buffer>();
  const use = (socket: TLSSocket): TLSSocket => {
    atEnd(() => void socket.destroy());
    return socket.on("error", () => {});
  };
  const server = createServer((raw) => {
    firstFrameOf(use(new TlsIdentity(r2!.privateKey).accept(raw))).then(dialed.resolve, () => {});
  }).listen(0, HOST);
  atEnd(() => void server.close());
  await once(server, "listening");
  const transport = createTlsTransport({
    ...{ cluster: { clusterId: genesis.clusterId, genesisHash: hashOf(genesis) }, boot: 70_000, lanes: ["r3"] },
    listen: { host: HOST, port: 0 },
    addresses: () => new Map([["r2", { host: HOST, port: (server.address() as AddressInfo).port }]]),
  });
  atEnd(() => transport.close());
  transport.setPeers(r1!);
  await transport.open({ up() {}, down() {}, frame() {} });
  const hello = await dialed.promise;
  const answerTo = async (key: KeyObject): Promise<Buffer> => {
    const raw = connectTcp(transport.port, HOST);
    await once(raw, "connect");
    const socket = use(new TlsIdentity(key).connect(raw));
    socket.write(hello);
    return firstFrameOf(socket);
  };
  const frames = [hello, await answerTo(r3!.privateKey), await answerTo(makeKeyPair().privateKey)];
  return frames.map((frame) => frame.subarray(4).toString("hex"));
}

it("a replica reads each genesis file of the vectors, and computes its published hash", () => {
  const cases = readVectors().cases.filter(({ type }) => type === "genesis");
  expect(cases).not.toEqual([]);
  for (const { input, name, value } of cases)
    expect(toHex(hashOf(readGenesis(JSON.stringify(input), name)))).toBe(value);
});

describe.runIf(hasPython())("the reader in Python", () => {
  const signed = (line: string, more = {}) =>
    expect.objectContaining({ line, user: "app", hasStamp: true, isVerified: true, ...more });
  const unsigned = (line: string, more = {}) =>
    expect.objectContaining({ line, user: "shop", hasStamp: true, isVerified: false, ...more });

  it("derives the commits that an observer gets in two epochs, and checks commands, receipts and hellos", async () => {
    const { app, cluster, read, receipts, rosters, shop } = await startRecorded({});
    const hellos = await hellosOf(cluster.genesis, rosters);
    const observer = cluster.replica(await cluster.addObserver());
    const write = async (value: string): Promise<void> => {
      await Promise.all([app.command("SET", "signed", value), shop.command("SET", "unsigned", value)]);
      // After a read, r1 has applied both writes.
      await shop.get("signed");
      const { commitIndex } = cluster.replica(0).status();
      await waitUntil(() => observer.status().commitIndex >= commitIndex, "the observer");
    };
    await write("0");
    const first = await receipts.run(cmd.command("HSET", "h", "field", "value"));
    await cluster.add();
    await write("1");
    const second = await receipts.run(cmd.command("HGETALL", "h"));
    const result = await read({ hellos, receipts: [first.receipt, (await receipts.get(2)).receipt] });

    for (const epoch of [0, 1]) {
      expect(result.commands).toContainEqual(signed(`SET signed ${epoch}`, { epoch, wasOffered: true }));
      expect(result.commands).toContainEqual(unsigned(`SET unsigned ${epoch}`, { epoch, wasOffered: true }));
    }
    expect(result.receipts).toMatchObject([
      { number: 1, index: first.entry.index, user: hexOf("app"), reply: [2, hexOf("1")] },
      {
        number: 2,
        time: second.entry.time,
        words: ["HGETALL", "h"].map(hexOf),
        reply: [
          8,
          [
            [
              [3, hexOf("field")],
              [3, hexOf("value")],
            ],
          ],
        ],
      },
    ]);
    const [hello, answer, refusal] = result.hellos;
    expect(hello).toMatchObject({ start: 70_000, lanes: 0 });
    expect([answer, refusal]).toEqual([{ ...hello, lanes: 2 }, { refusal: 3 }]);
    expect(result.kinds).toEqual(
      expect.arrayContaining(["HEADS", "POSITION", "EPOCH_SIGNATURE", "TARGET", "ATTESTATION"]),
    );
  });

  it("assembles the certificates of Byzantine mode from proposals and signatures, and checks an offer and a receipt", async () => {
    const { app, connections, read, receipts, shop, transports } = await startRecorded({ replicas: 4, byzantine: 1 });
    await Promise.all([app.command("SET", "signed", "0"), shop.command("SET", "unsigned", "0")]);
    const { receipt } = await receipts.run(cmd.incr("n"));
    await shop.get("signed");
    // A source serves a member like an observer, and the operators need not approve that.
    const answers = (kind: number): number =>
      connections.get("0 3 bulk")?.frames.filter((frame) => Number.parseInt(frame.slice(0, 2), 16) === kind).length ??
      0;
    let requests = 0;
    await waitUntil(() => {
      // The source refuses if the other members are slow to sign.
      if (answers(NO_OFFER) === requests) {
        requests += 1;
        transports[3]!.send(0, "blocks", FOLLOW_ALL);
        transports[3]!.flush();
      }
      return answers(PIECE) > 0;
    }, "the offered commits");
    const result = await read({ receipts: [receipt] });

    expect(result.commands).toContainEqual(signed("SET signed 0", { wasOffered: true }));
    expect(result.commands).toContainEqual(unsigned("SET unsigned 0", { wasOffered: true }));
    expect(result.receipts).toMatchObject([{ words: ["INCR", "n"].map(hexOf), reply: [2, hexOf("1")] }]);
  });
});

import { setTimeout as sleep, setImmediate as turn } from "node:timers/promises";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { BreakableTransport, NO_LINK_FAULTS } from "../../src/transport/breakable-transport.ts";
import { LinkedPeers } from "../../src/transport/peers.ts";
import { framed, greet, rawTls } from "./raw-peer.ts";
import { rosterOf } from "./rosters.ts";
import { TEST_TUNING, TlsCluster } from "./tls-cluster.ts";

/** Starts the transport of member 1 and connects to it. The test acts as member 0, which only sends keep-alives. */
async function setUp(silenceMs: number) {
  const cluster = new TlsCluster(2, { ...TEST_TUNING, silenceMs });
  const clusterInfo = { clusterId: cluster.genesis.clusterId, genesisHash: cluster.genesisHash };
  const transport = cluster.transport(1);
  let isUp = false;
  await transport.open({
    up: () => {
      isUp = true;
    },
    down: () => {
      isUp = false;
    },
    frame: () => {},
  });
  const open = async (channel: "blocks" | "bulk") => {
    const socket = await rawTls(transport.port, cluster.keys[0]);
    await greet(socket, { channel, boot: 5, attempt: 1 }, clusterInfo);
    socket.removeAllListeners("data").pause();
    return socket;
  };
  const blocks = await open("blocks");
  const bulkSocket = await open("bulk");
  const keepAlives = setInterval(() => {
    for (const socket of [blocks, bulkSocket]) socket.write(Buffer.alloc(4));
  }, 100);
  while (!isUp) await turn();
  const queued = () => transport.facts().peers[0]!.queuedBytes;
  /**
   * Sends large frames on the channel for blocks until the socket's buffers are full, and frames pile up in the transport's send
   * queue.
   */
  const fill = async (): Promise<void> => {
    const frame = new Uint8Array(64 * 1024).fill(1);
    for (let still = 0; still < 20;) {
      const before = queued().blocks;
      if (before < 2_000_000) transport.send(0, "blocks", frame);
      await turn();
      still = queued().blocks > 1_000_000 ? still + 1 : 0;
    }
  };
  const close = async (): Promise<void> => {
    clearInterval(keepAlives);
    blocks.destroy();
    bulkSocket.destroy();
    await transport.close();
  };
  return {
    blocks,
    bulkSocket,
    transport,
    queued,
    fill,
    close,
    isUp: () => isUp,
    stopKeepAlives: () => clearInterval(keepAlives),
  };
}

it("the TLS transport delays bulk frames while blocks wait", async () => {
  // A long interval, so that no timer fires during the test.
  const { blocks, bulkSocket, close, fill, isUp, queued, transport } = await setUp(120_000);
  await fill();
  const bulk = new Uint8Array(1_000).fill(2);
  transport.send(0, "bulk", bulk);
  for (let turns = 0; turns < 50; turns++) await turn();
  expect(queued()["bulk"]).toBe(framed(bulk).length);
  blocks.resume();
  const got = new Promise<Buffer>((resolve) => bulkSocket.once("data", resolve));
  bulkSocket.resume();
  expect(await got).toEqual(framed(bulk));
  expect(queued()["bulk"]).toBe(0);
  expect(isUp()).toBe(true);
  await close();
});

it("the TLS transport sends some bulk frames even if blocks always wait", async () => {
  const { bulkSocket, close, fill, isUp, queued, transport } = await setUp(1_000);
  await fill();
  const bulk = new Uint8Array(1_000).fill(2);
  transport.send(0, "bulk", bulk);
  const received: Buffer[] = [];
  bulkSocket.on("data", (chunk: Buffer) => received.push(chunk));
  bulkSocket.resume();
  for (let waited = 0; !Buffer.concat(received).includes(framed(bulk)); waited++) {
    expect(waited).toBeLessThan(1_000);
    await sleep(10);
  }
  expect(queued().blocks).toBeGreaterThan(0);
  expect(isUp()).toBe(true);
  await close();
});

it("both ends of a TLS link to 127.0.0.1 report a peer on loopback, also through the wrappers", async () => {
  const cluster = new TlsCluster(2);
  const reports: boolean[] = [];
  for (const index of [1, 0]) {
    const transport = new LinkedPeers().share(new BreakableTransport(() => cluster.transport(index), NO_LINK_FAULTS));
    transport.setPeers(rosterOf(cluster.keys, index));
    atEnd(() => transport.close());
    await transport.open({ up: (_, isLoopback) => reports.push(isLoopback), down: () => {}, frame: () => {} });
  }
  await waitUntil(() => reports.length === 2);
  expect(reports).toEqual([true, true]);
});

it("the TLS transport keeps the link to a silent peer that has announced a pause, until its next frame", async () => {
  const silenceMs = 400;
  const { blocks, bulkSocket, close, isUp, queued, stopKeepAlives, transport } = await setUp(silenceMs);
  atEnd(close);
  stopKeepAlives();
  const pause = framed(Uint8Array.of(0xff));
  bulkSocket.write(pause);
  const received: Buffer[] = [];
  blocks.on("data", (bytes: Buffer) => received.push(bytes)).resume();
  while (queued().blocks > 0) await turn();
  transport.announcePause?.();
  await sleep(3 * silenceMs);
  expect(isUp()).toBe(true);
  expect(Buffer.concat(received).includes(pause)).toBe(true);
  bulkSocket.write(Buffer.alloc(4));
  await waitUntil(() => !isUp(), "the end of the silent link");
});

import { atEnd, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { rosterOf } from "./rosters.ts";
import { TlsCluster } from "./tls-cluster.ts";

const HOUR_MS = 3_600_000;

it("a member that loses a link dials its missing peers without their pause, but only once in a pause", async () => {
  const cluster = new TlsCluster(4, { redialMsMin: HOUR_MS, redialMsMax: HOUR_MS, secondDialMs: HOUR_MS });
  const open = async (index: number) => {
    const transport = cluster.transport(index);
    atEnd(() => transport.close());
    await cluster.openWaiting(index, transport, { up: () => {}, down: () => {}, frame: () => {} });
    return transport;
  };
  const stopping = await open(2);
  const dialing = await open(0);
  const peer = (index: number) => dialing.facts().peers[index - 1]!;
  await waitUntil(() => dialing.facts().peers.length > 0 && peer(1).failedDials === 1 && peer(2).up);
  const restarted = await open(1);
  await stopping.close();
  await waitUntil(() => peer(1).up, "the link to the restarted member");
  await restarted.close();
  await waitUntil(() => peer(2).failedDials === 1);
  expect(peer(3).failedDials).toBe(2);
});

it("a member that starts dials at once, also the peers with lower numbers, which are pausing", async () => {
  const cluster = new TlsCluster(2, { redialMsMin: HOUR_MS, redialMsMax: HOUR_MS, secondDialMs: HOUR_MS });
  const pausing = cluster.transport(0);
  const starting = cluster.transport(1);
  atEnd(() => Promise.all([pausing.close(), starting.close()]));
  const silent = { up: () => {}, down: () => {}, frame: () => {} };
  await pausing.open(silent);
  await waitUntil(() => pausing.facts().peers[0]!.failedDials === 1);
  await starting.open(silent);
  await waitUntil(() => pausing.facts().peers[0]!.up);
});

it("attempts of both sides at the same moment result in one link for each pair", async () => {
  const cluster = new TlsCluster(5, { secondDialMs: 0 });
  const events: string[] = [];
  const transports = cluster.keys.map((_, index) => cluster.transport(index));
  for (const [index, transport] of transports.entries()) {
    atEnd(() => transport.close());
    transport.setPeers({ ...rosterOf(cluster.keys, index), peers: [] });
    await transport.open({ up: () => events.push("up"), down: () => events.push("down"), frame: () => {} });
  }
  for (const [index, transport] of transports.entries()) transport.setPeers(rosterOf(cluster.keys, index));
  await waitUntil(() => events.length >= 20 && transports.every((transport) => transport.facts().handshakes === 0));
  expect(events).toEqual(Array(20).fill("up"));
});

it("a member tries the address of the epoch and the configured one in turn", async () => {
  for (const isConfigured of [true, false]) {
    const cluster = new TlsCluster(2, { secondDialMs: HOUR_MS });
    const one = cluster.transport(0);
    const other = cluster.transport(1);
    atEnd(() => Promise.all([one.close(), other.close()]));
    const silent = { up: () => {}, down: () => {}, frame: () => {} };
    await other.open(silent);
    const [configured, inEpoch] = isConfigured ? [other.port, 1] : [1, other.port];
    cluster.address = () => ({ host: "127.0.0.1", port: configured });
    const roster = rosterOf(cluster.keys, 0);
    one.setPeers({ ...roster, peers: [{ ...roster.peers[0]!, address: `127.0.0.1:${inEpoch}` }] });
    await one.open(silent);
    await waitUntil(() => one.facts().peers[0]!.up);
  }
});

import { PEER_BYTES_MAX } from "@quorate/server";
import { expect, it, onTestFinished, vi } from "vitest";
import { LinkedPeers, PEER_ANSWER, PEER_REQUEST } from "../../src/transport/peers.ts";
import type { TransportEvents } from "../../src/transport/transport.ts";

/** The test acts as member 1. The server returns each request as its answer. */
async function link() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const peers = new LinkedPeers();
  const sent: string[] = [];
  const events = await new Promise<TransportEvents>((resolve) => {
    const shared = peers.share({
      open: async (opened) => resolve(opened),
      send: (_to, _channel, frame) => void sent.push(Buffer.from(frame.subarray(1)).toString()),
      flush() {},
      async close() {},
    });
    void shared.open({ up() {}, down() {}, frame() {} });
  });
  peers.serve({ up() {}, down() {}, answer: (_, request) => request });
  events.up(1);
  const receive = (kind: number, text: string) => events.frame(1, Buffer.from(String.fromCharCode(kind) + text));
  return { events, peers, receive, sent };
}

it("requests to a slow member end without an answer, and its late answer goes to no other request", async () => {
  const { peers, receive, sent } = await link();
  const early = [peers.request(1, 1), peers.request(1, 2)];
  const patient = peers.request(1, 3, { waitsIfSlow: true });
  vi.runAllTimers();
  expect(await Promise.all([...early, peers.request(1, 4)])).toEqual([undefined, undefined, undefined]);
  expect(sent).toEqual(["1"]);
  receive(PEER_ANSWER, "10");
  receive(PEER_ANSWER, "30");
  expect([sent, await patient]).toEqual([["1", "3"], 30]);
});

it("requests end when their link ends", async () => {
  const { events, peers } = await link();
  const request = peers.request(1, 1, { waitsIfSlow: true });
  events.down(1);
  expect([await request, await peers.request(1, 2), vi.getTimerCount()]).toEqual([undefined, undefined, 0]);
});

it("a replica answers one request of a flood in a turn, and reads no invalid or large request", async () => {
  const { receive, sent } = await link();
  for (const text of ["1", "{", JSON.stringify("x".repeat(PEER_BYTES_MAX))]) {
    for (const kind of [PEER_REQUEST, PEER_ANSWER, PEER_REQUEST]) receive(kind, text);
    vi.runAllTimers();
  }
  expect(sent).toEqual(["1", "", ""]);
});

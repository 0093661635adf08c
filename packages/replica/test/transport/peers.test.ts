import { PEER_BYTES_MAX } from "@quorate/server";
import { expect, it, onTestFinished, vi } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { LinkedPeers, PEER_ANSWER, PEER_REQUEST } from "../../src/transport/peers.ts";
import type { Transport, TransportEvents } from "../../src/transport/transport.ts";
import { rosterOf } from "./rosters.ts";

/**
 * Sets up member 0's `LinkedPeers`, the object through which a replica sends requests to its peers and serves theirs. It runs on
 * a fake transport with a link to member 1, which the test plays. Member 0 serves requests of the kind "echo" by returning each
 * request as its answer.
 */
async function link() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const peers = new LinkedPeers();
  const sent: string[] = [];
  const keys = [makeKeyPair(), makeKeyPair()];
  let shared!: Transport;
  const events = await new Promise<TransportEvents>((resolve) => {
    shared = peers.share({
      open: async (opened) => resolve(opened),
      send: (_to, _channel, frame) => void sent.push(Buffer.from(frame.subarray(1)).toString()),
      setPeers() {},
      flush() {},
      async close() {},
    });
    shared.setPeers(rosterOf(keys, 0));
    void shared.open({ up() {}, down() {}, frame() {} });
  });
  peers.serve("echo", { up() {}, down() {}, answer: (_, request) => request });
  events.up(1, false);
  const receive = (kind: number, text: string) =>
    events.frame(1, Buffer.from(String.fromCharCode(kind) + text), "bulk");
  return { events, keys, peers, receive, sent, shared };
}

it("requests to a slow member end without an answer, and its late answer goes to no other request", async () => {
  const { peers, receive, sent } = await link();
  const early = [peers.request("echo", 1, 1), peers.request("echo", 1, 2)];
  vi.runAllTimers();
  expect(await Promise.all([...early, peers.request("echo", 1, 4)])).toEqual([undefined, undefined, undefined]);
  expect(sent).toEqual(['["echo",1]']);
  receive(PEER_ANSWER, "10");
  const later = peers.request("echo", 1, 3);
  receive(PEER_ANSWER, "30");
  expect([sent, await later]).toEqual([['["echo",1]', '["echo",3]'], 30]);
});

it("requests end when their link ends", async () => {
  const { events, peers } = await link();
  const request = peers.request("echo", 1, 1);
  events.down(1);
  expect([await request, await peers.request("echo", 1, 2), vi.getTimerCount()]).toEqual([undefined, undefined, 0]);
});

it("a replica answers one request of a flood in a turn, and reads no invalid or large request", async () => {
  const { receive, sent } = await link();
  for (const text of ['["echo",1]', "{", JSON.stringify(["echo", "x".repeat(PEER_BYTES_MAX)])]) {
    for (const kind of [PEER_REQUEST, PEER_ANSWER, PEER_REQUEST]) receive(kind, text);
    vi.runAllTimers();
  }
  expect(sent).toEqual(["1", "", ""]);
});

it("the next request of a member waits nine times as long as its last one took", async () => {
  const { peers, receive, sent } = await link();
  peers.serve("long", { up() {}, down() {}, answer: () => void vi.advanceTimersByTime(10) });
  receive(PEER_REQUEST, '["long"]');
  vi.runAllTimers();
  const answeredAt = performance.now();
  receive(PEER_REQUEST, '["echo",1]');
  vi.runAllTimers();
  expect([sent, performance.now() - answeredAt]).toEqual([["", "1"], 90]);
});

it("a request reaches only the server of its service, and each server learns of the links", async () => {
  const { events, peers, receive, sent } = await link();
  const links: string[] = [];
  const stop = peers.serve("other", {
    up: () => links.push("up"),
    down: () => links.push("down"),
    answer: () => "other",
  });
  const ask = (text: string): void => {
    receive(PEER_REQUEST, text);
    vi.runAllTimers();
  };
  for (const text of ['["other",1]', '["echo",2]', '["unknown",3]', '"echo"']) ask(text);
  events.down(1);
  events.up(1, false);
  stop();
  ask('["other",4]');
  expect(sent).toEqual(['"other"', "2", "", "", ""]);
  expect(links).toEqual(["up", "down", "up"]);
});

it("servers see a link only while both replicas are members, and other requests get an empty answer", async () => {
  const { keys, peers, receive, sent, shared } = await link();
  const links: string[] = [];
  peers.serve("other", { up: () => links.push("up"), down: () => links.push("down"), answer: () => "other" });
  const roster = rosterOf(keys, 0);
  const withLearner = { ...roster, peers: [{ ...roster.peers[0]!, role: "learner" as const }] };
  for (const next of [withLearner, roster, { ...roster, role: "leaving" as const }]) {
    shared.setPeers(next);
    receive(PEER_REQUEST, '["other",1]');
    vi.runAllTimers();
  }
  expect(links).toEqual(["up", "down", "up", "down"]);
  expect([sent, peers.linked, await peers.request("echo", 1, 1)]).toEqual([["", '"other"', ""], [], undefined]);
});

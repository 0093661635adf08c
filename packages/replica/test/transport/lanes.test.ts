// Lanes over real TLS connections: who gets them, what closes them, and what happens if they stall or break at any byte.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { atEnd, SEED, scaled } from "@quorate/test-kit";
import { advance, useTestClock } from "@quorate/test-kit/clock";
import { beforeEach, describe, expect, it } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import type { Hello } from "../../src/transport/hello.ts";
import { LANES_MAX } from "../../src/transport/lane-limit.ts";
import { COPY_BYTES_MAX } from "../../src/transport/lanes.ts";
import { randomNumbers } from "./random-numbers.ts";
import { closed, framed, greet, rawTls } from "./raw-peer.ts";
import { rosterOf } from "./rosters.ts";
import { TEST_TUNING, TlsCluster } from "./tls-cluster.ts";
import { TransportMember } from "./transport-member.ts";

/** Only the member with the lower number dials. */
const TUNING = { ...TEST_TUNING, secondDialMs: 3_600_000 };

beforeEach(useTestClock);

async function until(holds: () => boolean): Promise<void> {
  for (let waited = 0; !holds(); waited += 10) {
    if (waited > 60_000) throw new Error(`never: ${holds}`);
    await advance(10);
  }
}

async function open(cluster: TlsCluster, self: number, lanes: readonly string[]) {
  cluster.lanes[self] = lanes;
  const transport = cluster.transport(self);
  const member = new TransportMember(self, 1, transport);
  atEnd(() => member.close());
  await cluster.openWaiting(self, transport, member);
  return Object.assign(member, { facts: () => transport.facts().peers[0]!, tls: transport });
}

async function openPair(first: readonly string[], second: readonly string[], cluster = new TlsCluster(2, TUNING)) {
  const listening = await open(cluster, 1, second);
  const dialing = await open(cluster, 0, first);
  await until(() => dialing.links.size + listening.links.size === 2);
  return { cluster, dialing, listening };
}

it.each([
  [["r2"], ["r1"], LANES_MAX],
  [["r2"], ["r3"], LANES_MAX],
  [["r3"], ["r1"], LANES_MAX],
  [["r3"], ["r3"], 0],
  [["r2"], [], 0],
  [[], ["r1"], 0],
])("members with the settings %j and %j get %i lanes", async (first, second, lanes) => {
  const { dialing, listening } = await openPair(first, second);
  await advance(2_000);
  await until(() => dialing.facts().lanes === lanes && listening.facts().lanes === lanes);
  expect(Object.values(listening.tls.facts().refused).filter((count) => count > 0)).toEqual([]);
  expect(dialing.facts().lanesEnded.failed).toBe(0);
});

describe("a link with all lanes", () => {
  async function setUp() {
    const { cluster, dialing, listening } = await openPair(["r2"], ["r1"]);
    const untilLanes = (count: number) => until(() => [dialing, listening].every((end) => end.facts().lanes === count));
    await untilLanes(LANES_MAX);
    return { cluster, dialing, listening, untilLanes };
  }

  it.each([
    ["dialing", "observer"],
    ["listening", "leaving"],
  ] as const)("has none while the %s end has the role %s, and gets them again as a member", async (side, otherRole) => {
    const { cluster, dialing, listening, untilLanes } = await setUp();
    const [changed, other] = side === "dialing" ? [dialing, listening] : [listening, dialing];
    const setRole = (role: "member" | "observer" | "leaving"): void => {
      const roster = rosterOf(cluster.keys, other.member);
      changed.tls.setPeers({ ...rosterOf(cluster.keys, changed.member), role });
      other.tls.setPeers({ ...roster, peers: roster.peers.map((peer) => ({ ...peer, role })) });
    };
    setRole(otherRole);
    await untilLanes(0);
    await advance(3_000);
    expect([dialing.facts().lanesEnded.failed, listening.tls.facts().refused.stale]).toEqual([0, 0]);
    setRole("member");
    await untilLanes(LANES_MAX - 1);
    expect(dialing.facts().links).toBe(1);
  });

  it("is followed by a link with one lane less when it fails", async () => {
    const { cluster, dialing, listening, untilLanes } = await setUp();
    listening.tls.setPeers({ ...rosterOf(cluster.keys, 1), peers: [] });
    await until(() => !dialing.facts().up);
    listening.tls.setPeers(rosterOf(cluster.keys, 1));
    await until(() => dialing.facts().up);
    await untilLanes(LANES_MAX - 1);
    await advance(3_000);
    expect([dialing.facts().links, dialing.facts().lanes]).toEqual([2, LANES_MAX - 1]);
  });
});

describe("a member at the listener", () => {
  const LINK = { channel: "blocks", boot: 7, attempt: 1 } as const;
  const LANE: Hello = { ...LINK, lanes: "lane" };

  async function setUp(lanes = ["r1"], silenceMs = 3_600_000) {
    const cluster = new TlsCluster(2, { ...TUNING, silenceMs });
    const victim = await open(cluster, 1, lanes);
    const frames: number[][] = [];
    victim.onRawFrame = (bytes) => frames.push([...bytes]);
    const dial = async (hello: Hello, key = cluster.keys[0]!) => {
      const socket = await rawTls(victim.tls.port, key);
      atEnd(() => void socket.destroy());
      const info = { clusterId: cluster.genesis.clusterId, genesisHash: cluster.genesisHash };
      return { answer: await greet(socket, hello, info), socket };
    };
    const link = async (hello: Hello = LINK) => {
      const { socket } = await dial(hello);
      await dial({ ...hello, channel: "bulk" });
      return socket;
    };
    return { cluster, dial, frames, link, victim };
  }

  it("gets a lane only for its own present link, and only a limited number", async () => {
    const { dial, link, victim } = await setUp();
    expect((await dial(LANE)).answer).toEqual({ refused: "stale" });
    await link();
    expect((await dial(LANE, makeKeyPair())).answer).toEqual({ refused: "unknown-key" });
    for (const other of [{ boot: 8 }, { attempt: 0 }, { attempt: 2 }])
      expect((await dial({ ...LANE, ...other })).answer).toEqual({ refused: "stale" });
    for (let lane = 0; lane < LANES_MAX; lane++) expect((await dial(LANE)).answer).toEqual(LANE);
    expect((await dial(LANE)).answer).toEqual({ refused: "stale" });
    expect(victim.events).toEqual(["up 0"]);
  });

  it("gets no lane from a replica without the setting", async () => {
    const { dial, link } = await setUp([]);
    await link();
    expect((await dial(LANE)).answer).toEqual({ refused: "stale" });
  });

  it("gets no lane as an observer", async () => {
    const { cluster, dial, link, victim } = await setUp();
    const roster = rosterOf(cluster.keys, 1);
    victim.tls.setPeers({ ...roster, peers: roster.peers.map((peer) => ({ ...peer, role: "observer" })) });
    await link();
    expect((await dial(LANE)).answer).toEqual({ refused: "stale" });
  });

  it("keeps its lanes during a pause that it has announced", async () => {
    const { dial, link, victim } = await setUp(["r1"], TUNING.silenceMs);
    const blocks = await link();
    blocks.write(framed(Uint8Array.of(0xff)));
    await dial(LANE);
    await advance(2 * TUNING.silenceMs);
    expect([victim.facts().up, victim.facts().lanes]).toEqual([true, 1]);
  });

  it("cannot make a frame arrive twice by giving its copy other bytes", async () => {
    const { dial, frames, link } = await setUp();
    const blocks = await link();
    (await dial(LANE)).socket.write(framed(Uint8Array.of(0, 0, 1, 11, 0, 1, 12)));
    await until(() => frames.length > 0);
    blocks.write(Buffer.concat([framed(Uint8Array.of(13)), framed(Uint8Array.of(14))]));
    await until(() => frames.length > 1);
    expect(frames).toEqual([[11], [14]]);
  });

  it.each([
    ["oversize", new Uint8Array(COPY_BYTES_MAX + 1)],
    ["malformed", Uint8Array.of(0, 0, 9, 1)],
    ["malformed", Uint8Array.of(0, 0, 0)],
    ["malformed", Uint8Array.of(0x80)],
  ] as const)("loses its link and all lanes after a copy that is %s", async (reason, copy) => {
    const { dial, frames, link, victim } = await setUp();
    const sockets = [await link(), (await dial(LANE)).socket, (await dial(LANE)).socket];
    sockets[2]!.write(Buffer.concat([framed(copy), framed(Uint8Array.of(0, 0, 1, 11))]));
    await Promise.all(sockets.map(closed));
    expect([victim.facts().ended[reason], frames]).toEqual([1, []]);
  });

  it.each(["its removal", "a change of its key", "a change of the replica's key", "its next start"] as const)(
    "loses its lanes at %s",
    async (event) => {
      const { cluster, dial, link, victim } = await setUp();
      await link();
      const { socket } = await dial(LANE);
      const keys = cluster.keys.with(event === "a change of its key" ? 0 : 1, makeKeyPair());
      if (event === "its next start") await link({ ...LINK, boot: 8 });
      else if (event === "its removal") victim.tls.setPeers({ ...rosterOf(cluster.keys, 1), peers: [] });
      else victim.tls.setPeers(rosterOf(keys, 1));
      await closed(socket);
      expect((await dial(LANE)).answer).toHaveProperty("refused");
      expect(victim.violations).toEqual([]);
    },
  );
});

/** Opens a TCP proxy that stalls each connection at random bytes, and breaks those of lanes at a random byte. */
async function openBadPath(portOf: () => number, random: () => number): Promise<number> {
  let connections = 0;
  const server = createServer({ noDelay: true }, (near) => {
    const isLane = ++connections > 2;
    const far = connect({ host: "127.0.0.1", port: portOf(), noDelay: true });
    const pass = (source: Socket, target: Socket): void => {
      let leftBytes = isLane && random() < 0.3 ? Math.floor(2 ** (8 + 9 * random())) : Number.POSITIVE_INFINITY;
      let passed = Promise.resolve();
      const later = (action: () => void): void => {
        const stall = random() < 0.03 ? advance(300 * random()) : undefined;
        passed = passed.then(() => stall).then(action);
      };
      source.on("data", (data: Buffer) => {
        const chunk = data.subarray(0, Math.min(data.length, leftBytes));
        const cut = Math.floor(random() * chunk.length);
        leftBytes -= chunk.length;
        for (const part of [chunk.subarray(0, cut), chunk.subarray(cut)]) later(() => target.write(part));
        // A broken lane is closed, or stays silent.
        if (leftBytes === 0 && chunk.length > 0 && random() < 0.7) later(() => target.end());
      });
      source.on("error", () => {}).on("close", () => target.destroy());
    };
    pass(near, far);
    pass(far, near);
  });
  atEnd(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

it("each frame arrives once and in order while lanes stall, overtake each other, and break at any byte", async () => {
  const random = randomNumbers(SEED);
  const members: Awaited<ReturnType<typeof open>>[] = [];
  for (let pair = 0; pair < scaled({ small: 6, all: 8, long: 40 }); pair++) {
    const cluster = new TlsCluster(2, { ...TUNING, silenceMs: 2_500, handshakeMs: 2_500 });
    const direct = cluster.address.bind(cluster);
    const port = await openBadPath(() => direct(1)!.port, random);
    cluster.address = () => ({ host: "127.0.0.1", port });
    const { dialing, listening } = await openPair(["r2"], ["r1"], cluster);
    members.push(dialing, listening);
  }
  const total = (of: (facts: ReturnType<(typeof members)[0]["facts"]>) => number): number =>
    members.reduce((sum, member) => sum + of(member.facts()), 0);
  for (let step = 0; step < scaled({ small: 400, all: 800, long: 5_000 }); step++) {
    for (const member of members) member.broadcast(random() < 0.9 ? "blocks" : "bulk", (2 ** (11 * random())) | 0);
    await advance(20);
  }
  for (const [at, end] of members.entries())
    await until(() => end.received(1 - end.member, "blocks") === members[at ^ 1]!.sent(end.member, "blocks"));
  expect(members.flatMap(({ violations }) => violations)).toEqual([]);
  expect(members.map(({ events }) => events.length)).toEqual(members.map(() => 1));
  expect(total(({ lanesEnded: { closed, failed, silent } }) => closed + failed + silent)).toBeGreaterThan(0);
  expect(total(({ laneFramesFirst }) => laneFramesFirst)).toBeGreaterThan(100);
});

// Conformance suite for implementations of the `Transport` interface:
//
//     for (const { name, run } of transportConformance(subject)) it(name, run);
//
// During every check, each `TransportMember` also verifies the order and the content of all events and frames.

import { FRAME_BYTES_MAX, type MemberNumber } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { type KeyPair, makeKeyPair } from "../../src/crypto/keys.ts";
import type { Transport } from "../../src/transport/transport.ts";
import { assert, assertEqual, assertThrows, type NamedCheck } from "./named-check.ts";
import { rosterOf } from "./rosters.ts";
import { TransportMember } from "./transport-member.ts";

export interface TransportSubject {
  /** Creates members that can reach each other. No transport is open yet. */
  create(members: number): TransportCluster | Promise<TransportCluster>;
  /** Waits for some milliseconds, in which the transports make progress. */
  pause(): Promise<void>;
}

export interface TransportCluster {
  readonly keys: readonly KeyPair[];
  /** Creates a new transport for a member, as after a restart. The member's previous transport must be closed. */
  transport(member: MemberNumber): Transport;
  /** The size limit of the send queue for one peer and channel. */
  readonly queueBytesMax: number;
  /**
   * The number of calls of `pause` that together last longer than the transport's timeout for a silent link. A link that is still
   * up after them must have sent keep-alives.
   */
  readonly silentPauses: number;
  /** Silently drops all traffic from one member to another. Omit this method if the transport cannot simulate that. */
  cut?(from: MemberNumber, to: MemberNumber): void;
  heal?(from: MemberNumber, to: MemberNumber): void;
  close(): Promise<void>;
}

export function transportConformance(subject: TransportSubject): readonly NamedCheck[] {
  return CHECKS.map(([name, count, check]) => ({
    name,
    async run() {
      const members = new Members(subject, await subject.create(count), count);
      try {
        await check(members);
        members.throwViolations();
      } finally {
        await members.close();
      }
    },
  }));
}

const CHANNELS: readonly Channel[] = ["blocks", "bulk"];
const PAUSES_MAX = 3_000;

/** The cluster members that take part in one conformance check. */
class Members {
  readonly cluster: TransportCluster;
  /** The most recently opened `TransportMember` of each member. A check simulates a restart by opening a new one. */
  readonly current: TransportMember[] = [];
  readonly #subject: TransportSubject;
  readonly #count: number;
  readonly #all: TransportMember[] = [];

  constructor(subject: TransportSubject, cluster: TransportCluster, count: number) {
    this.#subject = subject;
    this.cluster = cluster;
    this.#count = count;
  }

  /**
   * Creates and opens a new transport for the member `index`, as at a start or a restart, and returns the `TransportMember` that
   * wraps it.
   */
  async open(index: MemberNumber): Promise<TransportMember> {
    const member = new TransportMember(index, this.#all.length, this.cluster.transport(index));
    this.current[index] = member;
    this.#all.push(member);
    await member.open();
    return member;
  }

  /** Opens all members and waits until all links are up. */
  async openAll(): Promise<readonly TransportMember[]> {
    for (let index = 0; index < this.#count; index++) await this.open(index);
    await this.allLinked();
    return this.current;
  }

  async allLinked(): Promise<void> {
    await this.until("all links are up", () => this.current.every(({ links }) => links.size === this.#count - 1));
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    for (let pauses = 0; !holds(); pauses++) {
      this.throwViolations();
      if (pauses >= PAUSES_MAX) {
        const events = this.#all.map((one) => `${one.member}: ${one.events.join(", ") || "none"}`).join("; ");
        throw new Error(`timeout: ${what}. Events by member: ${events}`);
      }
      await this.#subject.pause();
    }
  }

  assertNoLinkLost(): void {
    for (const { events, member } of this.current) {
      const lost = events.filter((event) => event.startsWith("down"));
      assertEqual(lost, [], `lost links of member ${member}`);
      assertEqual(events.length, this.#count - 1, `number of events of member ${member}`);
    }
  }

  async pause(times: number): Promise<void> {
    for (let index = 0; index < times; index++) await this.#subject.pause();
  }

  throwViolations(): void {
    for (const { violations } of this.#all) for (const violation of violations) throw new Error(violation);
  }

  async close(): Promise<void> {
    for (const member of this.current) await member?.close();
    await this.cluster.close();
  }
}

type Check = (members: Members) => Promise<void>;

const CHECKS: readonly (readonly [name: string, members: number, check: Check])[] = [
  [
    "reports each link once at both ends",
    4,
    async (members) => {
      await members.openAll();
      members.assertNoLinkLost();
    },
  ],
  [
    "delivers every frame of a link unchanged, and in order on each channel",
    3,
    async (members) => {
      const all = await members.openAll();
      for (let turn = 0; turn < 40; turn++) {
        for (const member of all) {
          for (let index = 0; index < 12; index++) {
            const length = (turn * 997 + index * 4_093) % (index === 0 ? 60_000 : 3_000);
            for (const channel of CHANNELS) member.broadcast(channel, length);
          }
        }
        if (turn % 3 === 0) await members.pause(1);
      }
      await members.until("all frames arrive", () => all.every((member) => hasAll(member, all)));
      members.assertNoLinkLost();
    },
  ],
  [
    "delivers frames of the largest size",
    2,
    async (members) => {
      const [one, other] = (await members.openAll()) as [TransportMember, TransportMember];
      for (const channel of CHANNELS) {
        one.send(1, channel, FRAME_BYTES_MAX);
        other.send(0, channel, FRAME_BYTES_MAX);
        other.send(0, channel, 0);
      }
      await members.until("the large frames arrive", () => hasAll(one, [other]) && hasAll(other, [one]));
      members.assertNoLinkLost();
    },
  ],
  [
    "refuses to send an empty or a too large frame",
    2,
    async (members) => {
      const [{ transport }] = (await members.openAll()) as [TransportMember];
      for (const channel of CHANNELS) {
        assertThrows(() => transport.send(1, channel, new Uint8Array(0)), "an empty frame");
        assertThrows(() => transport.send(1, channel, new Uint8Array(FRAME_BYTES_MAX + 1)), "a too large frame");
      }
    },
  ],
  [
    "gives each receiver its own copy of the bytes",
    3,
    async (members) => {
      const [one, left, right] = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
      const received: Uint8Array[] = [];
      left.onRawFrame = (bytes) => {
        received.push(bytes.slice());
        bytes.fill(0xee);
      };
      right.onRawFrame = left.onRawFrame;
      for (const length of [20, 5_000, 200_000]) {
        const bytes = new Uint8Array(length).fill(7);
        for (const to of [1, 2]) one.transport.send(to, "blocks", bytes);
      }
      await members.until("all frames arrive", () => received.length === 6);
      for (const bytes of received) {
        assert(
          bytes.every((byte) => byte === 7),
          "a change by one receiver is invisible to the other, and to slices taken before",
        );
      }
    },
  ],
  [
    "ignores frames to itself, to unknown members and to members without a link",
    3,
    async (members) => {
      const one = await members.open(0);
      const other = await members.open(1);
      for (const to of [0, 1, 2, 7]) one.transport.send(to, "blocks", Uint8Array.of(1));
      await members.until("the two members are linked", () => one.links.size === 1 && other.links.size === 1);
      for (const to of [0, 2, 7]) one.transport.send(to, "blocks", Uint8Array.of(1));
      one.send(1, "blocks", 10);
      await members.until("the frame arrives", () => hasAll(other, [one]));
    },
  ],
  [
    "resets a link, and no other, if its queue exceeds the limit",
    3,
    async (members) => {
      const [one, slow, other] = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
      for (const channel of CHANNELS) {
        const before = one.events.length;
        const beforeSlow = slow.events.length;
        const length = 256 * 1024;
        for (let bytes = 0; bytes <= members.cluster.queueBytesMax; bytes += length) {
          one.send(1, channel, length);
          one.send(2, channel, 100);
        }
        await members.until(
          "both ends see the link down and up",
          () => one.events.length >= before + 2 && slow.events.length >= beforeSlow + 2,
        );
        await members.allLinked();
        one.send(1, channel, 10);
        await members.until("both links deliver all frames", () => [slow, other].every((peer) => hasAll(peer, [one])));
      }
      assert(!other.events.includes("down 0"), "the link to the other peer stays up");
    },
  ],
  [
    "keeps an idle link",
    3,
    async (members) => {
      await members.openAll();
      await members.pause(members.cluster.silentPauses);
      members.assertNoLinkLost();
    },
  ],
  [
    "reports a closed member to its peers, reports nothing to it, and can be closed twice",
    3,
    async (members) => {
      const [one, left, right] = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
      left.broadcast("blocks", 1_000);
      await Promise.all([one.close(), one.close()]);
      left.broadcast("blocks", 1_000);
      one.transport.send(1, "blocks", Uint8Array.of(1));
      await members.until("both peers see the link down", () => !left.links.has(0) && !right.links.has(0));
      assert(left.links.has(2) && right.links.has(1), "the link between the peers stays up");
      await members.pause(5);
    },
  ],
  [
    "reports nothing after it was closed during the reset of a link",
    2,
    async (members) => {
      const [one, other] = (await members.openAll()) as [TransportMember, TransportMember];
      const length = 256 * 1024;
      for (let bytes = 0; bytes <= members.cluster.queueBytesMax; bytes += length) one.send(1, "blocks", length);
      await one.close();
      await members.until("the peer sees the link down", () => other.links.size === 0);
      await members.pause(5);
    },
  ],
  [
    "can be closed before it is linked, and during an event",
    2,
    async (members) => {
      await (await members.open(0)).close();
      const one = await members.open(0);
      const other = await members.open(1);
      const closings: Promise<void>[] = [];
      other.onFrame = () => closings.push(other.close());
      await members.until("the members are linked", () => one.links.size === 1 && other.links.size === 1);
      for (let index = 0; index < 20; index++) one.send(1, "blocks", 5_000);
      await members.until("the peer sees the link down", () => one.links.size === 0);
      assertEqual(closings.length, 1, "number of frames that arrived");
      await Promise.all(closings);
    },
  ],
  [
    "links the next instance of a member, and delivers no frame of the instance before",
    3,
    async (members) => {
      await members.openAll();
      for (const [turn, index] of [0, 2, 1, 1, 0].entries()) {
        for (const member of members.current) {
          for (let sent = 0; sent < 30; sent++) member.broadcast(sent % 2 === 0 ? "blocks" : "bulk", 20_000);
        }
        if (turn % 2 === 0) await members.pause(1);
        await members.current[index]?.close();
        await members.open(index);
        await members.allLinked();
        for (const member of members.current) member.broadcast("blocks", 10);
        await members.until("the new links deliver all frames", () =>
          members.current.every((member) => hasAll(member, members.current)),
        );
      }
    },
  ],
  [
    "links two members that restart at the same time",
    2,
    async (members) => {
      await members.openAll();
      for (let turn = 0; turn < 5; turn++) {
        await Promise.all(members.current.map((member) => member.close()));
        await Promise.all([members.open(turn % 2), members.open(1 - (turn % 2))]);
        await members.allLinked();
        for (const member of members.current) member.broadcast("bulk", 100);
        await members.until("the new link delivers all frames", () =>
          members.current.every((member) => hasAll(member, members.current)),
        );
      }
    },
  ],
  [
    "ends the link to a dropped peer after its queued frames, and makes it again when the peer is added",
    3,
    async (members) => {
      const [one, other, third] = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
      const roster = rosterOf(members.cluster.keys, 0);
      let frames = 0;
      other.onFrame = () => frames++;
      one.transport.setPeers({ ...roster, peers: roster.peers.slice(1) });
      for (const channel of CHANNELS) for (let sent = 0; sent < 5; sent++) one.send(1, channel, 1_000);
      await members.until("both ends see the link down", () => !one.links.has(1) && !other.links.has(0));
      assertEqual(frames, 10, "number of frames that arrived");
      await members.pause(20);
      assert(!one.links.has(1), "no link comes up with a dropped peer");
      one.transport.setPeers(roster);
      await members.allLinked();
      assertEqual(third.events.length, 2, "number of events of the member that was not dropped");
    },
  ],
  [
    "offers an inquiry instead of a link while a peer does not know the new key",
    3,
    async (members) => {
      const [one, other, late] = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
      const keys = members.cluster.keys.with(1, makeKeyPair());
      for (const { member, transport } of [one, other]) transport.setPeers(rosterOf(keys, member));
      await members.until("the two have a new link", () => one.events.length === 4 && other.links.has(0));
      await members.until("one side has an answer", () => other.answers.length + late.answers.length > 0);
      const expected = other.answers.length > 0 ? { request: { from: 1 }, by: 2 } : { request: { from: 2 }, by: 1 };
      assertEqual([...other.answers, ...late.answers][0], expected, "the answer");
      await members.until("the old link is down", () => !late.links.has(1));
      late.transport.setPeers(rosterOf(keys, 2));
      await members.allLinked();
    },
  ],
  [
    "links a replica without a number that its peer does not dial, but not two replicas that do not dial",
    2,
    async (members) => {
      const one = await members.open(0);
      const other = await members.open(1);
      const passive = (self: number) => {
        const roster = rosterOf(members.cluster.keys, self);
        return { ...roster, peers: roster.peers.map((peer) => ({ ...peer, isDialed: false })) };
      };
      await members.allLinked();
      one.transport.setPeers({ ...passive(0), peers: [] });
      other.transport.setPeers(passive(1));
      await members.until("the link is down", () => one.links.size + other.links.size === 0);
      one.transport.setPeers(passive(0));
      await members.pause(20);
      assertEqual(one.links.size, 0, "number of links");
      other.transport.setPeers({ ...rosterOf(members.cluster.keys, 1), number: undefined });
      await members.allLinked();
    },
  ],
  [
    "closes both ends of a link that is cut from 0 to 1, until it is healed",
    3,
    (members) => cutAndHeal(members, [[0, 1]]),
  ],
  [
    "closes both ends of a link that is cut from 1 to 0, until it is healed",
    3,
    (members) => cutAndHeal(members, [[1, 0]]),
  ],
  [
    "closes both ends of a link that is cut in both directions, until it is healed",
    3,
    (members) =>
      cutAndHeal(members, [
        [0, 1],
        [1, 0],
      ]),
  ],
];

async function cutAndHeal(
  members: Members,
  directions: readonly (readonly [from: MemberNumber, to: MemberNumber])[],
): Promise<void> {
  const all = (await members.openAll()) as [TransportMember, TransportMember, TransportMember];
  const [one, other, third] = all;
  const { cluster } = members;
  if (cluster.cut === undefined || cluster.heal === undefined) return;
  for (const [from, to] of directions) cluster.cut(from, to);
  for (const member of all) member.broadcast("blocks", 10);
  await members.until(
    "both ends see the link down",
    () => one.events.includes("down 1") && other.events.includes("down 0"),
  );
  await members.pause(20);
  assert(!one.links.has(1) && !other.links.has(0), "no link comes up over a cut");
  for (const [from, to] of directions) cluster.heal(from, to);
  await members.allLinked();
  for (const member of all) member.broadcast("blocks", 10);
  await members.until("all links deliver all frames", () => all.every((member) => hasAll(member, all)));
  assertEqual(third.events.length, 2, "number of events of the member whose links were not cut");
}

/** Whether a member has received everything that the others sent over the current links. */
function hasAll(receiver: TransportMember, senders: readonly TransportMember[]): boolean {
  return senders.every(
    (sender) =>
      sender === receiver ||
      CHANNELS.every((channel) => receiver.received(sender.member, channel) === sender.sent(receiver.member, channel)),
  );
}

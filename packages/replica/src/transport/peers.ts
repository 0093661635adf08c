// Requests between the servers of two members, about state that is not replicated: clients and their subscriptions.
//
// The requests share the links with consensus. A replica has one unanswered request for each member, and answers one request of
// each member in an iteration of the event loop. After a long request, the member's next one waits. So requests cannot fill a link or
// stop a replica, even those of a Byzantine member.
import type { MemberNumber } from "@quorate/core";
import { PEER_BYTES_MAX, type PeerServer, type Peers } from "@quorate/server";
import { decodeJson } from "./inquiry.ts";
import type { Roster, Transport } from "./transport.ts";

/**
 * The frame kinds (first bytes) of a request between servers, and of its answer. JSON follows: for a request, the name of the
 * service and the body. The engine uses lower numbers, and `members/lag.ts` the next one.
 */
export const PEER_REQUEST = 64;
export const PEER_ANSWER = 65;

/**
 * The time after which a member that has not answered a request counts as slow. The pending requests to that member then resolve
 * with undefined.
 */
const SLOW_MS = 1000;
/**
 * The pause before this replica serves the next request from the same member's servers, as a multiple of the time that serving
 * the last one took.
 */
const PAUSE_FACTOR = 9;
/**
 * The longest pause that this replica makes between serving two requests of the same member. The pause is proportional to the
 * time that serving the last request took. It is capped because that time also looks long if this process was suspended
 * meanwhile.
 */
const PAUSE_MS_MAX = SLOW_MS / 2;

interface Request {
  readonly body: unknown;
  resolve(answer: unknown): void;
}

export class LinkedPeers implements Peers {
  /**
   * All peers with a link, including non-members. Non-members are included because a peer that regards this replica as a member
   * may send it a request, and must get an answer, even if that answer is empty.
   */
  readonly #peers = new Map<MemberNumber, Peer>();
  /** The other members, if this replica is a member itself. `#linked` holds those of them that have a link. */
  #members: ReadonlySet<MemberNumber> = new Set();
  readonly #linked = new Set<MemberNumber>();
  readonly #servers = new Map<unknown, PeerServer>();

  get linked(): readonly MemberNumber[] {
    return [...this.#linked].sort((a, b) => a - b);
  }

  serve(service: string, server: PeerServer): () => void {
    this.#servers.set(service, server);
    for (const member of this.linked) server.up(member);
    return () => {
      if (this.#servers.get(service) === server) this.#servers.delete(service);
    };
  }

  request(service: string, member: MemberNumber, body: unknown): Promise<unknown> {
    const peer = this.#linked.has(member) ? this.#peers.get(member) : undefined;
    return new Promise((resolve) =>
      peer === undefined ? resolve(undefined) : peer.add({ body: [service, body], resolve }),
    );
  }

  /**
   * Wraps a transport so that its links carry both the engine's frames and the requests that servers of different replicas send
   * to each other. This object handles those requests and their answers. The returned transport is for the engine, and delivers
   * all other frames.
   */
  share(transport: Transport): Transport {
    return {
      send: (to, channel, frame) => transport.send(to, channel, frame),
      flush: () => transport.flush(),
      setPeers: (roster) => {
        transport.setPeers(roster);
        this.#setMembers(roster);
      },
      announcePause: () => transport.announcePause?.(),
      open: (events) =>
        transport.open({
          ...events,
          up: (member, isLoopback) => {
            events.up(member, isLoopback);
            this.#up(member, transport);
          },
          down: (member) => {
            events.down(member);
            this.#down(member);
          },
          frame: (from, bytes, channel) => {
            if (bytes[0] === PEER_REQUEST) this.#peers.get(from)?.receiveRequest(bytes);
            else if (bytes[0] === PEER_ANSWER) this.#peers.get(from)?.receiveAnswer(bytes);
            else events.frame(from, bytes, channel);
          },
        }),
      close: () => {
        for (const member of this.#peers.keys()) this.#down(member);
        return transport.close();
      },
    };
  }

  #up(member: MemberNumber, transport: Transport): void {
    const send: Send = (kind, body) => {
      transport.send(member, "bulk", Buffer.from(String.fromCharCode(kind) + (JSON.stringify(body) ?? "")));
      transport.flush();
    };
    const answer = (request: unknown): unknown =>
      Array.isArray(request) && this.#linked.has(member)
        ? this.#servers.get(request[0])?.answer(member, request[1])
        : undefined;
    this.#peers.set(member, new Peer(send, answer));
    this.#tellServers(member);
  }

  #down(member: MemberNumber): void {
    this.#peers.get(member)?.close();
    this.#peers.delete(member);
    this.#tellServers(member);
  }

  #setMembers({ peers, role }: Roster): void {
    const members = role === "member" ? peers.filter((peer) => peer.role === "member") : [];
    this.#members = new Set(members.map(({ number }) => number));
    for (const member of this.#peers.keys()) this.#tellServers(member);
  }

  #tellServers(member: MemberNumber): void {
    const isLinked = this.#peers.has(member) && this.#members.has(member);
    if (isLinked === this.#linked.has(member)) return;
    if (isLinked) this.#linked.add(member);
    else this.#linked.delete(member);
    for (const server of this.#servers.values()) server[isLinked ? "up" : "down"](member);
  }
}

type Send = (kind: number, body: unknown) => void;

/**
 * The state of the requests between the servers of this replica and those of one peer. It queues the requests to that peer, and
 * paces the answers to the peer's requests.
 */
class Peer {
  readonly #send: Send;
  readonly #answer: (request: unknown) => unknown;
  /** The unanswered requests to the member, in order. Only the first one has been sent. */
  #requests: Request[] = [];
  #isSlow = false;
  #timer: NodeJS.Timeout | undefined;
  /**
   * A function that cancels the sending of this replica's answer to the peer. It is set while a request from the peer waits for
   * its turn to be answered.
   */
  #cancelAnswer: (() => void) | undefined;
  #pausedUntil = 0;

  constructor(send: Send, answer: (request: unknown) => unknown) {
    this.#send = send;
    this.#answer = answer;
  }

  add(request: Request): void {
    if (this.#isSlow) request.resolve(undefined);
    else if (this.#requests.push(request) === 1) this.#sendFirst();
  }

  receiveRequest(frame: Uint8Array): void {
    this.#cancelAnswer ??= later(this.#pausedUntil - performance.now(), () => {
      this.#cancelAnswer = undefined;
      const startedAt = performance.now();
      this.#send(PEER_ANSWER, this.#answer(bodyOf(frame)));
      const now = performance.now();
      this.#pausedUntil = now + Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (now - startedAt));
    });
  }

  receiveAnswer(frame: Uint8Array): void {
    clearTimeout(this.#timer);
    this.#isSlow = false;
    this.#requests.shift()?.resolve(bodyOf(frame));
    if (this.#requests.length > 0) this.#sendFirst();
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#cancelAnswer?.();
    for (const { resolve } of this.#requests) resolve(undefined);
  }

  #sendFirst(): void {
    this.#send(PEER_REQUEST, this.#requests[0]!.body);
    this.#timer = setTimeout(() => {
      this.#isSlow = true;
      for (const { resolve } of this.#requests) resolve(undefined);
      // The late answer belongs to the first request.
      this.#requests = this.#requests.slice(0, 1);
    }, SLOW_MS).unref();
  }
}

/** Runs the task in a later iteration of the event loop. Returns a function that cancels it. */
function later(ms: number, task: () => void): () => void {
  if (ms >= 1) {
    const timer = setTimeout(task, ms);
    return () => clearTimeout(timer);
  }
  const immediate = setImmediate(task);
  return () => clearImmediate(immediate);
}

function bodyOf(frame: Uint8Array): unknown {
  return frame.length > PEER_BYTES_MAX ? undefined : decodeJson(frame.subarray(1));
}

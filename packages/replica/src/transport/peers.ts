// Requests between the servers of two replicas, about state that is not replicated: clients and their subscriptions.
//
// The requests share the links with consensus. A replica has one unanswered request for each member, and answers one request of
// each member in a turn of the event loop. So requests cannot fill a link or stop a replica, even those of a Byzantine member.
import type { AuthorIndex } from "@quorate/core";
import { PEER_BYTES_MAX, type PeerServer, type Peers } from "@quorate/server";
import type { Transport } from "./transport.ts";

/** The first byte of a frame. JSON follows: for a request, the name of the service and the body. The engine uses lower numbers. */
export const PEER_REQUEST = 64;
export const PEER_ANSWER = 65;

/** A member is slow while its answer is missing for longer than this. */
const SLOW_MS = 1000;

interface Request {
  readonly body: unknown;
  readonly waitsIfSlow: boolean;
  resolve(answer: unknown): void;
}

export class LinkedPeers implements Peers {
  readonly #peers = new Map<AuthorIndex, Peer>();
  readonly #servers = new Map<unknown, PeerServer>();

  get linked(): readonly AuthorIndex[] {
    return [...this.#peers.keys()].sort((a, b) => a - b);
  }

  serve(service: string, server: PeerServer): () => void {
    this.#servers.set(service, server);
    for (const member of this.linked) server.up(member);
    return () => {
      if (this.#servers.get(service) === server) this.#servers.delete(service);
    };
  }

  request(
    service: string,
    member: AuthorIndex,
    body: unknown,
    { waitsIfSlow = false }: Partial<Request> = {},
  ): Promise<unknown> {
    const peer = this.#peers.get(member);
    return new Promise((resolve) =>
      peer === undefined ? resolve(undefined) : peer.add({ body: [service, body], waitsIfSlow, resolve }),
    );
  }

  /** Returns the transport for the engine, which gets all other frames. */
  share(transport: Transport): Transport {
    return {
      send: (to, channel, frame) => transport.send(to, channel, frame),
      flush: () => transport.flush(),
      announcePause: () => transport.announcePause?.(),
      open: (events) =>
        transport.open({
          up: (member, isLoopback) => {
            events.up(member, isLoopback);
            this.#up(member, transport);
          },
          down: (member) => {
            events.down(member);
            this.#down(member);
          },
          frame: (from, bytes) => {
            if (bytes[0] === PEER_REQUEST) this.#peers.get(from)?.receiveRequest(bytes);
            else if (bytes[0] === PEER_ANSWER) this.#peers.get(from)?.receiveAnswer(bytes);
            else events.frame(from, bytes);
          },
        }),
      close: () => {
        for (const member of this.linked) this.#down(member);
        return transport.close();
      },
    };
  }

  #up(member: AuthorIndex, transport: Transport): void {
    const send: Send = (kind, body) => {
      transport.send(member, "bulk", Buffer.from(String.fromCharCode(kind) + (JSON.stringify(body) ?? "")));
      transport.flush();
    };
    const answer = (request: unknown): unknown =>
      Array.isArray(request) ? this.#servers.get(request[0])?.answer(member, request[1]) : undefined;
    this.#peers.set(member, new Peer(send, answer));
    for (const server of this.#servers.values()) server.up(member);
  }

  #down(member: AuthorIndex): void {
    this.#peers.get(member)?.close();
    this.#peers.delete(member);
    for (const server of this.#servers.values()) server.down(member);
  }
}

type Send = (kind: number, body: unknown) => void;

/** The requests of one link, in both directions. */
class Peer {
  readonly #send: Send;
  readonly #answer: (request: unknown) => unknown;
  /** The first one was sent. */
  #requests: Request[] = [];
  #isSlow = false;
  #timer: NodeJS.Timeout | undefined;
  #answering: NodeJS.Immediate | undefined;

  constructor(send: Send, answer: (request: unknown) => unknown) {
    this.#send = send;
    this.#answer = answer;
  }

  add(request: Request): void {
    if (this.#isSlow && !request.waitsIfSlow) request.resolve(undefined);
    else if (this.#requests.push(request) === 1) this.#sendFirst();
  }

  receiveRequest(frame: Uint8Array): void {
    this.#answering ??= setImmediate(() => {
      this.#answering = undefined;
      this.#send(PEER_ANSWER, this.#answer(bodyOf(frame)));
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
    clearImmediate(this.#answering);
    for (const { resolve } of this.#requests) resolve(undefined);
  }

  #sendFirst(): void {
    this.#send(PEER_REQUEST, this.#requests[0]!.body);
    this.#timer = setTimeout(() => {
      this.#isSlow = true;
      for (const { resolve, waitsIfSlow } of this.#requests) if (!waitsIfSlow) resolve(undefined);
      this.#requests = this.#requests.filter(({ waitsIfSlow }, at) => waitsIfSlow || at === 0);
    }, SLOW_MS).unref();
  }
}

function bodyOf(frame: Uint8Array): unknown {
  try {
    return frame.length > PEER_BYTES_MAX ? undefined : JSON.parse(new TextDecoder().decode(frame.subarray(1)));
  } catch {
    return undefined;
  }
}

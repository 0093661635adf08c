// The transport between replicas: mutual TLS 1.3 over TCP, with two connections for each pair. README.md lists its
// guarantees.

import type { KeyObject } from "node:crypto";
import { type AuthorIndex, FRAME_BYTES_MAX, type Genesis, invariant } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { type Log, SILENT } from "@quorate/server";
import { Dialer, type PeerAddress } from "./dialer.ts";
import { type LinkEnd, newPeerCounters, type PeerCounters, type Refusal, type TransportFacts } from "./facts.ts";
import type { Hello } from "./hello.ts";
import { Link } from "./link.ts";
import { Listener } from "./listener.ts";
import { RefusalLog } from "./refusal-log.ts";
import { TlsIdentity } from "./tls-identity.ts";
import type { Transport, TransportEvents } from "./transport.ts";
import type { Wire } from "./wire.ts";

export interface TransportTuning {
  /**
   * A link without incoming data for this time is ended. Each side sends at least five keep-alives in this time. A
   * shorter time loses links to slow peers on a busy machine; a longer one lets servers accept commands that no quorum
   * can order.
   */
  readonly silenceMs: number;
  /** Limit for the handshake, and for the second connection of a link. */
  readonly handshakeMs: number;
  /** Shortest and longest pause between attempts, minus up to half at random. */
  readonly redialMsMin: number;
  readonly redialMsMax: number;
  /** Limit for the bytes that wait for one peer on one channel. Above it, the link is reset. */
  readonly queueBytesMax: number;
  /** Limit for pending handshakes. Above it, the oldest one from the busiest address is closed. */
  readonly handshakesMax: number;
  /** How long `close` waits until queued frames are sent. */
  readonly drainMs: number;
}

export const DEFAULT_TRANSPORT_TUNING: TransportTuning = {
  silenceMs: 5_000,
  handshakeMs: 5_000,
  redialMsMin: 50,
  redialMsMax: 1_000,
  queueBytesMax: 16 * 1024 * 1024,
  handshakesMax: 64,
  drainMs: 250,
};

export interface TlsTransportOptions {
  readonly self: AuthorIndex;
  readonly genesis: Pick<Genesis, "clusterId" | "members">;
  readonly genesisHash: Uint8Array;
  /** Differs at every start. */
  readonly boot: number;
  readonly privateKey: KeyObject;
  /** With port 0, the system chooses one; see `port`. */
  readonly listen: PeerAddress;
  /** Read before each attempt, so that it may change. Undefined if it is not known. */
  addressOf(peer: AuthorIndex): PeerAddress | undefined;
  readonly log?: Log;
  readonly tuning?: Partial<TransportTuning>;
}

export interface TlsTransport extends Transport {
  /** Valid after `open`, also when closed. */
  readonly port: number;
  facts(): TransportFacts;
}

export function createTlsTransport(options: TlsTransportOptions): TlsTransport {
  return new Links(options);
}

/** Keep-alives in `silenceMs`. */
const KEEP_ALIVES = 5;

class Links implements TlsTransport {
  readonly #options: TlsTransportOptions;
  readonly #tuning: TransportTuning;
  readonly #log: Log;
  readonly #refusals: RefusalLog;
  readonly #counters: readonly PeerCounters[];
  readonly #listener: Listener;
  /** By peer; undefined for peers with a lower index, which connect themselves. */
  readonly #dialers: readonly (Dialer | undefined)[];
  /** The newest link to each peer, up or not. */
  readonly #newest: (Link | undefined)[];
  /** By peer: the link that was reported as up, until it is reported as down. */
  readonly #reported: (Link | undefined)[];
  /** Links with frames that were sent in this turn. */
  readonly #unflushed = new Set<Link>();
  #flushing: NodeJS.Immediate | undefined;
  #ticker: NodeJS.Timeout | undefined;
  #tickedAt = 0;
  #events: TransportEvents | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: TlsTransportOptions) {
    const { boot, genesis, genesisHash, privateKey, self } = options;
    this.#options = options;
    this.#tuning = { ...DEFAULT_TRANSPORT_TUNING, ...options.tuning };
    this.#log = options.log ?? SILENT;
    this.#refusals = new RefusalLog(this.#log);
    const { members } = genesis;
    this.#counters = members.map(() => newPeerCounters());
    this.#newest = members.map(() => undefined);
    this.#reported = members.map(() => undefined);
    const common = {
      self,
      cluster: { clusterId: genesis.clusterId, genesisHash },
      identity: new TlsIdentity(
        privateKey,
        members.map(({ publicKey }) => publicKey),
      ),
      refusals: this.#refusals,
      tuning: this.#tuning,
    };
    this.#listener = new Listener({
      ...common,
      check: (hello) => this.#check(hello),
      refused: (peer, refusal) => {
        const counters = this.#counters[peer];
        if (counters !== undefined && this.#reported[peer] === undefined) counters.problem = `refused: ${refusal}`;
      },
      accepted: (hello, wire) => this.#accepted(hello, wire),
    });
    this.#dialers = members.map((_, peer) =>
      peer <= self
        ? undefined
        : new Dialer({
            ...common,
            peer,
            boot,
            counters: this.#counters[peer]!,
            addressOf: options.addressOf.bind(options),
            begin: (attempt) => this.#begin(peer, boot, attempt),
          }),
    );
  }

  get port(): number {
    return this.#listener.port;
  }

  async open(events: TransportEvents): Promise<void> {
    invariant(this.#events === undefined, "a transport is opened once");
    this.#events = events;
    const { host, port } = this.#options.listen;
    await this.#listener.open(host, port);
    if (this.#closing !== undefined) return;
    this.#tickedAt = performance.now();
    this.#ticker = setInterval(() => this.#tick(), this.#tuning.silenceMs / KEEP_ALIVES);
    for (const dialer of this.#dialers) dialer?.start();
  }

  send(to: AuthorIndex, channel: Channel, bytes: Uint8Array): void {
    invariant(
      bytes.length > 0 && bytes.length <= FRAME_BYTES_MAX,
      () => `a frame has 1 to ${FRAME_BYTES_MAX} bytes, not ${bytes.length}`,
    );
    const link = this.#reported[to];
    if (link === undefined) return;
    link.send(channel, bytes);
    this.#unflushed.add(link);
    // After all frames of this turn of the event loop.
    this.#flushing ??= setImmediate(() => this.flush());
  }

  flush(): void {
    clearImmediate(this.#flushing);
    this.#flushing = undefined;
    for (const link of this.#unflushed) link.flush();
    this.#unflushed.clear();
  }

  announcePause(): void {
    for (const link of this.#reported) link?.announcePause();
  }

  facts(): TransportFacts {
    const peers = this.#counters.flatMap((counters, peer) => {
      if (peer === this.#options.self) return [];
      const link = this.#reported[peer];
      const { ended, ...rest } = counters;
      return {
        ...rest,
        peer,
        up: link !== undefined,
        ended: { ...ended },
        queuedBytes: { blocks: link?.backlogBytes("blocks") ?? 0, bulk: link?.backlogBytes("bulk") ?? 0 },
      };
    });
    return { peers, refused: { ...this.#refusals.counts }, handshakes: this.#listener.handshakes };
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    clearInterval(this.#ticker);
    clearImmediate(this.#flushing);
    for (const dialer of this.#dialers) dialer?.close();
    const links = this.#newest.map((link) => link?.finish(this.#tuning.drainMs));
    await Promise.all([this.#listener.close(), ...links]);
  }

  #begin(peer: AuthorIndex, boot: number, attempt: number): Link {
    const link = new Link({
      peer,
      boot,
      attempt,
      queueBytesMax: this.#tuning.queueBytesMax,
      counters: this.#counters[peer]!,
      owner: {
        up: () => this.#up(link),
        frame: (_, bytes) => this.#frame(link, bytes),
        ended: (_, end, detail) => this.#ended(link, end, detail),
      },
    });
    this.#newest[peer] = link;
    return link;
  }

  #check({ attempt, boot, channel, from }: Hello): Refusal | undefined {
    if (from >= this.#options.self) return "wrong-direction";
    const newest = this.#newest[from];
    if (newest === undefined || newest.boot !== boot || newest.attempt < attempt) return undefined;
    return newest.attempt > attempt || newest.has(channel) ? "stale" : undefined;
  }

  #accepted({ attempt, boot, channel, from }: Hello, wire: Wire): void {
    let link = this.#newest[from];
    if (link === undefined || link.boot !== boot || link.attempt !== attempt) {
      // The peer connects again only if it has lost the earlier link.
      link?.end("replaced", "the peer opened a newer link");
      link = this.#begin(from, boot, attempt);
    }
    link.add(channel, wire);
  }

  #up(link: Link): void {
    const { peer } = link;
    const counters = this.#counters[peer]!;
    // The end of the earlier link may not be reported yet.
    const earlier = this.#reported[peer];
    if (earlier !== undefined) this.#reportDown(earlier);
    counters.links += 1;
    counters.problem = undefined;
    this.#reported[peer] = link;
    this.#dialers[peer]?.up();
    this.#log.info({ peer: this.#name(peer) }, "link up");
    this.#report((events) => events.up(peer, link.isLoopback));
  }

  #frame(link: Link, bytes: Uint8Array): void {
    if (this.#reported[link.peer] === link) this.#report((events) => events.frame(link.peer, bytes));
  }

  #ended(link: Link, end: LinkEnd, detail: string): void {
    const { peer } = link;
    const counters = this.#counters[peer]!;
    const problem = `${end}: ${detail}`;
    if (this.#reported[peer] === link) {
      counters.ended[end] += 1;
      this.#log.warn({ peer: this.#name(peer), end, detail }, "link lost");
      this.#reportDown(link);
      // In a rolling restart, the quorum now needs the member that has just started.
      for (const dialer of this.#dialers) dialer?.skipPause();
    } else if (counters.problem !== problem) {
      this.#log.info({ peer: this.#name(peer), end, detail }, "connection failed");
    }
    if (this.#newest[peer] !== link) return;
    this.#newest[peer] = undefined;
    counters.problem = problem;
    this.#dialers[peer]?.ended(problem);
  }

  #reportDown(link: Link): void {
    this.#reported[link.peer] = undefined;
    this.#report((events) => events.down(link.peer));
  }

  #report(emit: (events: TransportEvents) => void): void {
    if (this.#events !== undefined && this.#closing === undefined) emit(this.#events);
  }

  #tick(): void {
    const { handshakeMs, silenceMs } = this.#tuning;
    const keepAliveMs = silenceMs / KEEP_ALIVES;
    const now = performance.now();
    const late = now - this.#tickedAt - keepAliveMs;
    this.#tickedAt = now;
    for (const link of this.#newest) {
      // This process was stopped or busy, and has not read what the peers sent.
      if (late > keepAliveMs) link?.addPause(late);
      link?.tick(now, { keepAliveMs, silenceMs, handshakeMs });
    }
  }

  #name(peer: AuthorIndex): string {
    return this.#options.genesis.members[peer]?.name ?? String(peer);
  }
}

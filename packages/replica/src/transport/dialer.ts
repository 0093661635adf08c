// Connects to the peers with a higher index. Of two members, the one with the lower index dials.

import { connect, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { AuthorIndex } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import type { PeerCounters, Refusal } from "./facts.ts";
import { type ClusterInfo, decodeAnswer, encodeHello, encodeRefusal, HELLO_BYTES_MAX, type Hello } from "./hello.ts";
import type { Link } from "./link.ts";
import type { RefusalLog } from "./refusal-log.ts";
import type { TlsIdentity } from "./tls-identity.ts";
import type { TransportTuning } from "./tls-transport.ts";
import { Wire } from "./wire.ts";

/** Address for connections from peers. */
export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

export interface DialerOptions extends Pick<DialOptions, "cluster" | "identity"> {
  readonly self: AuthorIndex;
  readonly peer: AuthorIndex;
  readonly boot: number;
  readonly tuning: TransportTuning;
  readonly refusals: RefusalLog;
  readonly counters: PeerCounters;
  /** Read at each attempt, so that it may change. Undefined if it is not known. */
  addressOf(peer: AuthorIndex): PeerAddress | undefined;
  /** Creates the link for an attempt. Its owner reports its end to `ended`. */
  begin(attempt: number): Link;
}

const CHANNELS: readonly Channel[] = ["blocks", "bulk"];

export class Dialer {
  readonly #options: DialerOptions;
  #attempt = 0;
  #failures = 0;
  #upAt: number | undefined;
  #skippedAt = Number.NEGATIVE_INFINITY;
  /** Set during a pause. */
  #timer: NodeJS.Timeout | undefined;
  #cancels: (() => void)[] = [];
  #closed = false;

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#dial();
  }

  up(): void {
    this.#upAt = performance.now();
  }

  /** Called when the link of the last attempt ended, or could not be made. */
  ended(detail: string): void {
    const { counters, tuning } = this.#options;
    this.#cancel();
    if (this.#upAt === undefined) {
      counters.failedDials += 1;
      this.#failures += 1;
    } else {
      // A peer that drops links soon counts as unreachable, so that the pauses grow.
      const upMs = performance.now() - this.#upAt;
      this.#failures = upMs > tuning.redialMsMax ? 0 : this.#failures + 1;
      this.#upAt = undefined;
    }
    counters.problem = detail;
    if (!this.#closed) this.#schedule();
  }

  /** Dials now if it pauses. At most once in `redialMsMax`, because another member can cause this call. */
  skipPause(): void {
    const now = performance.now();
    if (this.#closed || this.#timer === undefined || now - this.#skippedAt < this.#options.tuning.redialMsMax) return;
    this.#skippedAt = now;
    clearTimeout(this.#timer);
    this.#dial();
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
    this.#cancel();
  }

  #schedule(): void {
    const { redialMsMax, redialMsMin } = this.#options.tuning;
    const wait = Math.min(redialMsMax, redialMsMin * 2 ** Math.min(this.#failures, 20));
    this.#timer = setTimeout(() => this.#dial(), wait * (0.5 + Math.random() / 2));
  }

  #dial(): void {
    const { addressOf, begin, boot, cluster, identity, peer, refusals, self, tuning } = this.#options;
    this.#timer = undefined;
    const address = addressOf(peer);
    const attempt = ++this.#attempt;
    const link = begin(attempt);
    if (address === undefined) {
      link.endLater("failed", "the address is not configured");
      return;
    }
    const where = `${address.host}:${address.port}`;
    this.#cancels = CHANNELS.map((channel) =>
      dial({
        address,
        hello: { from: self, to: peer, channel, boot, attempt },
        cluster,
        identity,
        drainMs: tuning.drainMs,
        connected: (wire) => {
          if (link.isEnded) wire.reset();
          else link.add(channel, wire);
        },
        failed: (refusal, detail) => {
          if (refusal !== undefined) refusals.refused(refusal, { address: where, detail, peer: `member ${peer}` });
          link.end("failed", `${where}: ${detail}`);
        },
      }),
    );
  }

  #cancel(): void {
    for (const cancel of this.#cancels) cancel();
    this.#cancels = [];
  }
}

interface DialOptions {
  readonly address: PeerAddress;
  readonly hello: Hello;
  readonly cluster: ClusterInfo;
  readonly identity: TlsIdentity;
  readonly drainMs: number;
  /** `wire` is paused. */
  connected(wire: Wire): void;
  /** `refusal` is set if this side refused the peer. */
  failed(refusal: Refusal | undefined, detail: string): void;
}

/** Opens one connection: TCP, TLS, key check, hello. Returns a function that cancels it. */
function dial(options: DialOptions): () => void {
  const { address, hello, cluster, identity } = options;
  const raw: Socket = connect({ host: address.host, port: address.port, noDelay: true });
  let socket: TLSSocket | undefined;
  let wire: Wire | undefined;
  let settled = false;

  function fail(refusal: Refusal | undefined, detail: string): void {
    if (settled) return;
    settled = true;
    if (refusal !== undefined && wire !== undefined) {
      wire.send(encodeRefusal(refusal));
      void wire.finish(options.drainMs);
    } else {
      destroy();
    }
    options.failed(refusal, detail);
  }

  function destroy(): void {
    wire?.reset();
    raw.destroy();
    socket?.destroy();
  }

  function secured(over: TLSSocket): void {
    const other = identity.identify(over);
    wire = new Wire(raw, over, HELLO_BYTES_MAX, {
      frame: answered,
      ended: (end, detail) => fail(end === "oversize" ? "malformed" : undefined, detail),
      drained: () => {},
    });
    if (typeof other === "string") fail(other, "the certificate there is of no member");
    else if (other.peer !== hello.to) fail("wrong-key", `the certificate there is of member ${other.peer}`);
    if (settled) return;
    wire.send(encodeHello(hello, cluster));
    wire.flush();
  }

  function answered(bytes: Uint8Array): void {
    if (settled || wire === undefined) return;
    wire.pause();
    const answer = decodeAnswer(bytes, cluster);
    if (typeof answer === "string") {
      fail(answer, "the answer is invalid");
    } else if ("refused" in answer) {
      fail(undefined, `the peer refused the connection: ${answer.refused}`);
    } else if (!isAnswerTo(hello, answer)) {
      fail("wrong-member", "the answer belongs to another connection");
    } else {
      settled = true;
      options.connected(wire);
    }
  }

  raw.on("error", (error: NodeJS.ErrnoException) => fail(undefined, error.code ?? error.message));
  raw.on("close", () => fail(undefined, "the peer closed the connection during the handshake"));
  raw.once("connect", () => {
    if (settled) return;
    const over = identity.connect(raw);
    socket = over;
    over.on("error", (error: NodeJS.ErrnoException) => {
      const gone = error.code === "ECONNRESET" || error.code === "EPIPE";
      fail(gone ? undefined : "tls", error.code ?? error.message);
    });
    over.once("secureConnect", () => {
      if (!settled) secured(over);
    });
  });
  return () => {
    if (settled) return;
    settled = true;
    destroy();
  };
}

function isAnswerTo(hello: Hello, answer: Hello): boolean {
  const { attempt, boot, channel, from, to } = answer;
  const same = boot === hello.boot && attempt === hello.attempt && channel === hello.channel;
  return same && from === hello.to && to === hello.from;
}

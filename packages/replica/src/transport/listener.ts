// Accepts connections and identifies the peer. Until then, a connection has a deadline and counts towards a limit. Both apply to
// an inquiry until its end. The reads of all these connections take turns, and share the time of one client.
import { createServer, type Server, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { checkNode, type TlsReader, TlsTurns } from "@quorate/server";
import type { Refusal } from "./facts.ts";
import {
  decodeAnswer,
  encodeHello,
  encodeInquiryHello,
  encodeRefusal,
  encodeSecretHello,
  HELLO_BYTES_MAX,
  type Hello,
} from "./hello.ts";
import { decodeJson, encodeJson, INQUIRY_BYTES_MAX, INQUIRY_UNIT_BYTES, InquiryRate } from "./inquiry.ts";
import type { SecretServer } from "./join-secret.ts";
import { keyOfPeer, type TlsIdentity } from "./tls-identity.ts";
import type { PeerHost, TlsPeer } from "./tls-peer.ts";
import { Wire } from "./wire.ts";

/** The error when a replica cannot listen on its address for the other members. */
export class TransportError extends Error {
  override readonly name: string = "TransportError";
  readonly code: "listen-failed";

  constructor(message: string, cause: unknown) {
    super(message, { cause });
    this.code = "listen-failed";
  }
}

/** A peer sends one certificate with an Ed25519 key, so about 500 bytes follow its hello. */
const HANDSHAKE_LIMITS = { bytesMax: 8 * 1024, afterHelloMax: 1024 };

export interface ListenerOptions extends Pick<PeerHost, "cluster" | "identity" | "refusals" | "tuning"> {
  /** Returns the peer with this public key, in hex, if there is one. */
  peerOf(key: string): TlsPeer | undefined;
  answer(inquiry: unknown): Promise<unknown>;
  readonly secretServer: SecretServer | undefined;
}

export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #rate: InquiryRate;
  readonly #turns = new TlsTurns();
  /** Connections with a pending handshake, oldest first. */
  readonly #pending = new Set<PendingConnection>();
  #isClosed = false;
  /** The port on which the listener listens, or last listened; 0 before `open`. */
  port = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#rate = new InquiryRate(options.tuning.inquiriesMax);
    this.#server = createServer({ noDelay: true }, (raw) => this.#accept(raw));
  }

  get handshakes(): number {
    return this.#pending.size;
  }

  async open(host: string, port: number): Promise<void> {
    await checkNode();
    if (this.#isClosed) return;
    await new Promise<void>((resolve, reject) => {
      this.#server.once("error", (cause) =>
        reject(
          new TransportError(
            `cannot listen for peers on ${host}:${port} (${(cause as NodeJS.ErrnoException).code ?? cause.message}); free the port, or change it here and in the configuration of the peers`,
            cause,
          ),
        ),
      );
      this.#server.listen({ host, port }, resolve);
    });
    const address = this.#server.address();
    if (typeof address === "object" && address !== null) this.port = address.port;
    // Later errors concern single connections, and their peers try again.
    this.#server.on("error", () => {});
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const connection of this.#pending) connection.drop();
    await closed;
  }

  #accept(raw: Socket): void {
    if (this.#pending.size >= this.#options.tuning.handshakesMax) this.#makeRoom();
    const connection = new PendingConnection(raw, this.#options, this.#rate, this.#turns);
    this.#pending.add(connection);
    connection.onGone = () => this.#pending.delete(connection);
  }

  /**
   * Makes room for a new connection: finds the remote address with the most pending handshakes, and closes its oldest pending
   * connection. This way, a flood of connections from one address does not lock out members.
   */
  #makeRoom(): void {
    const byAddress = new Map<string, PendingConnection[]>();
    for (const connection of this.#pending) {
      const group = byAddress.get(connection.host);
      if (group === undefined) byAddress.set(connection.host, [connection]);
      else group.push(connection);
    }
    const groups = [...byAddress.values()];
    const most = Math.max(...groups.map(({ length }) => length));
    groups.find(({ length }) => length === most)?.[0]?.evict();
  }
}

/** A connection that is not part of a link yet, or was refused. */
class PendingConnection {
  readonly host: string;
  /** Called when this incoming connection stops being pending, because it has become part of a link to a peer, or has closed. */
  onGone: () => void = () => {};
  readonly #raw: Socket;
  readonly #options: ListenerOptions;
  readonly #rate: InquiryRate;
  readonly #identity: TlsIdentity;
  readonly #address: string;
  readonly #socket: TLSSocket;
  readonly #reader: TlsReader;
  readonly #deadline: NodeJS.Timeout;
  #wire: Wire | undefined;
  #isDone = false;

  constructor(raw: Socket, options: ListenerOptions, rate: InquiryRate, turns: TlsTurns) {
    this.#raw = raw;
    this.#rate = rate;
    this.#identity = options.identity();
    this.#options = options;
    this.host = raw.remoteAddress ?? "unknown";
    this.#address = `${this.host}:${raw.remotePort ?? 0}`;
    this.#deadline = setTimeout(
      () => this.#refuse("timeout", `no handshake within ${options.tuning.handshakeMs} ms`),
      options.tuning.handshakeMs,
    );
    raw.on("error", (error: NodeJS.ErrnoException) => this.#failed(error));
    raw.on("close", () => {
      this.#refuse("abandoned", "the peer closed the connection");
      this.onGone();
    });
    this.#reader = turns.add(raw, HANDSHAKE_LIMITS, () => "strangers");
    this.#socket = this.#identity.accept(raw);
    this.#socket.on("error", (error: NodeJS.ErrnoException) => {
      if (this.#wire === undefined) turns.noteFailedHandshake();
      this.#failed(error);
    });
    this.#socket.prependOnceListener("secure", () => this.#secured());
  }

  evict(): void {
    this.#refuse("crowded", `${this.#options.tuning.handshakesMax} handshakes are pending`);
    this.drop();
  }

  drop(): void {
    this.#finishHandshake();
    // Node.js crashes if the raw socket is destroyed while the TLS socket closes gracefully.
    if (this.#wire === undefined) this.#raw.destroy();
    this.#wire?.reset();
    this.#socket.destroy();
    this.onGone();
  }

  #secured(): void {
    if (this.#isDone) return;
    this.#reader.endHandshake(this.#socket);
    const key = keyOfPeer(this.#socket);
    const wire: Wire = new Wire(this.#raw, this.#socket, HELLO_BYTES_MAX, {
      frame: (bytes) => this.#receivedHello(wire, bytes, key ?? ""),
      ended: (end, detail) => this.#refuse(end === "oversize" ? "malformed" : "abandoned", detail),
      drained: () => {},
    });
    wire.onText = (bytes) => this.#reader.noteText(bytes, this.#raw.bytesRead);
    this.#wire = wire;
    if (key === undefined) this.#refuse("no-certificate", "no certificate");
  }

  #receivedHello(wire: Wire, bytes: Uint8Array, key: string): void {
    if (this.#isDone) return;
    const hello = decodeAnswer(bytes, this.#options.cluster);
    const peer = this.#options.peerOf(key);
    // `wrong-cluster` would tell an initial member that this replica has left for a new cluster.
    if (hello === "wrong-cluster" && this.#options.cluster.clusterId === "")
      this.#refuse("still-joining", "this replica has no genesis yet");
    else if (typeof hello === "string") this.#refusePeer(peer, hello);
    else if ("isInquiry" in hello) this.#awaitInquiry(wire, hello.proof);
    // The dialing side does not know this replica's key.
    else if ("refused" in hello) this.#refuse("abandoned", `the peer refused the connection: ${hello.refused}`);
    else if (peer === undefined) this.#refuse("unknown-key", "the key of the certificate belongs to no member");
    else this.#link(wire, hello, peer);
  }

  #link(wire: Wire, hello: Hello, peer: TlsPeer): void {
    const { cluster, identity } = this.#options;
    wire.pause();
    const refusal = identity() === this.#identity ? peer.check(hello) : "stale";
    if (refusal !== undefined) {
      this.#refusePeer(peer, refusal);
      return;
    }
    this.#finishHandshake();
    this.onGone();
    // Consensus must not wait for a turn.
    this.#reader.leave();
    wire.onText = undefined;
    wire.send(encodeHello({ ...hello, lanes: hello.lanes === "lane" ? "lane" : peer.laneUse }, cluster));
    wire.flush();
    peer.accept(hello, wire);
  }

  #awaitInquiry(wire: Wire, proof: Uint8Array | undefined): void {
    const { cluster, secretServer, tuning } = this.#options;
    if (!this.#rate.allows(this.host)) {
      this.#refuse("busy", "too many inquiries in this second");
      return;
    }
    const server = secretServer?.secret.isProof(proof, this.#socket, "asks") ? secretServer : undefined;
    if (proof !== undefined && server === undefined) {
      this.#refuse("wrong-secret", "the peer has another join.secret, or this replica has none");
      return;
    }
    const { answer } = server ?? this.#options;
    const hello = server
      ? encodeSecretHello(server.secret.proof(this.#socket, "answers"))
      : encodeInquiryHello(cluster.genesisHash);
    wire.frameBytesMax = INQUIRY_BYTES_MAX;
    wire.owner.frame = (request) => {
      if (!this.#rate.allows(this.host, Math.floor(request.length / INQUIRY_UNIT_BYTES))) {
        this.#refuse("busy", "too many bytes of inquiries in this second");
        return;
      }
      wire.pause();
      answer(decodeJson(request)).then(
        (result) => {
          if (this.#isDone) return;
          this.#finishHandshake();
          wire.send(hello);
          wire.send(encodeJson(result));
          void wire.finish(tuning.handshakeMs);
        },
        (error: unknown) => this.#refuse("malformed", String(error)),
      );
    };
  }

  #refusePeer(peer: TlsPeer | undefined, refusal: Refusal): void {
    this.#refuse(refusal, peer?.peer.name ?? "the key of the certificate belongs to no member");
    peer?.refused(refusal);
  }

  #failed(error: NodeJS.ErrnoException): void {
    const gone = error.code === "ECONNRESET" || error.code === "EPIPE";
    this.#refuse(gone ? "abandoned" : "tls", error.code ?? error.message);
  }

  #refuse(refusal: Refusal, detail: string): void {
    if (this.#isDone) return;
    this.#finishHandshake();
    this.#options.refusals.refused(refusal, { address: this.#address, detail });
    if (this.#wire === undefined) {
      this.#raw.destroy();
      this.#socket.destroy();
    } else {
      this.#wire.send(encodeRefusal(refusal));
      void this.#wire.finish(this.#options.tuning.drainMs);
    }
  }

  #finishHandshake(): void {
    this.#isDone = true;
    clearTimeout(this.#deadline);
  }
}

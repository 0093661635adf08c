// Accepts connections and identifies the member. Until then, a connection has a deadline and counts towards a limit.
import { createServer, type Server, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { AuthorIndex } from "@quorate/core";
import type { Refusal } from "./facts.ts";
import { type ClusterInfo, decodeAnswer, encodeHello, encodeRefusal, HELLO_BYTES_MAX, type Hello } from "./hello.ts";
import type { RefusalLog } from "./refusal-log.ts";
import type { TlsIdentity } from "./tls-identity.ts";
import type { TransportTuning } from "./tls-transport.ts";
import { Wire } from "./wire.ts";

export class TransportError extends Error {
  override readonly name: string = "TransportError";
  readonly code: "listen-failed";

  constructor(message: string, cause: unknown) {
    super(message, { cause });
    this.code = "listen-failed";
  }
}

export interface ListenerOptions {
  readonly self: AuthorIndex;
  readonly cluster: ClusterInfo;
  readonly identity: TlsIdentity;
  readonly refusals: RefusalLog;
  readonly tuning: TransportTuning;
  /** Returns the reason to refuse a member, if there is one. */
  check(hello: Hello): Refusal | undefined;
  refused(peer: AuthorIndex, refusal: Refusal): void;
  /** `wire` is paused. */
  accepted(hello: Hello, wire: Wire): void;
}

export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  /** Connections with a pending handshake, oldest first. */
  readonly #pending = new Set<PendingConnection>();
  /** The last port; 0 before `open`. */
  port = 0;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#server = createServer({ noDelay: true }, (raw) => this.#accept(raw));
  }

  get handshakes(): number {
    return this.#pending.size;
  }

  async open(host: string, port: number): Promise<void> {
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
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const connection of this.#pending) connection.drop();
    await closed;
  }

  #accept(raw: Socket): void {
    if (this.#pending.size >= this.#options.tuning.handshakesMax) this.#makeRoom();
    const connection = new PendingConnection(raw, this.#options);
    this.#pending.add(connection);
    connection.onGone = () => this.#pending.delete(connection);
  }

  /** Closes the oldest connection from the address with the most, so that a flood does not exclude members. */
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
  /** Called when the handshake ended. */
  onGone: () => void = () => {};
  readonly #raw: Socket;
  readonly #options: ListenerOptions;
  readonly #address: string;
  readonly #socket: TLSSocket;
  readonly #deadline: NodeJS.Timeout;
  #wire: Wire | undefined;
  #isDone = false;

  constructor(raw: Socket, options: ListenerOptions) {
    this.#raw = raw;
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
    this.#socket = options.identity.accept(raw);
    this.#socket.on("error", (error: NodeJS.ErrnoException) => this.#failed(error));
    this.#socket.once("secure", () => this.#secured());
  }

  evict(): void {
    this.#refuse("crowded", `${this.#options.tuning.handshakesMax} handshakes are pending`);
    this.drop();
  }

  drop(): void {
    this.#finishHandshake();
    this.#raw.destroy();
    this.#socket.destroy();
    this.onGone();
  }

  #secured(): void {
    const { identity } = this.#options;
    if (this.#isDone) return;
    const other = identity.identify(this.#socket);
    this.#wire = new Wire(this.#raw, this.#socket, HELLO_BYTES_MAX, {
      frame: (bytes) => this.#receivedHello(bytes, other),
      ended: (end, detail) => this.#refuse(end === "oversize" ? "malformed" : "abandoned", detail),
      drained: () => {},
    });
    if (other === "no-certificate") this.#refuse(other, "no certificate");
    else if (other === "unknown-key") this.#refuse(other, "the key of the certificate is of no member");
  }

  #receivedHello(bytes: Uint8Array, other: ReturnType<TlsIdentity["identify"]>): void {
    const { cluster, check, self, accepted } = this.#options;
    const wire = this.#wire;
    if (this.#isDone || wire === undefined || typeof other === "string") return;
    wire.pause();
    const hello = decodeAnswer(bytes, cluster);
    if (typeof hello === "string" || "refused" in hello) {
      // Only the accepting side may send a refusal.
      this.#refuseMember(other.peer, typeof hello === "string" ? hello : "malformed", "");
      return;
    }
    const isGenuine = hello.from === other.peer && hello.to === self;
    const refusal = isGenuine ? check(hello) : "wrong-member";
    if (refusal !== undefined) {
      this.#refuseMember(other.peer, refusal, `; hello ${JSON.stringify(hello)}`);
      return;
    }
    this.#finishHandshake();
    this.onGone();
    wire.send(encodeHello({ ...hello, from: self, to: hello.from }, cluster));
    wire.flush();
    accepted(hello, wire);
  }

  #refuseMember(peer: AuthorIndex, refusal: Refusal, detail: string): void {
    this.#refuse(refusal, `member ${peer}${detail}`);
    this.#options.refused(peer, refusal);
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

// Accepts HTTP/2 and HTTP/1.1 on one port, as etcd does. With TLS, the handshake can choose; otherwise the first bytes do.
//
// The handshake of HTTP/2 waits until the replica has been ready once. Until then, clients of gRPC use their other endpoints.
import { createServer as createHttp1Server, type IncomingHttpHeaders } from "node:http";
import { createServer as createHttp2Server, type Http2Session, type ServerHttp2Stream } from "node:http2";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, type TLSSocket } from "node:tls";
import {
  CountedResponse,
  HEADERS_KEPT,
  hasTooManyHeaders,
  joinUnreadChunks,
  type ListenerHost,
  listenForClients,
  type Opening,
  plainStreamOf,
  readClientCertificates,
  readThroughStream,
  type ServerTls,
  showCertificate,
  tlsOptions,
} from "@quorate/server";
import type { Client, Clients } from "./clients.ts";
import type { HttpExchange } from "./gateway.ts";

export interface Request {
  readonly client: Client;
  readonly method: string;
  /** The path of the request, without the query. */
  readonly path: string;
  readonly query: string;
  readonly headers: IncomingHttpHeaders;
}

export interface ListenerOptions {
  readonly tls: ServerTls | undefined;
  readonly clients: Clients;
  readonly opening: Opening;
  onGrpc(request: Request, stream: ServerHttp2Stream): void;
  onHttp(request: Request, exchange: HttpExchange): void;
}

const PREFACE = "PRI ";
const ALPN = { ALPNProtocols: ["h2", "http/1.1"] };
const HANDSHAKE_MS = 10_000;
const KEEP_ALIVE_MS = 30_000;
const HEADERS_BYTES_MAX = 16 * 1024;
/** The bytes that each open HTTP/2 stream counts against the memory limit for clients, in addition to its headers. */
const STREAM_BYTES = 4 * 1024;
const JSON_TYPE = "application/json";

const HTTP2_OPTIONS = {
  // One connection of Go's client can carry thousands of watches. The memory limit for all clients bounds them.
  settings: { maxConcurrentStreams: 32_768, maxHeaderListSize: HEADERS_BYTES_MAX },
  // The unit is megabytes. The limit includes unsent responses, so with a lower one Node.js would refuse the client's other calls
  // during a large response.
  maxSessionMemory: 1024,
  maxHeaderListPairs: 64,
};
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024;

const ignore = (): void => {};

function partsOf(target: string): Pick<Request, "path" | "query"> {
  const [path = "", query = ""] = target.split("?", 2);
  return { path, query };
}

export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #http1 = createHttp1Server({
    maxHeaderSize: HEADERS_BYTES_MAX,
    keepAliveTimeout: 0,
    ServerResponse: CountedResponse,
  });
  readonly #http2 = createHttp2Server(HTTP2_OPTIONS);
  readonly #sessions = new Set<Http2Session>();
  /**
   * The HTTP/2 clients whose handshake is held back until the replica is ready for the first time. Each has a timer that closes
   * its connection if that takes too long.
   */
  readonly #early = new Map<Client, NodeJS.Timeout>();
  /**
   * The client whose socket is currently being passed to the HTTP/2 server. That server emits its `session` event during this
   * call, and the event's handler reads this field to learn which client the session belongs to.
   */
  #entering: Client | undefined;

  constructor(options: ListenerOptions) {
    const { clients, tls } = (this.#options = options);
    const sockets = { noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS };
    const server = (this.#server =
      tls === undefined
        ? createServer(sockets)
        : createTlsServer({ ...sockets, ...ALPN, handshakeTimeout: HANDSHAKE_MS, ...tlsOptions(tls) }));
    readClientCertificates(server);
    server.prependListener("connection", (socket: Socket) => clients.add(socket.on("error", ignore)));
    server.on(tls === undefined ? "connection" : "secureConnection", (socket: Socket) => this.#accept(socket));
    void options.opening.over.then(() => {
      for (const client of this.#early.keys()) {
        this.#leaveEarly(client);
        if (!client.socket.destroyed) this.#enterHttp2(client);
      }
    });
    this.#http2.on("session", (session) => this.#serveHttp2(session, this.#entering!));
    this.#http1.maxHeadersCount = HEADERS_KEPT;
    this.#http1.on("connection", readThroughStream);
    this.#http1.on("request", (input, output) => {
      const client = clients.of(input.socket);
      // Node.js reads further requests of the connection without a limit, and holds their responses.
      if (client === undefined || output.socket === null) return void input.socket.destroy();
      if (hasTooManyHeaders(input)) return void output.writeHead(431, { Connection: "close" }).end();
      const begin = (status: number, type = JSON_TYPE): boolean =>
        !output.writeHead(status, { "Content-Type": type }).destroyed;
      const request = { client, method: input.method ?? "", ...partsOf(input.url ?? ""), headers: input.headers };
      options.onHttp(request, { input: input.on("error", ignore), output: output.on("error", ignore), begin });
    });
  }

  /** Starts to listen, and resolves with the bound address and port. */
  async open(host: ListenerHost): Promise<AddressInfo> {
    await listenForClients(host, this.#server, "etcd");
    const onError = ({ message }: Error): void =>
      host.logger.error({ server: "etcd", error: message }, "the etcd server failed");
    return this.#server.on("error", onError).address() as AddressInfo;
  }

  renewCertificate(tls: ServerTls): void {
    showCertificate(this.#server, {}, tls);
  }

  /**
   * Closes all HTTP/2 sessions gracefully. Running calls may finish, but the clients must begin new calls on another connection.
   */
  dismiss(): void {
    for (const session of this.#sessions) session.close();
  }

  /** Stops listening, and resolves when the last connection has closed. */
  close(): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }

  #accept(socket: Socket): void {
    const client = this.#options.clients.of(socket);
    if (client !== undefined) client.socket = socket.on("error", ignore);
    if (client === undefined || socket.destroyed) socket.destroy();
    else if ((socket as TLSSocket).alpnProtocol === "h2") this.#enterHttp2(client);
    else this.#chooseByFirstBytes(client);
  }

  #chooseByFirstBytes(client: Client): void {
    const { socket } = client;
    const timer = setTimeout(() => socket.destroy(), HANDSHAKE_MS);
    const choose = (): void => {
      const start: Buffer | null = socket.read(PREFACE.length);
      if (start === null) return;
      clearTimeout(timer);
      socket.off("readable", choose).unshift(start);
      if (start.length < PREFACE.length) socket.destroy();
      else if (start.toString("latin1") === PREFACE) this.#enterHttp2(client);
      else this.#http1.emit("connection", socket);
    };
    socket.on("readable", choose).once("close", () => clearTimeout(timer));
  }

  #enterHttp2(client: Client): void {
    if (!this.#options.opening.isOver) {
      const { socket } = client;
      // Without a reader, the server would not notice that the client has left.
      this.#early.set(
        client,
        setTimeout(() => socket.destroy(), HANDSHAKE_MS),
      );
      socket.once("close", () => this.#leaveEarly(client));
      return;
    }
    this.#entering = client;
    this.#http2.emit("connection", plainStreamOf(client.socket));
    this.#entering = undefined;
  }

  #leaveEarly(client: Client): void {
    clearTimeout(this.#early.get(client));
    this.#early.delete(client);
  }

  #serveHttp2(session: Http2Session, client: Client): void {
    const { onGrpc, onHttp } = this.#options;
    this.#sessions.add(session);
    session.once("close", () => this.#sessions.delete(session));
    session.on("error", ignore);
    if (!this.#server.listening) session.close();
    session.once("remoteSettings", () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
    session.on(
      "stream",
      (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, _: number, raw: readonly string[]) => {
        // A client can keep any stream open, and repeat large headers with a few bytes.
        const bytes = raw.reduce((sum, text) => sum + 2 * text.length, STREAM_BYTES);
        stream.on("error", ignore).on("close", () => client.gated.hold(-bytes));
        client.gated.hold(bytes);
        joinUnreadChunks(stream, client.gated);
        const request = { client, method: String(headers[":method"]), ...partsOf(String(headers[":path"])), headers };
        if (headers["content-type"]?.startsWith("application/grpc") === true) return onGrpc(request, stream);
        const begin = (status: number, type = JSON_TYPE): boolean => {
          if (stream.closed || stream.destroyed) return false;
          stream.respond({ ":status": status, "content-type": type });
          return true;
        };
        const host = String(headers[":authority"] ?? headers.host);
        onHttp({ ...request, headers: { ...headers, host } }, { input: stream, output: stream, begin });
      },
    );
  }
}

// Accepts HTTP/2 and HTTP/1.1 on one port, as etcd does. With TLS, the handshake can choose; otherwise the first bytes do.
//
// The handshake of HTTP/2 waits until the replica has been ready once. Until then, clients of gRPC use their other endpoints.
import { createServer as createHttp1Server, type IncomingHttpHeaders, STATUS_CODES } from "node:http";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, type TLSSocket } from "node:tls";
import {
  CountedResponse,
  HEADERS_KEPT,
  hasTooManyHeaders,
  type ListenerHost,
  listenForClients,
  type Opening,
  readClientCertificates,
  readThroughStream,
  type ServerTls,
  showCertificate,
  tlsOptions,
} from "@quorate/server";
import type { RequestHead } from "../http2/request-head.ts";
import { HEADERS_BYTES_MAX } from "../http2/settings.ts";
import type { Http2Stream } from "../http2/stream.ts";
import type { Client, Clients } from "./clients.ts";
import { type HttpExchange, http1Exchange, http2Exchange } from "./exchange.ts";
import { Http2Socket } from "./http2-socket.ts";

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
  onGrpc(request: Request, stream: Http2Stream): void;
  onHttp(request: Request, exchange: HttpExchange): void;
  onDefect(error: unknown): void;
}

const PREFACE = "PRI ";
const ALPN = { ALPNProtocols: ["h2", "http/1.1"] };
const HANDSHAKE_MS = 10_000;
const KEEP_ALIVE_MS = 30_000;

const ignore = (): void => {};

function requestOf(client: Client, method: string, target: string, headers: IncomingHttpHeaders): Request {
  const at = target.indexOf("?");
  if (at < 0) return { client, method, path: target, query: "", headers };
  return { client, method, path: target.slice(0, at), query: target.slice(at + 1), headers };
}

export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #http1 = createHttp1Server({
    maxHeaderSize: HEADERS_BYTES_MAX,
    keepAliveTimeout: 0,
    ServerResponse: CountedResponse,
  });
  readonly #http2 = new Set<Http2Socket>();
  /**
   * The HTTP/2 clients whose handshake is held back until the replica is ready for the first time. Each has a timer that closes
   * its connection if that takes too long.
   */
  readonly #early = new Map<Client, NodeJS.Timeout>();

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
    this.#http1.maxHeadersCount = HEADERS_KEPT;
    this.#http1.on("connection", readThroughStream);
    this.#http1.on("clientError", ({ code }: NodeJS.ErrnoException, socket) => {
      const status = code === "HPE_HEADER_OVERFLOW" ? 431 : 400;
      // During a call, the client would take the error for its response, although its write may apply.
      if (socket.writable && clients.of(socket as Socket)?.isIdle === true)
        socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`);
      socket.destroy();
    });
    this.#http1.on("request", (input, output) => {
      const client = clients.of(input.socket);
      // Node.js reads further requests of the connection without a limit, and holds their responses.
      if (client === undefined || output.socket === null) return void input.socket.destroy();
      if (hasTooManyHeaders(input)) return void output.writeHead(431, { Connection: "close" }).end();
      const request = requestOf(client, input.method ?? "", input.url ?? "", input.headers);
      options.onHttp(request, http1Exchange(input, output, client.gated));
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
   * Closes all HTTP/2 connections gracefully. Running calls may finish, but the clients must begin new calls on another connection.
   */
  dismiss(): void {
    for (const http2 of this.#http2) http2.goAway();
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
    const http2 = new Http2Socket(client, {
      onRequest: (head, stream) => this.#serveHttp2(client, head, stream),
      onDefect: this.#options.onDefect,
    });
    this.#http2.add(http2);
    client.socket.once("close", () => this.#http2.delete(http2));
    if (!this.#server.listening) http2.goAway();
  }

  #leaveEarly(client: Client): void {
    clearTimeout(this.#early.get(client));
    this.#early.delete(client);
  }

  #serveHttp2(client: Client, { headers, method, target }: RequestHead, stream: Http2Stream): void {
    const request = requestOf(client, method, target, headers);
    if (headers["content-type"]?.startsWith("application/grpc") === true) this.#options.onGrpc(request, stream);
    else this.#options.onHttp(request, http2Exchange(stream));
  }
}

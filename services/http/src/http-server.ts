// The HTTP and WebSocket server.
//
// It checks Host, Origin and credentials before it reads a request. Each accepted request gets one response, even while the
// server closes. The memory for each client and for all clients is bounded.
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import {
  type ClientServer,
  CountedResponse,
  type Counter,
  HEADERS_KEPT,
  hasTooManyHeaders,
  type Listen,
  type Logger,
  listenForClients,
  MemberUrls,
  type MissingRoute,
  NO_SIGN_IN,
  Opening,
  type Route,
  readClientCertificates,
  type ServerHost,
  type ServerTls,
  type SignIn,
  SiteGuard,
  showCertificate,
  tlsOptions,
  unfinishedResponse,
} from "@quorate/server";
import { type WebSocket, WebSocketServer } from "ws";
import { ClientGone, Exchange, type FaultControls, hasBody, type ServerContext } from "./exchange.ts";
import { authenticate, certifiedUser, checkNeed, keepSignedIn } from "./guard.ts";
import { Admission, Connections, DEFAULT_HTTP_LIMITS, type HttpLimits } from "./limits.ts";
import { MemberFigures } from "./member-figures.ts";
import { badRequest, HttpProblem, noSuchPath, problem, RefusalLog } from "./problem.ts";
import { matchRoute, openApiDocument, type RouteMatch } from "./routes.ts";
import { postToRoute, RouteClient } from "./service-routes.ts";
import { ClientSocket } from "./socket.ts";
import { isTunnelPath, TunnelClient, tunnelAt } from "./tunnel.ts";
import { countUnfinishedMessages, MESSAGE_PARTS_MAX } from "./unfinished-messages.ts";
import { Watches } from "./watches.ts";

const STOPPING = "this replica is stopping; resume on another replica";

export interface HttpSettings {
  /** Accepted names in the Host header, besides loopback names and the address of `listen`. */
  readonly hosts?: readonly string[] | undefined;
  /** Allowed origins of web pages from other sites. */
  readonly origins?: readonly string[] | undefined;
  readonly limits?: Partial<HttpLimits> | undefined;
  /** Addresses of the HTTP servers of the other members, by name. They are expected to use TLS if this one does. */
  readonly others?: ReadonlyMap<string, Listen> | undefined;
  readonly faults?: FaultControls | undefined;
}

export interface HttpServerOptions extends Omit<ServerHost, "settings">, HttpSettings {
  /** The folder with the files of the console. */
  readonly consoleDirectory?: string | undefined;
}

/** Starts the HTTP server. Resolves when the server listens, and rejects with a `ServerError` if it cannot listen. */
export async function startHttpServer(options: HttpServerOptions): Promise<ClientServer> {
  const server = new HttpServer(options, await options.openRoutes());
  await server.open(options.listen);
  return server;
}

const SOCKET_PATH = "/v1/ws";

type SocketClient = ClientSocket | RouteClient | TunnelClient;

class HttpServer implements ClientServer {
  readonly name = "http";
  address = "";
  readonly #context: ServerContext;
  readonly #limits: HttpLimits;
  readonly #guard: SiteGuard;
  readonly #admission: Admission;
  readonly #refusals: RefusalLog;
  readonly #requests: Counter;
  readonly #logger: Logger;
  readonly #server: Server;
  readonly #connections: Connections;
  readonly #upgrades: WebSocketServer;
  /** The routes that other services offer through this HTTP server, by path. */
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #whyMissing: ReadonlyMap<string, string>;
  readonly #sockets = new Set<SocketClient>();
  #pinging: NodeJS.Timeout | undefined;
  #closing: Promise<void> | undefined;

  constructor(
    {
      replica,
      access,
      listen,
      tls,
      hosts = [],
      origins = [],
      others = new Map(),
      servers,
      consoleDirectory,
      faults,
      limits,
      instruments,
      logger,
    }: HttpServerOptions,
    routes: readonly (Route | MissingRoute)[],
  ) {
    this.#routes = new Map(routes.flatMap((route) => ("open" in route ? [[route.path, route]] : [])));
    this.#whyMissing = new Map(routes.flatMap((route) => ("why" in route ? [[route.path, route.why]] : [])));
    this.#limits = { ...DEFAULT_HTTP_LIMITS, ...limits };
    this.#guard = new SiteGuard({ service: this.name, host: listen.host, hosts, origins });
    this.#connections = new Connections(this.#limits.connectionsMax);
    this.#admission = new Admission(this.#limits);
    this.#refusals = new RefusalLog(logger, instruments);
    this.#requests = instruments.counter("http_requests_total", "HTTP requests, by route and status.", [
      "route",
      "code",
    ]);
    this.#logger = logger;
    const watches = new Watches({ replica, access, limits: this.#limits });
    instruments.gauge("watchers", "Open watches over HTTP and WebSocket.", (set) => set(watches.count));
    instruments.gauge("watch_lag_revisions", "Revisions by which the slowest watch is behind.", (set) =>
      set(watches.lagRevisions),
    );
    let openApi: string | undefined;
    this.#context = {
      replica,
      access,
      limits: this.#limits,
      logger,
      instruments,
      urls: new MemberUrls({
        replica,
        service: this.name,
        others,
        scheme: tls === undefined ? "http" : "https",
        hostName: hosts[0],
      }),
      memberFigures: new MemberFigures(replica.peers, instruments),
      servers,
      consoleDirectory,
      faults,
      watches,
      refusals: this.#refusals,
      opening: new Opening(),
      openApi: () => (openApi ??= JSON.stringify(openApiDocument(replica.status().version))),
      isClosing: () => this.#closing !== undefined,
    };
    const { headBytesMax, headTimeoutMs, requestTimeoutMs } = this.#limits;
    const serverOptions = {
      ServerResponse: CountedResponse,
      maxHeaderSize: headBytesMax,
      headersTimeout: Math.min(headTimeoutMs, requestTimeoutMs),
      requestTimeout: requestTimeoutMs,
      keepAliveTimeout: this.#limits.idleTimeoutMs,
      connectionsCheckingInterval: Math.min(1000, headTimeoutMs),
      noDelay: true,
      // Clients may offer other protocols, such as h2c. Node.js then answers in HTTP/1.1.
      shouldUpgradeCallback: isForSockets,
    };
    this.#server =
      tls === undefined
        ? createServer(serverOptions)
        : createTlsServer({ ...serverOptions, handshakeTimeout: headTimeoutMs, ...tlsOptions(tls) });
    this.#server.maxHeadersCount = HEADERS_KEPT;
    readClientCertificates(this.#server);
    this.#upgrades = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      maxPayload: this.#limits.socketMessageBytesMax,
      maxFragments: MESSAGE_PARTS_MAX,
      maxBufferedChunks: MESSAGE_PARTS_MAX,
      perMessageDeflate: false,
    });
  }

  get connections(): number {
    return this.#connections.size;
  }

  renewCertificate(tls: ServerTls): void {
    showCertificate(this.#server, {}, tls);
  }

  async open({ host, port }: Listen): Promise<void> {
    const server = this.#server;
    server.setTimeout(this.#limits.idleTimeoutMs);
    server.on("connection", (socket) => {
      if (this.#connections.add(socket)) return;
      this.#refusals.add("connections", { remote: socket.remoteAddress });
      socket.destroy();
    });
    // An unexpected error closes only its connection. As an unhandled rejection, it would end the replica.
    const contain = (request: IncomingMessage, work: Promise<void>): void =>
      void work.catch((error: unknown) => {
        const facts = { server: this.name, error: String(error), stack: (error as Error)?.stack };
        this.#logger.error(facts, "a request failed");
        request.socket.destroy();
      });
    server.on("request", (request, response) => contain(request, this.#handle(request, response)));
    server.on("checkContinue", (request, response) => contain(request, this.#handle(request, response)));
    server.on("upgrade", (request, socket, head) => contain(request, this.#upgrade(request, socket as Socket, head)));
    server.on("clientError", (error: NodeJS.ErrnoException, socket) => this.#refuseBytes(error, socket));
    server.on("tlsClientError", (error, socket) =>
      this.#refusals.add("tls", { remote: socket.remoteAddress, error: error.message }),
    );
    await listenForClients({ ...this.#context, listen: { host, port } }, server, this.name);
    server.on("error", (error) =>
      this.#logger.error({ server: "http", error: error.message }, "the HTTP server failed"),
    );
    const bound = server.address() as AddressInfo;
    this.address = bound.family === "IPv6" ? `[${bound.address}]:${bound.port}` : `${bound.address}:${bound.port}`;
    this.#context.urls.open({ host, port: bound.port });
    this.#context.memberFigures.open();
    this.#context.opening.begin(this.#context.replica, this.#limits.openingMs);
    this.#pinging = setInterval(() => {
      for (const socket of this.#sockets) socket.ping();
    }, this.#limits.socketPingMs).unref();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /**
   * Ends all watches, and tells the current WebSocket clients to use another replica. Returns a timer that closes the remaining
   * connections after a grace period.
   */
  dismiss(): NodeJS.Timeout {
    this.#context.opening.end();
    this.#context.watches.dismiss(STOPPING);
    for (const socket of this.#sockets) socket.end();
    return setTimeout(() => {
      for (const socket of this.#sockets) socket.terminate();
      this.#server.closeAllConnections();
      for (const socket of this.#connections.sockets) socket.destroy();
    }, this.#limits.closeGraceMs).unref();
  }

  async #close(): Promise<void> {
    // Code that runs because of the steps below reads `#closing`, which is set when this function returns.
    await Promise.resolve();
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeIdleConnections();
    clearInterval(this.#pinging);
    this.#context.urls.close();
    this.#context.memberFigures.close();
    this.#context.watches.close(STOPPING);
    const cut = this.dismiss();
    // Node does not close connections that become idle after their last response.
    const sweep = setInterval(() => this.#server.closeIdleConnections(), 20);
    await closed;
    clearTimeout(cut);
    clearInterval(sweep);
    // Node reports the server as closed before the last sockets emit `close`.
    await Promise.all(this.#connections.sockets.map((socket) => once(socket, "close")));
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const exchange = new Exchange(this.#context, request, response);
    const { socket } = request;
    const end = this.#connections.begin(socket);
    const match = this.#match(request.method ?? "", exchange.path);
    const admitted = this.#admission.admit(socket);
    if (admitted instanceof HttpProblem) {
      exchange.sendProblem(this.#logRefusal(admitted, request));
      end();
      return;
    }
    await admitted.turn;
    if (response.socket === null && !socket.destroyed) await assignedOrClosed(response, socket);
    // A pipelined request begins when the previous one ends, even if it is only refused.
    if (!exchange.client.hasTime()) await exchange.client.nextTurn();
    // Node.js still parses requests after `#refuseBytes` has told the client that they were not applied.
    if (socket.writable) {
      const began = performance.now();
      const closed = new Promise((resolve) => response.once("close", resolve));
      await this.#route(exchange, match).catch((error: unknown) => this.#sendError(exchange, error));
      await closed;
      const { route } = exchange;
      const { statusCode } = response;
      this.#requests.inc({ route, code: String(statusCode) });
      const ms = Math.round(performance.now() - began);
      this.#logger.debug(
        { server: "http", method: request.method, route, status: statusCode, ms },
        "answered a request",
      );
    }
    admitted.finish();
    end();
  }

  async #route(exchange: Exchange, match: RouteMatch | undefined): Promise<void> {
    const { request } = exchange;
    const refused = this.#headersRefusal(request);
    // Load balancers check the health under their own names, and the answer contains no data.
    if (refused !== undefined && !(isHealthCheck(match) && refused.problem.code === "MISDIRECTED"))
      throw this.#logRefusal(refused, request);
    this.#allowOrigin(exchange);
    if (match === undefined) throw noSuchPath(this.#whyMissing.get(exchange.path));
    const { route, params } = match;
    const allow = match.allow.join(", ");
    if (request.method === "OPTIONS") {
      exchange.send(204, "", "", { Allow: allow, ...this.#preflight(exchange, allow) });
      return;
    }
    if (route === undefined)
      throw problem("METHODNOTALLOWED", `${request.method} is not supported on this path; use ${allow}`, {
        headers: { Allow: allow },
      });
    if (this.#connections.isFull && route.isProbe !== true)
      throw this.#logRefusal(
        problem("OVERLOADED", "this replica has too many connections; use another one", {
          headers: { Connection: "close" },
        }),
        request,
      );
    exchange.route = route.path;
    // No client can sign in before the replica knows its users. Probes and `/v1/explain` must answer immediately.
    const { opening, replica } = exchange.server;
    const mayWait = route.isProbe !== true && route.isPublicWhileLoading !== true;
    if (mayWait && !opening.isOver && replica.usersRevision === undefined)
      await exchange.client.signingIn(opening.over);
    exchange.params = params;
    const isLoading = route.isPublicWhileLoading === true && exchange.server.replica.usersRevision === undefined;
    exchange.need = isLoading ? "none" : route.need;
    if (exchange.need !== "none") exchange.signIn = await this.#authenticate(exchange, false);
    // All requests that wait for one password continue together.
    if (!exchange.client.hasTime()) await exchange.nextTurn();
    checkNeed(exchange);
    await route.handle(exchange);
  }

  #headersRefusal(request: IncomingMessage): HttpProblem | undefined {
    if (hasTooManyHeaders(request))
      return problem("HEADTOOLARGE", `the request has too many headers; send fewer than ${HEADERS_KEPT}`);
    const refusal = this.#guard.refusal(request.headers, request.socket.localAddress);
    return refusal && problem(refusal.code, refusal.message);
  }

  #match(method: string, path: string): RouteMatch | undefined {
    const served = this.#routes.get(path);
    if (served === undefined) return path.startsWith("/") ? matchRoute(method, path) : undefined;
    const handle = (exchange: Exchange): Promise<void> => postToRoute(served, exchange);
    return {
      route: method === "POST" ? { path, need: served.need, handle } : undefined,
      params: {},
      allow: ["POST", "OPTIONS"],
    };
  }

  /**
   * Authenticates a request or a WebSocket, and logs failures. A WebSocket stays signed in for a long time, so the replica first
   * waits until it has applied all acknowledged changes of users, such as the revocation of a secret. A single request skips that
   * wait, because its sign-in ends with the request.
   */
  async #authenticate(exchange: Exchange, isForSocket: boolean): Promise<SignIn> {
    const { access } = exchange.server;
    try {
      const isConfirmed = isForSocket && (await access.catchUp());
      const user = await exchange.client.signingIn(authenticate(exchange));
      exchange.client.admit(user);
      return user === undefined ? NO_SIGN_IN : access.signedIn(user, isConfirmed);
    } catch (error) {
      if (error instanceof HttpProblem && exchange.request.headers.authorization !== undefined)
        throw this.#logRefusal(error, exchange.request);
      throw error;
    }
  }

  async #sendError(exchange: Exchange, error: unknown): Promise<void> {
    const { client, response, request } = exchange;
    // Many requests can fail together, for example with one wrong password.
    if (!client.hasTime()) await client.nextTurn();
    if (error instanceof ClientGone) response.destroy();
    else if (error instanceof HttpProblem) exchange.sendProblem(error);
    else {
      // A response that has begun can only be cut off.
      if (response.headersSent) response.destroy();
      this.#logger.error(
        { server: "http", route: exchange.route, error: String(error), stack: (error as Error)?.stack },
        "a request failed",
      );
      exchange.sendProblem(
        problem("INTERNAL", "the replica failed to handle this request; see its log for the cause", {
          outcome: request.method === "GET" ? "rejected" : "indeterminate",
        }),
      );
    }
  }

  async #upgrade(request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    socket.on("error", () => socket.destroy());
    if (unfinishedResponse(socket) !== undefined) return void socket.destroy();
    const exchange = new Exchange(this.#context, request, responseOn(request, socket));
    const { path } = exchange;
    if (!(path === SOCKET_PATH || isTunnelPath(path) || this.#routes.has(path))) {
      // Node does not parse the body of an upgrade request.
      if (hasBody(request)) exchange.sendProblem(badRequest("send requests with a body without an Upgrade header"));
      else {
        // Node has removed its own listeners from the socket. Without them, a long answer would never continue or time out.
        socket.on("drain", () => exchange.response.emit("drain"));
        socket.on("timeout", () => socket.destroy());
        await this.#handle(request, exchange.response);
      }
      return;
    }
    try {
      const refused = this.#headersRefusal(request);
      if (refused !== undefined) throw this.#logRefusal(refused, request);
      await this.#context.opening.over;
      // A WebSocket must not keep a connection that is reserved for probes.
      if (this.#closing !== undefined || this.#connections.isFull)
        throw this.#logRefusal(
          problem("OVERLOADED", "this replica accepts no more WebSockets; use another one"),
          request,
        );
      const serve = await this.#admitSocket(exchange);
      if (!exchange.client.hasTime()) await exchange.nextTurn();
      this.#connections.begin(socket);
      exchange.response.detachSocket(socket);
      socket.setTimeout(0);
      this.#upgrades.handleUpgrade(request, socket, head, (webSocket) => {
        countUnfinishedMessages(socket);
        const client = serve(webSocket);
        // The request stays for later checks of its sign-in. Its other headers can take more memory than the connection.
        Object.assign(request, { headers: { authorization: request.headers.authorization }, rawHeaders: [] });
        this.#sockets.add(client);
        webSocket.once("close", () => this.#sockets.delete(client));
        this.#requests.inc({ route: path, code: "101" });
        if (this.#closing !== undefined) client.end();
      });
    } catch (error) {
      await this.#sendError(exchange, error);
    }
  }

  /**
   * Checks that the client may open the WebSocket, and returns the function that serves it. Throws an `HttpProblem` if the client
   * may not.
   */
  async #admitSocket(exchange: Exchange): Promise<(webSocket: WebSocket) => SocketClient> {
    const { path, request, server } = exchange;
    if (isTunnelPath(path)) {
      const tunnel = tunnelAt(path, server);
      return (webSocket) => new TunnelClient(tunnel, webSocket, request.socket, server);
    }
    const served = this.#routes.get(path);
    // Browsers cannot send this header with a WebSocket; at `/v1/ws`, they sign in by a message.
    const signsInLater = served === undefined && request.headers.authorization === undefined;
    const signsIn = !signsInLater || certifiedUser(exchange) !== undefined;
    const signIn = signsIn ? await this.#authenticate(exchange, true) : NO_SIGN_IN;
    return (webSocket) => {
      const endSignIn = keepSignedIn(webSocket, server, signIn.user, () => authenticate(exchange));
      return served === undefined
        ? new ClientSocket(webSocket, exchange.client, server, signIn, endSignIn)
        : new RouteClient(served, webSocket, exchange.client, server, signIn);
    };
  }

  /**
   * Closes the connection after Node.js has failed to parse the received bytes as a request, or has waited too long for them. Sends
   * an error response only if the client cannot take it for the response to a write that may apply.
   */
  #refuseBytes(error: NodeJS.ErrnoException, socket: Duplex): void {
    if (error.code === "ECONNRESET" || !socket.writable) {
      socket.destroy();
      return;
    }
    const refused =
      error.code === "HPE_HEADER_OVERFLOW"
        ? problem("HEADTOOLARGE", `the request headers are larger than ${this.#limits.headBytesMax} bytes`)
        : error.code === "ERR_HTTP_REQUEST_TIMEOUT"
          ? problem("TIMEOUT", "the request did not arrive in time; send it again without pauses")
          : problem("BADREQUEST", "this is not an HTTP/1.1 request");
    this.#refusals.add(refused.problem.code, { remote: (socket as Socket).remoteAddress, error: error.code });
    const response = unfinishedResponse(socket);
    if (response !== undefined && !waitsForBody(response)) {
      socket.destroy();
      return;
    }
    const body = JSON.stringify(refused.problem);
    const { status } = refused.problem;
    socket.end(
      `HTTP/1.1 ${status} Refused\r\nContent-Type: application/problem+json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    );
  }

  #logRefusal(refused: HttpProblem, request: IncomingMessage): HttpProblem {
    const { host, origin } = request.headers;
    this.#refusals.add(refused.problem.code, { remote: request.socket.remoteAddress, host, origin });
    return refused;
  }

  /** Lets pages of the configured origins read the response. Browsers hide it from all other pages. */
  #allowOrigin({ request, response }: Exchange): void {
    const { origin } = request.headers;
    if (origin === undefined || !this.#guard.allows(origin)) return;
    response.setHeader("Access-Control-Allow-Origin", origin);
    response.setHeader(
      "Access-Control-Expose-Headers",
      "ETag, Quorate-Age-Ms, Quorate-Epoch, Quorate-Index, Quorate-Stale, Retry-After",
    );
    response.setHeader("Vary", "Origin");
  }

  #preflight({ request }: Exchange, allow: string): Record<string, string> {
    const { origin } = request.headers;
    if (origin === undefined || !this.#guard.allows(origin)) return {};
    return {
      "Access-Control-Allow-Methods": allow,
      "Access-Control-Allow-Headers":
        "Authorization, Content-Type, If-Match, If-None-Match, Last-Event-ID, Quorate-Session, Quorate-Seq, Quorate-Ack",
      "Access-Control-Max-Age": "600",
    };
  }
}

/**
 * Waits until a pipelined response gets the socket of its connection, or until the connection closes. A request must not be
 * handled earlier: a response without a socket never emits `close`, so the request would count against the request limits
 * forever.
 */
function assignedOrClosed(response: ServerResponse, socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      socket.off("close", end);
      resolve();
    };
    response.once("socket", end);
    socket.once("close", end);
  });
}

/** Whether a route waits in `Exchange.body`, and so has submitted nothing. A route that ignores the body does not wait for it. */
function waitsForBody({ headersSent, req }: ServerResponse): boolean {
  return !headersSent && !req.complete && req.readableFlowing === true;
}

function isHealthCheck(match: RouteMatch | undefined): boolean {
  return match?.route?.isProbe === true && match.route.need === "none";
}

function isForSockets({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === "websocket";
}

/** Creates a response object for an upgrade request, because Node.js creates none. A WebSocket keeps its request counted. */
function responseOn(request: IncomingMessage, socket: Socket): ServerResponse {
  const response = new CountedResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  response.once("finish", () => socket.destroySoon());
  return response;
}

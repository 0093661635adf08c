// The server for etcd's clients: gRPC and the JSON gateway on one port.
//
// It finds the user of a call before it decodes a request. The memory of all calls is bounded, and so is the time that watches
// take in one iteration of the event loop.
import {
  type ClientControls,
  type ClientServer,
  type Counter,
  clientCertificate,
  countRefusals,
  type Instruments,
  type Listen,
  type Logger,
  MemberUrls,
  Opening,
  printAddress,
  type ServerHost,
  type ServerTls,
  SiteGuard,
} from "@quorate/server";
import type { Http2Stream } from "../http2/stream.ts";
import { Watches } from "../watch/watches.ts";
import { type RequestLimits, requestLimits } from "../wire/decode.ts";
import { bytesOfText } from "../wire/messages.ts";
import { HEALTH_METHODS, METHODS, type Method } from "../wire/schema.ts";
import { etcdError, Status } from "../wire/status.ts";
import { AUTH, authenticate } from "./auth.ts";
import { CALL_BYTES, Call, type Protocol } from "./call.ts";
import { Callers } from "./callers.ts";
import { type ClientLimits, Clients } from "./clients.ts";
import { CLUSTER } from "./cluster.ts";
import { Counts } from "./counts.ts";
import { EtcdMetrics, METRICS_TYPE } from "./etcd-metrics.ts";
import type { HttpExchange } from "./exchange.ts";
import { Gateway, sendError, sendJson, sendText } from "./gateway.ts";
import { Grpc, refuseStream } from "./grpc.ts";
import { checkNeed, type Handler, keepSignedIn, readStale, type ServerParts, statusNumber } from "./handler.ts";
import { KV } from "./kv.ts";
import { LEASES } from "./leases.ts";
import { Listener, type Request } from "./listener.ts";
import { LOCKS } from "./locks.ts";
import { checkHealth, probe, watchHealth } from "./probes.ts";
import { ClientStream, watch } from "./watch.ts";

export interface EtcdSettings {
  /** Accepted names in the Host header of the gateway, besides loopback names and the address of `listen`. */
  readonly hosts?: readonly string[] | undefined;
  /** Addresses of the etcd servers of the other members, by name. */
  readonly others?: ReadonlyMap<string, Listen> | undefined;
  /** The interval between two progress notifications of an idle watch, in seconds. */
  readonly progress?: number | undefined;
  /** The maximum size of a request, in bytes. */
  readonly request?: number | undefined;
  /** The maximum number of comparisons in a transaction, and of operations in each of its branches. */
  readonly operations?: number | undefined;
  readonly limits?: Partial<ClientLimits> | undefined;
}

export interface EtcdServerOptions extends Omit<ServerHost, "settings">, EtcdSettings {}

const HANDLERS: Readonly<Record<string, Handler>> = { ...KV, Watch: watch, ...LEASES, ...CLUSTER, ...AUTH, ...LOCKS };
/** The handlers of the methods that need no sign-in. */
const PUBLIC_HANDLERS: Readonly<Record<string, (server: ServerParts, call: Call) => Promise<object>>> = {
  Authenticate: authenticate,
  HealthCheck: checkHealth,
  HealthWatch: watchHealth,
};
const BY_PATH = new Map([...METHODS.values(), ...HEALTH_METHODS].map((method) => [method.path, method]));
const BY_GATEWAY_PATH = new Map(
  [...METHODS.values()].flatMap((method) => method.gatewayPaths.map((path) => [path, method] as const)),
);

const DEFAULT_LIMITS: ClientLimits = { connectionsMax: 16_384 };
const WATCH_MS_PER_TURN = 4;
const CHECK_MS = 1000;
/**
 * The number of consecutive checks, one per second, that must find no quorum before the server fails the calls that have set
 * etcd's `hasleader` metadata. Their clients then switch to another replica.
 */
const CHECKS_WITHOUT_QUORUM = 3;
const CLOSE_GRACE_MS = 2000;
const REPORTED_WATCHES_MAX = 1000;

/** Starts the etcd server. Resolves when the server listens, and rejects with a `ServerError` if it cannot listen. */
export async function startEtcdServer(options: EtcdServerOptions): Promise<ClientServer> {
  const server = new EtcdServer(options);
  await server.open(options);
  return server;
}

class EtcdServer implements ClientServer {
  readonly name = "etcd";
  address = "";
  readonly #parts: ServerParts;
  readonly #clients: Clients;
  readonly #listener: Listener;
  readonly #guard: SiteGuard;
  readonly #requestLimits: RequestLimits;
  readonly #logger: Logger;
  readonly #requests: Counter;
  readonly #refused: (reason: string, client: string) => void;
  readonly #metrics = new EtcdMetrics();
  readonly #opening = new Opening();
  /** The open calls that can run for a long time: streams, Lock and Campaign. */
  readonly #lasting = new Set<Call>();
  readonly #stops: (() => void)[] = [];
  #openCalls = 0;
  #checksWithoutQuorum = 0;
  #pumping: NodeJS.Immediate | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: EtcdServerOptions) {
    const { access, hosts = [], instruments, listen, logger, others = new Map(), replica, tls } = options;
    const countRefusal = countRefusals(instruments, this.name);
    this.#refused = (reason, remote) => {
      countRefusal(reason);
      logger.warn({ server: this.name, reason, remote }, "refused a request");
    };
    this.#logger = logger;
    this.#requestLimits = requestLimits(options.request, options.operations);
    this.#clients = new Clients({ ...DEFAULT_LIMITS, ...options.limits }, options.nextClientId, this.#refused);
    this.#guard = new SiteGuard({ service: this.name, host: listen.host, hosts });
    this.#listener = new Listener({
      tls,
      clients: this.#clients,
      opening: this.#opening,
      onGrpc: (request, stream) => this.#serveGrpc(request, stream),
      onHttp: (request, exchange) => this.#serveHttp(request, exchange),
      onDefect: (error) => this.#reportDefect(error, "HTTP/2"),
    });
    const scheme = tls === undefined ? "http" : "https";
    this.#parts = {
      replica,
      access,
      callers: new Callers(replica, access, logger, () => this.#lacksQuorum),
      watches: new Watches(
        (...read) => readStale(replica, ...read),
        () => (this.#pumping ??= setImmediate(() => this.#pump())),
      ),
      counts: new Counts(),
      urls: new MemberUrls({ replica, service: this.name, scheme, hostName: hosts[0], others }),
      quotaOf: (bytes) => {
        const freeBytes = instruments.figures(Infinity)?.freeBytes;
        return freeBytes === undefined ? undefined : bytes + freeBytes;
      },
      ...idsOf(replica),
    };
    const help = "Calls of etcd clients, by method and status code of gRPC.";
    this.#requests = instruments.counter("etcd_requests_total", help, ["method", "code"]);
    this.#addGauges(instruments);
  }

  get connections(): number {
    return this.#clients.size;
  }

  readonly clients: ClientControls = {
    report: () => {
      const now = performance.now();
      const clients = this.#clients.all.map(({ address, connectedAt, id, lastCallAt, lastMethod, user }) => ({
        ...{ id, address, name: "etcd", user: user ?? null, lastCommand: lastMethod },
        ...{ connectedMs: Math.round(now - connectedAt), idleMs: Math.round(now - lastCallAt) },
      }));
      const base64 = (key: string): string => bytesOfText(key).toString("base64");
      const watches = [];
      for (const { lag: lagRevisions, range, sink } of this.#parts.watches.list()) {
        if (!(sink instanceof ClientStream)) continue;
        const keys = { key: base64(range.from), end: range.to === undefined ? null : base64(range.to) };
        const count = watches.push({ client: sink.client.id, user: sink.user || null, ...keys, lagRevisions });
        if (count === REPORTED_WATCHES_MAX) break;
      }
      return { clients, slow: [], watches };
    },
    disconnect: (id) => {
      const client = this.#clients.all.find((each) => each.id === id);
      client?.close();
      return client !== undefined;
    },
  };

  async open(options: EtcdServerOptions): Promise<void> {
    const { listen, progress = 5 } = options;
    const { replica, urls, watches } = this.#parts;
    const { address: host, port } = await this.#listener.open(options);
    this.address = printAddress({ host, port });
    urls.open({ host: listen.host, port });
    this.#opening.begin(replica, Infinity);
    const timers = [
      setInterval(() => this.#check(), CHECK_MS).unref(),
      setInterval(() => watches.reportProgress(), 1000 * progress).unref(),
    ];
    this.#stops.push(
      replica.onCommit(() => watches.changed()),
      () => timers.forEach(clearInterval),
      () => urls.close(),
      () => this.#opening.end(),
    );
  }

  renewCertificate(tls: ServerTls): void {
    this.#listener.renewCertificate(tls);
  }

  /**
   * Ends the long-running calls, and asks the current clients to make their next calls on a new connection. Returns the timer
   * that closes these clients' remaining connections after a grace period.
   */
  dismiss(): NodeJS.Timeout {
    const clients = this.#clients.all;
    for (const call of this.#lasting) call.finish(etcdError("stopped"));
    this.#listener.dismiss();
    return setTimeout(() => {
      for (const client of clients) client.close();
    }, CLOSE_GRACE_MS).unref();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const closed = this.#listener.close();
    const cut = this.dismiss();
    const sweep = setInterval(() => {
      for (const client of this.#clients.all) if (client.isIdle) client.close();
    }, 20);
    await closed;
    clearTimeout(cut);
    clearInterval(sweep);
    clearImmediate(this.#pumping);
    for (const stop of this.#stops) stop();
    this.#parts.callers.close();
  }

  #serveGrpc(request: Request, stream: Http2Stream): void {
    const method = request.method === "POST" ? BY_PATH.get(request.path) : undefined;
    if (method !== undefined) void this.#serve(request, method, new Grpc(stream, method, this.#requestLimits));
    else refuseStream(stream, new Status("UNIMPLEMENTED", `unknown method ${request.path.slice(0, 200)}`));
  }

  #serveHttp(request: Request, exchange: HttpExchange): void {
    const { client, headers, path } = request;
    // Load balancers check the health under their own names, and the answers contain no data.
    const health = request.method === "GET" ? probe(this.#parts.replica, path, request.query) : undefined;
    const refusal = this.#mayUseAnyHost(request) ? undefined : this.#guard.refusal(headers, client.socket.localAddress);
    const method = BY_GATEWAY_PATH.get(path.replace(/^\/v3beta\//, "/v3/"));
    if (health !== undefined) sendJson(exchange, ...health);
    else if (refusal !== undefined) {
      this.#refused(refusal.code, client.address);
      sendError(exchange, new Status("DENIED", refusal.message));
    } else if (path === "/metrics" && request.method === "GET") void this.#serveMetrics(request, exchange);
    else if (method === undefined) sendError(exchange, new Status("NOTFOUND", "Not Found"));
    else if (request.method !== "POST") sendError(exchange, new Status("UNIMPLEMENTED", "Method Not Allowed"));
    else void this.#serve(request, method, new Gateway(exchange, method, this.#requestLimits));
  }

  /**
   * Whether a request of the JSON gateway may have any name in its Host header. The server otherwise checks that name, so that a
   * web page cannot use the network access of the browser's machine.
   *
   * The check is skipped if all clients must sign in, or if this client has a valid TLS certificate. It is never skipped for a
   * request with an `Origin` header, which browsers add to every POST of a web page.
   */
  #mayUseAnyHost({ client, headers }: Request): boolean {
    const { access, replica } = this.#parts;
    const needsSignIn = replica.usersRevision !== undefined && access.anonymous === undefined;
    return headers.origin === undefined && (needsSignIn || clientCertificate(client.socket)?.kind === "valid");
  }

  async #serveMetrics({ client, headers }: Request, exchange: HttpExchange): Promise<void> {
    // Like a call, the request counts until this handler ends, even if the client resets it.
    const heldBytes = CALL_BYTES + exchange.stream.headersBytes;
    client.gated.hold(heldBytes);
    try {
      const caller = await this.#parts.callers.identify(
        { client, dueAt: 0, isOver: false, needsLeader: false },
        headers,
      );
      if (!client.gated.hasTime()) await client.gated.nextTurn();
      if (client.socket.destroyed) throw etcdError("canceled");
      if (caller.tenant !== 0) throw etcdError("denied");
      sendText(exchange, 200, METRICS_TYPE, this.#metrics.print(this.#parts));
    } catch (error) {
      sendError(exchange, error instanceof Status ? error : this.#reportDefect(error, "metrics"));
    }
    client.gated.hold(-heldBytes);
  }

  async #serve({ client, headers }: Request, method: Method, protocol: Protocol): Promise<void> {
    const server = this.#parts;
    const { name } = method;
    const { gated } = client;
    const call = new Call(method, client, protocol, headers);
    const isLasting = method.isStream || name === "Lock" || name === "Campaign";
    if (isLasting) this.#lasting.add(call);
    let code = 0;
    this.#openCalls++;
    try {
      // The replica runs until its servers have closed, so it can still serve a short call.
      if (isLasting && this.#closing !== undefined) throw etcdError("stopped");
      if (call.needsLeader && this.#lacksQuorum) throw etcdError("noQuorum");
      // The headers admit a client at the gate, because its first requests may exceed the allowance of strangers.
      if (gated.isStranger && !(name in PUBLIC_HANDLERS))
        gated.admit((await gated.signingIn(Promise.resolve(server.callers.identify(call, headers)))).user);
      // Wait for the request before identifying the user, because a client can delay its request until its token has expired or
      // its user has another password.
      await call.arrived();
      if (name in PUBLIC_HANDLERS) call.finish(undefined, await PUBLIC_HANDLERS[name]!(server, call));
      else {
        const found = server.callers.identify(call, headers);
        const context = { server, call, caller: found instanceof Promise ? await found : found };
        gated.admit(context.caller.user);
        // One slice of input can complete hundreds of calls, and all calls that wait for one token continue together.
        if (!gated.hasTime()) await gated.nextTurn();
        // The connection may have closed meanwhile, and the client may have repeated the request elsewhere.
        if (client.socket.destroyed) throw etcdError("canceled");
        checkNeed(context);
        if (isLasting) keepSignedIn(context);
        call.finish(undefined, await HANDLERS[name]!(context));
      }
    } catch (error) {
      const status = error instanceof Status ? error : this.#reportDefect(error, name);
      code = status.code;
      call.finish(status);
    }
    this.#openCalls--;
    if (isLasting) this.#lasting.delete(call);
    call.release();
    this.#metrics.count(method, code);
    this.#requests.inc({ method: name, code: String(code) });
  }

  #reportDefect(error: unknown, method: string): Status {
    const facts = { server: this.name, method, error: String(error), stack: (error as Error)?.stack };
    this.#logger.error(facts, "a request failed");
    return new Status("INTERNAL", "the replica failed to handle this request; see its log for the cause");
  }

  #pump(): void {
    const end = performance.now() + WATCH_MS_PER_TURN;
    let hasWork = true;
    try {
      while (hasWork && performance.now() < end) hasWork = this.#parts.watches.step();
    } catch (error) {
      // A watch may have lost events. Its client knows its last revision, and continues from there.
      const { message } = this.#reportDefect(error, "Watch");
      for (const call of this.#lasting) call.finish(new Status("UNAVAILABLE", message));
    }
    this.#pumping = hasWork ? setImmediate(() => this.#pump()) : undefined;
  }

  #check(): void {
    const { replica, watches } = this.#parts;
    watches.changed();
    this.#checksWithoutQuorum = replica.ready().ready ? 0 : this.#checksWithoutQuorum + 1;
    if (!this.#lacksQuorum) return;
    for (const call of this.#lasting) if (call.needsLeader) call.finish(etcdError("noQuorum"));
  }

  get #lacksQuorum(): boolean {
    return this.#checksWithoutQuorum >= CHECKS_WITHOUT_QUORUM && !this.#parts.replica.ready().ready;
  }

  #addGauges(instruments: Instruments): void {
    const { callers, replica, watches } = this.#parts;
    const lags = (): number[] => Array.from(watches.list(), ({ lag }) => lag);
    const gauges: readonly (readonly [name: string, help: string, read: () => number])[] = [
      ["calls", "Open calls of etcd clients.", () => this.#openCalls],
      [
        "waiting_calls",
        "Calls of etcd clients that wait because the replica has refused them.",
        () => callers.waitingCount,
      ],
      ["watchers", "Open watches of etcd clients.", () => lags().length],
      [
        "watch_lag_revisions",
        "Revisions by which the slowest etcd watch is behind.",
        () => lags().reduce((most, lag) => Math.max(most, lag), 0),
      ],
      ["revision", "Revision of the etcd keys outside of tenants.", () => statusNumber(replica, 0, "revision")],
      ["keys", "etcd keys outside of tenants.", () => statusNumber(replica, 0, "keys")],
      [
        "history_bytes",
        "Size of all values and events of the etcd keys outside of tenants.",
        () => statusNumber(replica, 0, "history-bytes"),
      ],
    ];
    for (const [name, help, read] of gauges) instruments.gauge(`etcd_${name}`, help, (set) => set(read()));
  }
}

/**
 * Returns the functions that build the headers of etcd responses and the member IDs that etcd clients see. The IDs have 48 bits,
 * so JavaScript numbers hold them exactly. The Raft term in a header is the epoch plus 1, so it never decreases.
 */
function idsOf(replica: ServerParts["replica"]): Pick<ServerParts, "header" | "memberId"> {
  const hash = Buffer.from(replica.genesisHash);
  const clusterId = hash.readUIntBE(0, 6) || 1;
  const memberId = (number: number): number => hash.readUInt32BE(6) * 2 ** 16 + (number % (2 ** 16 - 1)) + 1;
  const header = (revision: number): object => ({
    clusterId,
    memberId: memberId(replica.number ?? 0),
    revision,
    raftTerm: replica.epoch.epoch + 1,
  });
  return { header, memberId };
}

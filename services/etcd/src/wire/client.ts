// A client of etcd's API over gRPC, for the import.
import { once } from "node:events";
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type SecureClientSessionOptions,
  type SessionOptions,
} from "node:http2";
import { FrameSplitter, frameHead } from "./frames.ts";
import { METHODS } from "./schema.ts";
import { Status } from "./status.ts";

export interface EtcdAddress {
  /** The URL of the etcd server, such as `http://127.0.0.1:2379`. */
  readonly url: string;
  readonly tls?: Pick<SecureClientSessionOptions, "ca" | "cert" | "key" | "rejectUnauthorized"> | undefined;
  readonly user?: { readonly name: string; readonly password: string } | undefined;
}

export interface ClientStream<Response> {
  send(request: object): void;
  /** The responses of the call. The iteration rejects with a `Status` unless the call ends successfully. */
  readonly responses: AsyncGenerator<Response, void>;
  cancel(): void;
}

const RESPONSE_BYTES_MAX = 2 ** 31 - 1;
const CONNECT_MS = 10_000;
/** The interval between keep-alive pings. etcd closes a connection that pings more often than every five seconds. */
const PING_MS = 15_000;

export class EtcdClient {
  readonly #session: ClientHttp2Session;
  readonly #url: string;
  readonly #pinging: NodeJS.Timeout;
  /** The gRPC metadata that the client sends with each call, such as the authentication token. */
  readonly headers: Record<string, string> = {};

  private constructor(session: ClientHttp2Session, url: string) {
    this.#session = session;
    this.#url = url;
    let isAnswered = true;
    this.#pinging = setInterval(() => {
      if (!isAnswered || session.destroyed) return void session.destroy();
      isAnswered = !session.ping(() => (isAnswered = true));
    }, PING_MS).unref();
  }

  /** Connects to an etcd server, and signs in if a user is given. Rejects with a `Status` on failure. */
  static async connect({ tls, url, user }: EtcdAddress, http2: SessionOptions = {}): Promise<EtcdClient> {
    const session = connect(url, { ...tls, ...http2, maxSessionMemory: 1024 }).on("error", () => {});
    const client = new EtcdClient(session, url);
    try {
      await once(session, "remoteSettings", { signal: AbortSignal.timeout(CONNECT_MS) });
      if (user !== undefined) await client.#signIn(user);
      return client;
    } catch (error) {
      client.close();
      throw error instanceof Status
        ? error
        : new Status("UNAVAILABLE", `cannot connect to ${url}: ${(error as Error).message}`);
    }
  }

  async call<Response>(name: string, request: object): Promise<Response> {
    const stream = this.open<Response>(name, request, true);
    let last: Response | undefined;
    for await (const response of stream.responses) last = response;
    return last!;
  }

  open<Response>(name: string, first: object, isOnlyRequest = false): ClientStream<Response> {
    const { path, request, response } = METHODS.get(name)!;
    const lost = (): Status => new Status("UNAVAILABLE", `the connection to ${this.#url} has ended`);
    if (this.#session.closed || this.#session.destroyed) throw lost();
    const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const stream = this.#session.request({ ...headers, ...this.headers }).on("error", () => {});
    const send = (message: object): void => {
      const bytes = request.encode(message).finish();
      stream.write(Buffer.concat([frameHead(bytes.length), bytes]));
    };
    send(first);
    if (isOnlyRequest) stream.end();
    const responses = read(stream, (bytes) => response.decode(bytes) as Response, lost);
    return { send, responses, cancel: () => stream.destroy() };
  }

  close(): void {
    clearInterval(this.#pinging);
    this.#session.destroy();
  }

  async #signIn(user: object): Promise<void> {
    try {
      this.headers["token"] = (await this.call<{ readonly token: string }>("Authenticate", user)).token;
    } catch (error) {
      if ((error as Status).message !== "etcdserver: authentication is not enabled") throw error;
    }
  }
}

function read<Response>(
  stream: ClientHttp2Stream,
  decode: (bytes: Buffer) => Response,
  lost: () => Status,
): AsyncGenerator<Response, void> {
  const fields: Record<string, unknown> = {};
  for (const event of ["response", "trailers"]) stream.on(event, (headers: object) => Object.assign(fields, headers));
  return (async function* () {
    const splitter = new FrameSplitter(RESPONSE_BYTES_MAX);
    try {
      for await (const chunk of stream) for (const bytes of splitter.push(chunk)) yield decode(bytes);
    } catch (error) {
      if (fields["grpc-status"] === undefined) throw error instanceof Status ? error : lost();
    }
    if (fields["grpc-status"] === undefined) throw lost();
    if (fields["grpc-status"] !== "0")
      throw new Status(Number(fields["grpc-status"]), decodeURIComponent(String(fields["grpc-message"] ?? "")));
  })();
}

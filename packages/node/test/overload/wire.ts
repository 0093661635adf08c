// Raw clients of each protocol, which can send what no client library would. They connect only to loopback.
import { once } from "node:events";
import { type ClientHttp2Stream, connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { type ConnectionOptions, connect as connectTls, createSecureContext, type TLSSocket } from "node:tls";

/** The ports of the loaded replica. */
export type Ports = Readonly<Record<"redis" | "http" | "etcd" | "peers", number>>;
type Bytes = string | Buffer;

export const HOST = "127.0.0.1";
export const KIB = 1024;
export const MIB: number = 1024 * KIB;
export const PASSWORD = "the password of all test users";

export const ignore = (): void => {};
export const join = (...parts: readonly Bytes[]): Buffer => Buffer.concat(parts.map((part) => Buffer.from(part)));
export const repeat = (bytes: Bytes, count: number): Buffer => Buffer.alloc(count * Buffer.byteLength(bytes), bytes);
export const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const bigEndian = (value: number, bytes: number): Buffer =>
  Buffer.from(value.toString(16).padStart(2 * bytes, "0"), "hex");

/** Resolves with the text of the next such event, or rejects if the socket closes first. */
export function next(socket: Duplex, event = "data"): Promise<string> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error("the connection has closed"));
    if (socket.destroyed) return fail();
    socket.once("close", fail).once(event, (value) => {
      socket.off("close", fail);
      resolve(String(value));
    });
  });
}

export async function send(stream: Duplex, bytes: Bytes, count = 1): Promise<void> {
  for (let at = 0; at < count && !stream.destroyed; at++) await new Promise((resolve) => stream.write(bytes, resolve));
}

export const command = (...words: readonly string[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;

/** Runs a Redis command with a short reply. */
export async function ask(socket: Socket, ...words: readonly string[]): Promise<void> {
  socket.write(command(...words));
  const reply = await next(socket);
  if (reply.startsWith("-")) throw new Error(reply.trim());
}

export function head(line: string, user?: string, ...headers: readonly string[]): string {
  const credentials = user === undefined ? [] : [`Authorization: Basic ${btoa(`${user}:${PASSWORD}`)}`];
  return [`${line} HTTP/1.1`, `Host: ${HOST}`, ...credentials, ...headers, "\r\n"].join("\r\n");
}

export function post(path: string, user: string, value: unknown): string {
  const body = JSON.stringify(value);
  return head(`POST ${path}`, user, "Content-Type: application/json", `Content-Length: ${body.length}`) + body;
}

/** Encodes a WebSocket frame with a mask of zeros. `first` has the opcode, and 0x80 in the last frame of a message. */
export function wsFrame(first: number, body: Bytes, length: number = body.length): Buffer {
  const code = length < 126 ? length : length < 2 ** 16 ? 126 : 127;
  const longLength = code < 126 ? "" : bigEndian(length, code === 126 ? 2 : 8);
  return join(Buffer.of(first, 0x80 + code), longLength, Buffer.alloc(4), body);
}

export const wsJson = (value: unknown): Buffer => wsFrame(0x81, JSON.stringify(value));

const varint = (value: number): number[] => (value < 128 ? [value] : [128 + (value % 128), ...varint(value >> 7)]);

/** Encodes a protobuf message whose fields 1, 2, … have these bytes. */
export const protobuf = (...fields: readonly Bytes[]): Buffer =>
  join(...fields.flatMap((bytes, at) => [Buffer.of(8 * (at + 1) + 2, ...varint(bytes.length)), bytes]));

export function grpcMessage(...fields: readonly Bytes[]): Buffer {
  const message = protobuf(...fields);
  return join(bigEndian(message.length, 5), message);
}

export const h2Frame = (type: number, flags: number, stream: number, body: Bytes = ""): Buffer =>
  join(bigEndian(body.length, 3), Buffer.of(type, flags), bigEndian(stream, 4), body);

const grpcHeaders = (method: string): Record<string, string> => ({
  ":method": "POST",
  ":scheme": "https",
  ":authority": HOST,
  ":path": `/etcdserverpb.${method}`,
  "content-type": "application/grpc",
});

/** Encodes the headers of a call as literals of HPACK. */
export const h2Headers = (method: string, others: Record<string, string> = {}): Buffer =>
  join(
    ...Object.entries({ ...grpcHeaders(method), ...others }).map(([name, value]) =>
      join(Buffer.of(0, name.length), name, Buffer.of(value.length), value),
    ),
  );

export interface Grpc {
  open(method: string): ClientHttp2Stream;
  call(method: string, ...fields: readonly Bytes[]): Promise<Buffer>;
}

const secureContext = createSecureContext();

/** Opens connections to one replica. With a user, each method also signs in. */
export class Dialer {
  readonly #ports: Ports;
  readonly #localAddress: string;
  readonly #sessions = new Map<keyof Ports, ConnectionOptions>();
  readonly #sockets = new Set<Socket>();

  constructor(ports: Ports, localAddress: string = HOST) {
    this.#ports = ports;
    this.#localAddress = localAddress;
  }

  /** Makes thousands of handshakes cheap: later connections resume a session of TLS 1.2. */
  async resumeSessions(): Promise<void> {
    const options = { secureContext: createSecureContext({ maxVersion: "TLSv1.2" }) };
    for (const port of ["redis", "http", "etcd"] as const)
      this.#sessions.set(port, { ...options, session: (await this.tls(port, options)).getSession() });
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  tcp(port: keyof Ports): Promise<Socket> {
    return this.#opened(connect(this.#address(port)), "connect");
  }

  tls(port: keyof Ports, options: ConnectionOptions = {}): Promise<TLSSocket> {
    const usual = { ...this.#address(port), secureContext, rejectUnauthorized: false };
    return this.#opened(connectTls({ ...usual, ...this.#sessions.get(port), ...options }), "secureConnect");
  }

  /** Returns both layers of a TLS connection. The TCP socket stays open after an error of TLS, and after the server's end. */
  async layers(port: keyof Ports): Promise<{ readonly secure: TLSSocket; readonly tcp: Socket }> {
    const tcp = await this.#opened(connect({ ...this.#address(port), allowHalfOpen: true }), "connect");
    const socket = new Duplex({ read: ignore, write: (bytes, _, done) => tcp.write(bytes, () => done()) });
    tcp.on("data", (bytes) => socket.push(bytes)).on("close", () => socket.destroy());
    return { secure: await this.tls(port, { socket }), tcp };
  }

  async resp(user?: string): Promise<Socket> {
    const socket = await this.tls("redis");
    if (user !== undefined) await ask(socket, "AUTH", user, PASSWORD);
    return socket;
  }

  async ws(user?: string, path = "/v1/ws", ...headers: readonly string[]): Promise<Socket> {
    const socket = await this.tls("http");
    const key = `Sec-WebSocket-Key: ${"A".repeat(22)}==`;
    socket.write(
      head(
        `GET ${path}`,
        user,
        "Upgrade: websocket",
        "Connection: Upgrade",
        "Sec-WebSocket-Version: 13",
        key,
        ...headers,
      ),
    );
    const response = await next(socket);
    if (!response.startsWith("HTTP/1.1 101")) throw new Error(response);
    return socket;
  }

  /** Returns a socket on which both sides have exchanged the settings of HTTP/2. */
  async h2(): Promise<Socket> {
    const socket = await this.tls("etcd", { ALPNProtocols: ["h2"] });
    socket.write(join("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", h2Frame(4, 0, 0)));
    await next(socket);
    socket.write(h2Frame(4, 1, 0));
    return socket;
  }

  async grpc(user: string): Promise<Grpc> {
    const socket = await this.tls("etcd", { ALPNProtocols: ["h2"] });
    const options = { createConnection: () => socket, maxSessionMemory: 1024 };
    const session = connectHttp2(`https://${HOST}`, options).on("error", ignore);
    let token = "";
    const open: Grpc["open"] = (method) => session.request({ ...grpcHeaders(method), token }).on("error", ignore);
    const call: Grpc["call"] = async (method, ...fields) => {
      const stream = open(method).end(grpcMessage(...fields));
      const chunks: Buffer[] = [];
      const status: Record<string, string> = {};
      for (const event of ["response", "trailers"]) stream.on(event, (headers) => Object.assign(status, headers));
      stream.on("data", (chunk: Buffer) => chunks.push(chunk));
      await once(stream, "close");
      if (status["grpc-status"] !== "0") throw new Error(status["grpc-message"] ?? "the stream has closed");
      return join(...chunks).subarray(5);
    };
    const reply = await call("Auth/Authenticate", user, PASSWORD);
    // The token follows the header. Each of the two fields has a tag and a length of one byte.
    token = String(reply.subarray(reply[1]! + 4));
    return { call, open };
  }

  #address(port: keyof Ports) {
    return { host: HOST, port: this.#ports[port], localAddress: this.#localAddress };
  }

  async #opened<Opened extends Socket>(socket: Opened, event: string): Promise<Opened> {
    this.#sockets.add(socket.once("close", () => this.#sockets.delete(socket)));
    await next(socket.on("error", ignore).setNoDelay(), event);
    return socket;
  }
}

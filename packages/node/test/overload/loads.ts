// Bounded loads on one replica, named PROTOCOL/CLIENT/BEHAVIOUR. A stranger has no credentials. An accident is a user without bad
// intent. All users of the loads sign in as `web`.
import type { Duplex } from "node:stream";
import {
  ask,
  command,
  type Dialer,
  grpcMessage,
  h2Frame,
  h2Headers,
  head,
  ignore,
  join,
  KIB,
  MIB,
  next,
  post,
  protobuf,
  repeat,
  send,
  times,
  wsFrame,
  wsJson,
} from "./wire.ts";

export interface Load {
  /** Opens the connections, and returns the function that sends the load. */
  open(dial: Dialer): Promise<() => Promise<void>>;
  /** The CPU time of the replica after which the test ends the load. Default: 3. */
  readonly cpuSeconds?: number;
  /** Whether the replica must serve the whole load without an error. */
  readonly mustFinish?: boolean;
  /** Whether each connection makes a full TLS handshake, instead of resuming a session. */
  readonly hasFullHandshakes?: boolean;
}

/** Opens `count` connections, `width` at a time. The load is that all of them `act` at once. */
function crowd<Client>(
  count: number,
  connect: (dial: Dialer) => Promise<Client>,
  act: (client: Client, at: number) => unknown = ignore,
  width = 100,
): Load {
  return {
    async open(dial) {
      const clients: Client[] = [];
      let left = count;
      const openSome = async (): Promise<void> => {
        while (left-- > 0) await connect(dial).then((client) => clients.push(client), ignore);
      };
      await Promise.all(times(width, openSome));
      if (clients.length === 0) throw new Error("the load has no connection");
      return async () => {
        const results = await Promise.allSettled(clients.map(async (client, at) => await act(client, at)));
        const served = results.filter(({ status }) => status === "fulfilled").length;
        if (served < count) throw new Error(`only ${served} of ${count} clients were served`);
      };
    },
  };
}

const reading = (bytes: string | Buffer, count?: number) => (stream: Duplex) => send(stream.resume(), bytes, count);
const notReading = (bytes: string | Buffer, count?: number) => (stream: Duplex) => send(stream.pause(), bytes, count);

const respUser = (dial: Dialer) => dial.resp("web");
const respStranger = (dial: Dialer) => dial.resp();
const http = (dial: Dialer) => dial.tls("http");
const wsUser = (dial: Dialer) => dial.ws("web");
const wsStranger = (dial: Dialer) => dial.ws();
const grpcUser = (dial: Dialer) => dial.grpc("web");
const grpcStranger = (dial: Dialer) => dial.h2();

const FRAGMENTS = join(wsFrame(1, " "), repeat(wsFrame(0, " "), 16_000));
const RANGE = h2Headers("KV/Range");

export const LOADS: Readonly<Record<string, () => Load>> = {
  "resp/user/control": () => ({ ...crowd(10, respUser, (socket) => ask(socket, "GET", "small")), mustFinish: true }),
  "resp/accident/idle": () => crowd(9950, respUser),
  "resp/accident/reconnects": () => ({
    ...crowd(1500, respUser, (socket) => ask(socket, "GET", "small"), 1500),
    mustFinish: true,
    hasFullHandshakes: true,
  }),
  "resp/accident/slow-subscribers": () => ({
    async open(dial) {
      for (const subscriber of await Promise.all(times(100, () => respUser(dial)))) {
        await ask(subscriber, "SUBSCRIBE", "news");
        subscriber.pause();
      }
      const publisher = await respUser(dial);
      return async () => {
        for (let at = 0; at < 400; at++) await ask(publisher, "PUBLISH", "news", "x".repeat(100 * KIB));
      };
    },
  }),
  "resp/accident/write-then-read": () => ({
    ...crowd(1, respUser, async (socket) => {
      await send(socket.pause(), repeat(command("ECHO", "x".repeat(KIB)), 100), 500);
      let missing = 50_000 * (KIB + "$1024\r\n\r\n".length);
      for await (const { length } of socket) if ((missing -= length) === 0) return;
      throw new Error("replies are missing");
    }),
    mustFinish: true,
  }),
  "resp/stranger/pipelines": () => crowd(200, respStranger, reading(repeat("GET a\r\n", 9000), 8)),
  "resp/stranger/unfinished": () =>
    crowd(1000, respStranger, reading(command(...Array(10).fill("x".repeat(16_000))).slice(0, -9))),
  "resp/stranger/sign-ins": () => ({
    ...crowd(200, respStranger, (socket, at) =>
      send(socket.resume(), join(...times(100, (nth) => command("AUTH", `user${at}`, `wrong${nth}`)))),
    ),
    cpuSeconds: 6,
  }),
  "resp/user/unfinished-words": () => ({
    ...crowd(60, respUser, reading(join("*500000\r\n", repeat("$1\r\nx\r\n", 499_000)))),
    cpuSeconds: 25,
  }),
  "resp/user/large-replies": () => crowd(50, respUser, notReading(repeat(command("GET", "large"), 1000))),
  "resp/user/scripts": () =>
    crowd(
      50,
      respUser,
      reading(command("EVAL_RO", "local n = 0 for i = 1, 1e7 do n = n + i % 7 end return n", "0"), 50),
    ),
  "resp/user/subscriptions": () =>
    crowd(20, respUser, async (socket, at) => {
      for (let part = 0; part < 100; part++)
        await send(socket.resume(), command("SUBSCRIBE", ...times(1000, (nth) => `${at}:${part}:${nth}`)));
    }),
  "http/stranger/unfinished": () =>
    crowd(1500, async (dial) => await send(await http(dial), `GET / HTTP/1.1\r\n${"a: b\r\n".repeat(1900)}`)),
  "http/stranger/pipelines": () => crowd(400, http, notReading(repeat(head("GET /livez"), 1600))),
  "http/stranger/tiny-chunks": () =>
    crowd(100, http, (socket, at) => {
      const body = `${"1\r\nx\r\n".repeat(16_000)}0\r\n\r\n`;
      const heads = times(8, (nth) => head("POST /v1/commands", `user${at}.${nth}`, "Transfer-Encoding: chunked"));
      return send(socket.pause(), heads.join(body) + body);
    }),
  "http/user/large-replies": () =>
    crowd(
      50,
      http,
      notReading(post("/v1/commands", "web", { commands: Array(100).fill({ words: ["GET", "large"] }) })),
    ),
  "ws/user/pings": () =>
    crowd(1, wsUser, async (socket) => {
      await send(socket.pause(), repeat(wsFrame(0x89, "x".repeat(125)), 500), 100);
      await send(socket, repeat(wsFrame(0x89, ""), 10_000), 1000);
    }),
  "ws/stranger/unfinished": () => crowd(520, wsStranger, reading(wsFrame(0x81, Buffer.alloc(MIB - 1), MIB))),
  "ws/stranger/fragments": () => crowd(500, wsStranger, reading(FRAGMENTS)),
  "ws/user/fragments": () => crowd(500, wsUser, reading(FRAGMENTS)),
  "grpc/stranger/streams": () =>
    crowd(20, grpcStranger, reading(join(...times(20_000, (at) => h2Frame(1, 4, 2 * at + 1, RANGE))))),
  "grpc/stranger/tiny-frames": () => {
    const start = join(h2Frame(1, 4, 1, RANGE), h2Frame(0, 0, 1, Buffer.of(0, 0, 16, 0, 0)));
    return crowd(100, grpcStranger, reading(join(start, repeat(h2Frame(0, 0, 1, "x"), 60_000))));
  },
  "grpc/user/large-replies": () =>
    crowd(10, grpcUser, ({ open }) => times(300, () => open("KV/Range").end(grpcMessage("large")))),
  "grpc/user/watches": () =>
    crowd(20, grpcUser, ({ open }) =>
      send(open("Watch/Watch").resume(), repeat(grpcMessage(protobuf("watched")), 1000), 50),
    ),
  "grpc/accident/reconnects": () => ({ ...crowd(300, grpcUser, ignore, 300), hasFullHandshakes: true }),
  "rpc/user/subscriptions": () => {
    const request = wsJson({ id: 1, method: "eth_subscribe", params: ["logs", { fromBlock: Array(5000).fill({}) }] });
    const connect = (dial: Dialer) => dial.ws("web", "/eth");
    return crowd(60, connect, async (socket) => {
      for (let at = 0; at < 64; at++) await Promise.all([next(socket), send(socket, request)]);
    });
  },
  "rpc/user/json": () => crowd(30, http, reading(post("/eth", "web", Array(600_000).fill({})), 3)),
  "peer/stranger/connections": () => crowd(3000, (dial) => dial.tcp("peers")),
};

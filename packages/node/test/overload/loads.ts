// Bounded loads on one replica, named PROTOCOL/CLIENT/BEHAVIOUR. A stranger has no credentials. An accident is a user without bad
// intent. All users of the loads sign in as `web`.
import type { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import { clientHello, EMPTY_WORK, takeOverTls } from "@quorate/test-kit/tls-records";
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
  PASSWORD,
  type Ports,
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
  /** The memory in which the replica keeps the load's commands as recent blocks and changes. Default: 0. */
  readonly storedBytes?: number;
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
const staleUser = async (dial: Dialer) => {
  const socket = await respUser(dial);
  await ask(socket, "READ.MODE", "STALE");
  return socket;
};
const http = (dial: Dialer) => dial.tls("http");
const wsUser = (dial: Dialer) => dial.ws("web");
const wsStranger = (dial: Dialer) => dial.ws();
const grpcUser = (dial: Dialer) => dial.grpc("web");
const grpcStranger = (dial: Dialer) => dial.h2();

const SLOW_READ = command("EVAL_RO", "local n = 0 for i = 1, 1e7 do n = n + i % 7 end return n", "0");
const FRAGMENTS = join(wsFrame(1, " "), repeat(wsFrame(0, " "), 16_000));
const RANGE = h2Headers("KV/Range");
const HEADERS = times(1000, (at) => `H${at}: ${at}`);
/** The start of a TLS handshake that announces a first message of 128 KiB. */
const LONG_HELLO = Buffer.from("1603010006010200000303", "hex");
/** The settings of HTTP/2 with which the server can finish no response. */
const NO_WINDOW = h2Frame(4, 0, 0, Buffer.of(0, 4, 0, 0, 0, 0));
const CLIENT_PORTS = ["redis", "http", "etcd"] as const;

/** Runs `visit` `count` times, `width` at a time. The load ends after its last byte, however long that takes. */
function visits(count: number, visit: (dial: Dialer, at: number) => Promise<unknown>, width = 50): Load {
  let at = 0;
  return crowd(count, (dial) => visit(dial, at++), ignore, width);
}

/** Sends bytes, and waits for the start of an answer. */
const exchange = (socket: Duplex, bytes: string | Buffer) => Promise.all([next(socket), send(socket, bytes)]);

const HEALTH = h2Headers("", { ":path": "/grpc.health.v1.Health/Watch" });
const GATEWAY = h2Headers("", { ":path": "/v3/auth/authenticate", "content-type": "application/json" });
const H2_PING = h2Frame(6, 0, 0, "12345678");

/** Each of `count` connections leaves a few bytes in the server, and another connection then uses up their slab. */
function remains(count: number, leave: (dial: Dialer) => Promise<unknown>): Load {
  return {
    mustFinish: true,
    async open(dial) {
      const waster = await h2Waster(dial);
      return async () => {
        for (let at = 0; at < count; at++) await leave(dial).then(() => waster.send());
      };
    },
  };
}

/** Returns a connection of HTTP/2 that follows each of its frames with calls that use up a slab of 64 KiB, and are cancelled. */
async function h2Waster(dial: Dialer) {
  const socket = await dial.h2();
  const start = grpcMessage(Buffer.alloc(16_000)).subarray(0, 12_000);
  let id = -1;
  const cancelled = (stream: number): Buffer =>
    join(
      ...[h2Frame(1, 4, stream, HEALTH), h2Frame(0, 0, stream, start), h2Frame(0, 0, stream, "x")],
      h2Frame(3, 0, stream, Buffer.of(0, 0, 0, 8)),
    );
  const nextId = (): number => (id += 2);
  const waste = (): Buffer => join(cancelled(nextId()), cancelled(nextId()));
  return { nextId, send: (...frames: readonly Buffer[]) => exchange(socket, join(...frames, waste(), H2_PING)) };
}

/** Each of `count` calls leaves the `parts` of its body in the server, each in a slab of its own. */
const h2Remains = (count: number, headers: Buffer, parts: readonly Buffer[]): Load => ({
  ...crowd(1, h2Waster, async ({ nextId, send }) => {
    for (let at = 0; at < count; at++) {
      const id = nextId();
      await send(h2Frame(1, 4, id, headers));
      for (const part of parts) await send(h2Frame(0, 0, id, part));
    }
  }),
  mustFinish: true,
});

/** `count` connections each send 5,000 records at once. */
function emptyWork(count: number, kind: string): Load {
  const prepare = async (dial: Dialer) => {
    const client = await takeOverTls(await dial.tcp("redis"));
    return { tcp: client.tcp, bytes: EMPTY_WORK[kind]!(client, 5000) };
  };
  return crowd(count, prepare, ({ bytes, tcp }) => send(tcp, bytes), 1);
}

/** `count` connections send the same first message of TLS at once. */
function hellos(count: number, ports: readonly (keyof Ports)[], ecdhCurve: string): Load {
  const hello = clientHello({ ecdhCurve, minVersion: "TLSv1.3" });
  let at = 0;
  const connect = (dial: Dialer) => dial.tcp(ports[at++ % ports.length]!);
  return crowd(count, connect, async (socket) => send(socket.resume(), await hello));
}

export const LOADS: Readonly<Record<string, () => Load>> = {
  "resp/user/control": () => ({ ...crowd(10, respUser, (socket) => ask(socket, "GET", "small")), mustFinish: true }),
  "resp/accident/idle": () => crowd(9950, respUser),
  "resp/accident/reconnects": () => ({
    ...crowd(1500, respUser, (socket) => ask(socket, "GET", "small"), 1500),
    mustFinish: true,
    hasFullHandshakes: true,
  }),
  "resp/accident/slow-subscribers": () => ({
    storedBytes: 64 * MIB,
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
  // Reads behind a write go through the log, so one commit answers them together.
  "resp/user/logged-replies": () =>
    crowd(100, respUser, notReading(join(command("SET", "a", "1"), repeat(command("GET", "large"), 1000)))),
  // So do reads that start while a woken pop of any client is in the log. Here, slow reads of their connections still wait.
  "resp/user/mixed-replies": () => ({
    async open(dial) {
      const [readers, ring] = await Promise.all([
        Promise.all(times(20, () => respUser(dial))),
        Promise.all(times(3, () => respUser(dial))),
      ]);
      const pusher = await respUser(dial);
      // The ring passes one element around, so that one of its pops is nearly always woken.
      for (const [at, socket] of ring.entries())
        await send(socket, repeat(command("BLMOVE", `ring${at}`, `ring${(at + 1) % 3}`, "LEFT", "LEFT", "0"), 500));
      return async () => {
        const slowReads = join(command("GET", "small"), repeat(SLOW_READ, 100));
        await Promise.all(readers.map((socket) => exchange(socket, slowReads)));
        await ask(pusher, "LPUSH", "ring0", "x");
        for (let left = 5; left > 0; left--) {
          for (const socket of readers) await send(socket.pause(), repeat(command("GET", "large"), 100));
          await next(ring[0]!);
        }
      };
    },
  }),
  // A transaction with a command of the server waits behind the user's stale reads, although it has its reply.
  "resp/user/transaction-replies": () => ({
    cpuSeconds: 8,
    ...crowd(300, staleUser, async (socket, at) => {
      if (at < 200) return await send(socket.resume(), repeat(SLOW_READ, 20));
      await pause(200);
      const reads = repeat(command("GET", "large"), 16);
      await send(socket.pause(), join(command("MULTI"), reads, command("PING"), command("EXEC")));
    }),
  }),
  // Long transactions wait behind slow reads.
  "resp/user/waiting-transactions": () => ({
    cpuSeconds: 40,
    async open(dial) {
      const slow = await Promise.all(times(100, () => respUser(dial)));
      for (let at = 0; at < 5; at++) slow.push(...(await Promise.all(times(100, () => respUser(dial)))));
      const all = await Promise.all(times(40, () => respUser(dial)));
      const body = join(command("MULTI"), repeat(command("EXISTS", ...Array(1000).fill("x")), 250));
      return async () => {
        for (const socket of slow) await send(socket.resume(), repeat(SLOW_READ, 16));
        for (const socket of all) {
          await send(socket, body);
          let missing = 5 + 250 * 9;
          for await (const { length } of socket.iterator({ destroyOnReturn: false }))
            if ((missing -= length) <= 0) break;
          await send(socket.resume(), command("EXEC"));
        }
      };
    },
  }),
  // Each listing that waits behind slow reads must remember the keys that are created meanwhile.
  "resp/user/waiting-keys": () => ({
    cpuSeconds: 20,
    storedBytes: 64 * MIB,
    async open(dial) {
      const listers: Duplex[] = [];
      while (listers.length < 2300) listers.push(...(await Promise.all(times(100, () => respUser(dial)))));
      const slow = listers.splice(0, 300);
      const writer = await respUser(dial);
      return async () => {
        for (const socket of slow) await send(socket.resume(), repeat(SLOW_READ, 16));
        for (const socket of listers) await send(socket.resume(), command("KEYS", "k*"));
        await pause(1500);
        for (const part of [0, 1])
          await send(writer.resume(), command("MSET", ...times(50_000, (at) => [`k${part}.${at}`, ""]).flat()));
      };
    },
  }),
  // Together, these pipelines would exceed the memory for clients. In half of them, the later reads wait behind a write.
  "resp/accident/pipelines": () => ({
    ...crowd(600, respUser, async (socket, at) => {
      const read = command("GET", "none");
      const second = at % 2 === 0 ? read : command("SET", "none", "1", "XX");
      await send(socket, join(read, second, repeat(read, 998)));
      let missing = 1000 * "$-1\r\n".length;
      for await (const { length } of socket.iterator({ destroyOnReturn: false })) if ((missing -= length) === 0) return;
      throw new Error("replies are missing");
    }),
    mustFinish: true,
    storedBytes: 32 * MIB,
  }),
  "resp/user/scripts": () => crowd(50, respUser, reading(SLOW_READ, 50)),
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
  "http/user/logged-replies": () => {
    const commands = [{ words: ["SET", "a", "1"] }, ...Array(100).fill({ words: ["GET", "large"] })];
    return crowd(50, http, notReading(post("/v1/commands", "web", { commands })));
  },
  "ws/user/logged-replies": () => {
    const [write, read] = [
      ["SET", "a", "1"],
      ["GET", "large"],
    ].map((words) => (id: number) => wsJson({ id, kind: "command", words }));
    return crowd(100, wsUser, notReading(join(write!(0), ...times(200, (at) => read!(at + 1)))));
  },
  // The commands behind a first sign-in would exceed the memory for strangers.
  "ws/accident/sign-in-then-read": () => ({
    ...crowd(1200, wsStranger, async (socket) => {
      const reads = times(100, (at) => wsJson({ id: at + 1, kind: "command", words: ["GET", "none"] }));
      await send(socket, join(wsJson({ id: 0, kind: "auth", user: "web", secret: PASSWORD }), ...reads));
      let text = "";
      for await (const chunk of socket.iterator({ destroyOnReturn: false }))
        if ((text += chunk).includes('"id":100,')) return;
      throw new Error("replies are missing");
    }),
    mustFinish: true,
  }),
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
  "tls/stranger/long-hellos": () => visits(8000, async (dial) => send(await dial.tcp("etcd"), LONG_HELLO)),
  "tls/stranger/broken-records": () =>
    visits(4, async (dial, at) => {
      const { secure, tcp } = await dial.layers(CLIENT_PORTS[at] ?? "peers");
      await exchange(secure, at === 0 ? command("PING") : head("GET /livez"));
      await send(tcp.removeAllListeners("data"), Buffer.alloc(MIB, 23), 2400);
    }),
  "tls/stranger/renegotiations": () =>
    crowd(
      300,
      (dial) => dial.tls("redis"),
      async (socket) => {
        for (let at = 0; at < 100 && socket.resume().renegotiate({}, ignore); at++) await next(socket, "secure");
      },
    ),
  "tls/stranger/resets": () =>
    visits(600, async (dial, at) => {
      const port = CLIENT_PORTS[at % 3]!;
      if (at % 4 === 0) return (await dial.tcp(port)).resetAndDestroy();
      const { secure, tcp } = await dial.layers(port);
      if (at % 4 > 1) await send(secure, post("/v1/commands", "web", { words: ["GET", "large"] }));
      return at % 4 === 3 ? tcp.end() : tcp.resetAndDestroy();
    }),
  "tls/stranger/key-updates": () => ({ ...emptyWork(100, "key updates"), cpuSeconds: 6 }),
  "tls/stranger/short-records": () => emptyWork(100, "records of one byte"),
  "tls/stranger/hellos": () => hellos(2000, CLIENT_PORTS, "X25519"),
  "tls/stranger/slow-groups": () => hellos(200, [...CLIENT_PORTS, "peers"], "ffdhe8192"),
  "grpc/stranger/remains-of-messages": () => h2Remains(30, HEALTH, Array(16).fill(grpcMessage())),
  "grpc/stranger/remains-of-bodies": () => h2Remains(400, GATEWAY, [Buffer.from("{")]),
  "resp/stranger/remains-of-idle": () =>
    remains(400, async (dial) => exchange(await respStranger(dial), command("PING", "x".repeat(16_000)))),
  "resp/stranger/remains-of-unfinished": () =>
    remains(400, async (dial) =>
      exchange(await respStranger(dial), `${command("PING", "x".repeat(16_000))}*2\r\n$1\r\na\r\n$`),
    ),
  "resp/user/remains-of-blocked": () =>
    remains(400, async (dial) =>
      exchange(await respUser(dial), command("PING", "x".repeat(16_000)) + command("BLPOP", "none", "0")),
    ),
  "ws/user/remains-of-fragments": () =>
    remains(400, async (dial) => {
      const answered = wsJson({ id: 1, kind: "command", words: ["EXISTS", "x".repeat(16_000)] });
      await exchange(await wsUser(dial), join(answered, wsFrame(1, " ")));
    }),
  "resp/stranger/waiting-input": () => ({
    ...crowd(6000, respStranger, notReading(repeat("GET a\r\n", 20_000))),
    cpuSeconds: 6,
  }),
  "resp/user/pinned-buffers": () =>
    visits(50, async (dial) => {
      // Short reads of all connections share the slabs of a pool, and each unfinished word can keep one of them.
      const slow = await respUser(dial);
      const busy = await respUser(dial);
      await send(slow, "*500000\r\n");
      for (let at = 0; at < 2000; at++) {
        await send(slow, "$1\r\nx\r\n");
        await ask(busy, "ECHO", "x".repeat(4000));
      }
    }),
  "resp/user/long-names": () =>
    visits(1200, async (dial) => {
      const socket = await respUser(dial);
      const name = "x".repeat(MIB - KIB);
      await exchange(socket, command("CLIENT", "SETNAME", name));
      await exchange(socket, command("WATCH", name));
    }),
  "resp/accident/idle-after-large-replies": () =>
    visits(2500, async (dial) => ask(await respUser(dial), "GET", "large"), 10),
  "resp/accident/half-closed": () => ({
    ...crowd(12, respUser, async (socket, at) => {
      const text = "x".repeat(KIB << (at % 6));
      const count = (12 * MIB) / text.length;
      await send(socket.pause(), repeat(command("ECHO", text), count));
      let missing = count * `$${text.length}\r\n${text}\r\n`.length;
      for await (const { length } of socket.end()) missing -= length;
      if (missing !== 0) throw new Error("replies are missing");
    }),
    mustFinish: true,
  }),
  "http/user/hidden-heads": () => {
    const bytes = head("GET /v1/kv/small", "web") + head("GET /", undefined, ...HEADERS).slice(0, -2);
    return visits(9000, async (dial) => exchange(await http(dial), bytes));
  },
  "ws/user/kept-headers": () => {
    // If the server refuses many short headers, the load continues with fewer, long ones.
    const long = HEADERS.slice(0, 120).map((header) => header.padEnd(130, "x"));
    let headers = HEADERS;
    return visits(9500, (dial) => dial.ws("web", "/v1/ws", ...headers).catch(() => (headers = long)));
  },
  "ws/user/hidden-fragments": () => {
    const answered = wsJson({ id: 1, kind: "command", words: ["PING"] });
    const bytes = join(answered, wsFrame(1, " "), repeat(wsFrame(0, " "), 1000));
    return visits(9500, async (dial) => exchange(await wsUser(dial), bytes));
  },
  "ws/stranger/tunnels": () =>
    crowd(
      200,
      (dial) => dial.ws(undefined, "/v1/tunnels/redis"),
      notReading(repeat(wsFrame(0x82, "a\r\n"), 10_000), 10),
    ),
  "grpc/stranger/unread-bodies": () =>
    visits(20, async (dial) => {
      const socket = (await dial.h2()).resume();
      const headers = h2Headers("", { ":method": "GET", ":path": "/version", "content-type": "text/plain" });
      await send(socket, NO_WINDOW);
      for (let id = 1; id < 700; id += 2) {
        // The answers to the pings make the input look answered.
        const part = join(h2Frame(0, 0, id, Buffer.alloc(4000)), h2Frame(6, 0, 0, "12345678"));
        await exchange(socket, join(h2Frame(1, 4, id, headers), repeat(part, 16)));
      }
    }),
  "grpc/stranger/broken-sessions": () => {
    const calls = join(...times(50, (at) => h2Frame(1, 4 + (at % 2), 2 * at + 1, RANGE)));
    const resets = join(...times(50, (at) => h2Frame(3, 0, 2 * at + 1, Buffer.of(0, 0, 0, 8))));
    const pings = repeat(h2Frame(6, 0, 0, "12345678"), 2000);
    const endings = [resets, pings, h2Frame(7, 0, 0, Buffer.alloc(8)), h2Frame(0, 0, 0, "x"), NO_WINDOW];
    return visits(300, async (dial, at) => {
      const socket = await dial.h2();
      await send(socket, join(calls, endings[at % 5]!, calls));
      if (at % 3 === 0) socket.destroy();
      else if (at % 3 === 1) socket.end();
    });
  },
  "rpc/user/abandoned-batches": () => {
    const call = { id: 1, method: "eth_call", params: [{ data: "0x5b600056", more: Array(200).fill({}) }] };
    const bytes = post("/eth", "web", Array(500).fill(call));
    return visits(300, async (dial) => next((await http(dial)).resume().end(bytes), "end").catch(ignore));
  },
};

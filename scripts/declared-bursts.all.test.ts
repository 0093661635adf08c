// Sends a burst of each declared route, etcd method, server command, WebSocket request and method of JSON-RPC, and of commands to the
// proxy. The real handlers run, and the clock jumps whenever one of them starts, as if it worked on a large state. No turn of the
// event loop may start much more of a burst than its time limits allow.
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import type { Socket } from "node:net";
import { atEnd, RespClient, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { HOST, ignore, join, times, wsFrame, wsJson } from "../packages/node/test/overload/wire.ts";
import { Call } from "../services/etcd/src/server/call.ts";
import { EtcdMetrics } from "../services/etcd/src/server/etcd-metrics.ts";
import { EtcdClient } from "../services/etcd/src/wire/client.ts";
import { HEALTH_METHODS, METHODS } from "../services/etcd/src/wire/schema.ts";
import type { Exchange } from "../services/http/src/exchange.ts";
import { ROUTES } from "../services/http/src/routes.ts";
import { socketRequest } from "../services/http/src/schemas.ts";
import { Caller } from "../services/ledger/src/rpc/caller.ts";
import { OTHERS, SENDS } from "../services/ledger/src/rpc/methods.ts";
import { Requests } from "../services/redis/src/proxy/requests.ts";
import { SERVER_COMMANDS } from "../services/redis/src/server/router.ts";
import {
  open,
  openAllServers,
  openWebSocket,
  request,
  STEP_MS,
  STEPS_MAX,
  slowDown,
  TOKEN,
} from "./testing/all-servers.ts";

const BURST = 96;

interface Closable {
  readonly destroyed: boolean;
  destroy(): unknown;
}

async function openReplica() {
  const { portOf } = await openAllServers();
  const steps = useSlowSteps(STEP_MS);
  /** `send` returns its connections. The server can close them early. */
  async function expectTurns(name: string, send: () => Promise<readonly Closable[]>): Promise<void> {
    Object.assign(steps, { count: 0, mostInTurn: 0 });
    const connections = await send();
    await waitUntil(() => steps.count >= BURST || connections.every(({ destroyed }) => destroyed), name);
    for (const connection of connections) connection.destroy();
    expect(steps.count, name).toBeGreaterThan(0);
    expect(steps.mostInTurn, name).toBeLessThanOrEqual(STEPS_MAX);
  }
  return { expectTurns, portOf, steps };
}

function send(socket: Socket, bytes: string | Buffer): readonly Socket[] {
  socket.write(bytes);
  return [socket];
}

it("pipelined requests for each HTTP route take turns", async () => {
  const { expectTurns, portOf, steps } = await openReplica();
  for (const route of ROUTES as readonly { method: string; path: string; handle(exchange: Exchange): unknown }[]) {
    slowDown(steps, route, "handle");
    // A valid watch would never end, and so would hold back the next request.
    const query = route.path.endsWith("watch") ? "?from=never" : "";
    const line = `${route.method} ${route.path.replaceAll(/\{\w+\}/g, "999999")}${query}`;
    await expectTurns(line, async () => {
      const sockets = await Promise.all(times(3, () => open(portOf("http"))));
      return sockets.flatMap((socket) =>
        send(socket, request(line, route.method === "POST" ? "{}" : "").repeat(BURST / 3)),
      );
    });
  }
});

it("calls of each etcd method take turns, over gRPC and over the gateway", async () => {
  const { expectTurns, portOf, steps } = await openReplica();
  const url = `http://${HOST}:${portOf("etcd")}`;
  const user = await EtcdClient.connect({ url, user: { name: "root", password: TOKEN } });
  user.close();
  slowDown(steps, Call.prototype, "take");
  slowDown(steps, EtcdMetrics.prototype, "print");
  const burst = (path: string, type: string, body?: Buffer): Promise<void> =>
    expectTurns(path, async () => {
      const session = connectHttp2(url).on("error", ignore);
      atEnd(() => session.destroy());
      const headers = { ":method": body ? "POST" : "GET", ":path": path, "content-type": type, ...user.headers };
      // This admits the connection, whose slices then hold the whole burst.
      await once(session.request({ ...headers, ":method": "POST", ":path": "/v3/kv/range" }).end("{}"), "response");
      Object.assign(steps, { count: 0 });
      for (let at = 0; at < BURST; at++) session.request(headers).on("error", ignore).resume().end(body);
      return [session];
    });
  await burst("/metrics", "text/plain");
  for (const { gatewayPaths, path } of [...METHODS.values(), ...HEALTH_METHODS]) {
    await burst(path, "application/grpc", Buffer.alloc(5));
    for (const each of gatewayPaths) await burst(each, "application/json", Buffer.from("{}"));
  }
});

it("each server command takes turns, alone and in a transaction", async () => {
  const { expectTurns, portOf, steps } = await openReplica();
  for (const command of SERVER_COMMANDS.values()) slowDown(steps, command, "run");
  for (const { arity, name, subcommands = [] } of SERVER_COMMANDS.values()) {
    for (const start of subcommands.length === 0 ? [[]] : subcommands.map((each) => [each])) {
      const words = [name, ...start, ...times(Math.abs(arity) - 1 - start.length, () => "0")];
      for (const [before, after] of [
        [[], []],
        [[["MULTI"]], [["EXEC"]]],
      ] as const) {
        const client = await RespClient.connect(portOf("redis"));
        steps.mostInTurn = 0;
        // Some commands end the connection, or do not reach their handler.
        client.send(["AUTH", TOKEN], ...before, ...times(BURST, () => words), ...after, ["QUIT"]);
        await client.end();
        expect(steps.mostInTurn, words.join(" ")).toBeLessThanOrEqual(STEPS_MAX);
      }
    }
  }
  await expectTurns("INFO", async () =>
    send(await open(portOf("redis")), `AUTH ${TOKEN}\r\n${"INFO\r\n".repeat(BURST)}`),
  );
});

it("a server command does not wait for the bursts of all connections of another user", async () => {
  const { portOf, steps } = await openReplica();
  const signIn = `AUTH ${TOKEN}\r\n`;
  const floods = await Promise.all(times(BURST, () => open(portOf("redis"), signIn)));
  const stranger = await RespClient.connect(portOf("redis"));
  const token = "o".repeat(32);
  floods[0]!.write(`USER.SET other TOKEN ${token} +@all\r\n`);
  await once(floods[0]!, "data");
  slowDown(steps, SERVER_COMMANDS.get("INFO")!, "run");
  for (const socket of floods) socket.write("INFO server\r\n".repeat(10));
  await waitUntil(() => steps.count > 2 * BURST);
  const before = steps.count;
  expect(await stranger.run("AUTH", token)).toBe("OK");
  expect(steps.count - before).toBeLessThan(BURST / 2);
});

it("each kind of request on a WebSocket takes turns, and so do the commands in a tunnel", async () => {
  const { expectTurns, portOf, steps } = await openReplica();
  const fields = { command: { words: ["DBSIZE"] }, watch: {}, unwatch: {}, auth: { secret: TOKEN } };
  const { options } = socketRequest as unknown as { options: { shape: { kind: { value: keyof typeof fields } } }[] };
  slowDown(steps, socketRequest, "safeParse");
  for (const kind of options.map(({ shape }) => shape.kind.value)) {
    const messages = join(...times(BURST, (id) => wsJson({ id, kind, ...fields[kind] })));
    await expectTurns(kind, async () => send(await openWebSocket(portOf("http"), "/v1/ws"), messages));
  }
  slowDown(steps, SERVER_COMMANDS.get("INFO")!, "run");
  const commands = wsFrame(0x82, `AUTH ${TOKEN}\r\n${"INFO\r\n".repeat(BURST)}`);
  await expectTurns("tunnel", async () => send(await openWebSocket(portOf("http"), "/v1/tunnels/redis"), commands));
});

it("each method of JSON-RPC takes turns, in a batch and in messages of its own", async () => {
  const { expectTurns, portOf, steps } = await openReplica();
  for (const table of [OTHERS, SENDS] as unknown as Map<string, () => unknown>[])
    for (const [name, method] of table) {
      const holder = { method };
      slowDown(steps, holder, "method");
      table.set(name, holder.method);
      atEnd(() => table.set(name, method));
    }
  const burst = async (method: string): Promise<void> => {
    const calls = times(BURST, (id) => ({ id, method }));
    const batch = request("POST /eth", JSON.stringify(calls));
    await expectTurns(`a batch of ${method}`, async () => send(await open(portOf("http")), batch));
    await expectTurns(method, async () =>
      send(await openWebSocket(portOf("http"), "/eth"), join(...calls.map(wsJson))),
    );
  };
  for (const method of [...OTHERS.keys(), ...SENDS.keys()]) await burst(method);
  // All other methods are one query of the state machine.
  slowDown(steps, Caller.prototype, "query");
  await burst("eth_blockNumber");
});

it("the clients of the proxy take turns, and get all their replies", async () => {
  const { portOf, steps } = await openReplica();
  const clients = await Promise.all(times(BURST, () => RespClient.connect(portOf("proxy"))));
  for (const client of clients) client.send(["AUTH", TOKEN]);
  for (const client of clients) await client.replies(1);
  slowDown(steps, Requests.prototype, "add");
  // The proxy parses a slice at once. Each request fills one.
  const text = "x".repeat(16 * 1024);
  for (const client of clients) client.send(["ECHO", text], ["ECHO", text]);
  // The end of the input must not overtake the requests that wait for a turn.
  for (const { socket } of clients) socket.end();
  for (const output of await Promise.all(clients.map((client) => client.end())))
    expect(output).toBe(`$${text.length}\r\n${text}\r\n`.repeat(2));
  expect(steps.mostInTurn).toBeLessThanOrEqual(STEPS_MAX);
});

// Lets many connections of each server continue together after each kind of wait. As in `declared-bursts.all.test.ts`, the clock jumps
// with each step, and no turn of the event loop may run many more steps than its time limits allow.
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import type { Socket } from "node:net";
import { Connection, gatedClient, type RunningReplica } from "@quorate/server";
import { atEnd, RespClient, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { Receipts } from "../packages/machine/src/features/receipts/receipts.ts";
import {
  grpcMessage,
  HOST,
  ignore,
  join,
  KIB,
  MIB,
  times,
  wsFrame,
  wsJson,
} from "../packages/node/test/overload/wire.ts";
import { Pipeline } from "../packages/server/src/connection/pipeline.ts";
import { EntryQueue } from "../packages/server/src/connection/queue.ts";
import { GatedClient } from "../packages/server/src/gate/gated-client.ts";
import { Grpc } from "../services/etcd/src/server/grpc.ts";
import { Watches } from "../services/etcd/src/watch/watches.ts";
import { EtcdClient } from "../services/etcd/src/wire/client.ts";
import { Exchange } from "../services/http/src/exchange.ts";
import { txnRequest } from "../services/http/src/schemas.ts";
import { Wallet } from "../services/ledger/test/wallet.ts";
import { Requests } from "../services/redis/src/proxy/requests.ts";
import { ClientPause } from "../services/redis/src/server/client-pause.ts";
import {
  type AllServers,
  open,
  openAllServers,
  openWebSocket,
  request,
  STEP_MS,
  STEPS_MAX,
  slowDown,
  TOKEN,
} from "./testing/all-servers.ts";

const CONNECTIONS = 2 * STEPS_MAX;
/** The number of commands that each connection has behind its wait. */
const BEHIND = 4;
const SIGN_IN = `AUTH ${TOKEN}\r\n`;

/** Makes connections wait, and resolves with the function that ends all waits at once. */
type Wait = () => Promise<() => unknown>;
type Method = readonly [object: object, name: string];

/** Checks that the calls of the methods take turns after the wait. Each connection must cause `stepsEach` of them. */
async function expectTurns(
  methods: readonly Method[],
  stepsEach: number,
  wait: Wait,
  stepsMax = STEPS_MAX,
): Promise<void> {
  const end = await wait();
  const steps = useSlowSteps(STEP_MS);
  for (const [object, name] of methods) slowDown(steps, object as Record<string, () => unknown>, name);
  await end();
  // The steps advance the clock, so only the test has a time limit.
  await waitUntil(() => steps.count >= stepsEach * CONNECTIONS, "the steps of all connections", Infinity);
  expect(steps.mostInTurn).toBeLessThanOrEqual(stepsMax);
}

/** Calls `send`, and holds back the outcomes of one read or write of each connection. */
async function holdOutcomes(replica: RunningReplica, method: "read" | "submit", send: () => void): ReturnType<Wait> {
  const held: (() => void)[] = [];
  const original = replica[method].bind(replica) as (...all: unknown[]) => void;
  const spy = vi
    .spyOn(replica, method)
    .mockImplementation((command: unknown, answer: (outcome: never) => void, ...rest: unknown[]) =>
      original(command, (outcome: never) => held.push(() => answer(outcome)), ...rest),
    );
  atEnd(() => spy.mockRestore());
  send();
  await waitUntil(() => held.length >= CONNECTIONS, "the outcomes of all connections");
  spy.mockRestore();
  return () => {
    for (const answer of held) answer();
  };
}

/** Calls `send`, and holds back the checks of the credentials of all connections. */
async function holdSignIns(send: () => void, count = CONNECTIONS): ReturnType<Wait> {
  const { promise: isOver, resolve: end } = Promise.withResolvers<void>();
  const { signingIn } = GatedClient.prototype;
  const spy = vi.spyOn(GatedClient.prototype, "signingIn").mockImplementation(function (this: GatedClient, check) {
    return signingIn.call(
      this,
      Promise.allSettled([check, isOver]).then(() => check),
    );
  });
  atEnd(() => spy.mockRestore());
  send();
  await waitUntil(() => spy.mock.calls.length >= count, "the sign-ins of all connections");
  spy.mockRestore();
  return end;
}

/** Calls `send`, and holds back the output for the clients until each of them has `bytes` of it. */
async function holdOutput(
  servers: AllServers,
  clients: readonly Socket[],
  bytes: number,
  send: () => void,
): ReturnType<Wait> {
  const ends = clients.map(servers.serverEndOf);
  for (const socket of ends) socket.cork();
  send();
  await waitUntil(() => ends.every(({ writableLength }) => writableLength >= bytes), "the output of all connections");
  return () => {
    for (const socket of ends) socket.uncork();
  };
}

const openMany = (one: () => Promise<Socket>): Promise<Socket[]> => Promise.all(times(CONNECTIONS, one));

const sendToAll = (sockets: readonly Socket[], bytes: string | Buffer) => (): void => {
  for (const socket of sockets) socket.write(bytes);
};

async function openAdmin({ portOf }: AllServers): Promise<RespClient> {
  const admin = await RespClient.connect(portOf("redis"));
  await admin.run("AUTH", TOKEN);
  return admin;
}

/** The steps of a command in a connection: it is queued, it starts, and it is answered. */
const COMMAND_STEPS: readonly Method[] = [
  [Connection.prototype, "run"],
  [Pipeline.prototype, "send"],
  [EntryQueue.prototype, "shift"],
];

describe.each(["socket", "tunnel"])("Redis connections through a %s take turns after", (carrier) => {
  const frame = (text: string): string | Buffer => (carrier === "socket" ? text : wsFrame(0x82, text));
  /** The server parses nothing behind HELLO until it has answered that command. Without it, the commands wait in the connection. */
  const behind = {
    "the parser": `HELLO 2\r\n${"x\r\n".repeat(BEHIND)}`,
    "the connection": "SET b 1\r\n".repeat(BEHIND),
  };

  async function openClients(servers: AllServers, isSignedIn = true): Promise<Socket[]> {
    const { portOf } = servers;
    return await openMany(async () => {
      const socket = await (carrier === "socket"
        ? open(portOf("redis"))
        : openWebSocket(portOf("http"), "/v1/tunnels/redis"));
      if (isSignedIn) await Promise.all([once(socket, "data"), socket.write(frame(SIGN_IN))]);
      return socket;
    });
  }

  it.each([SIGN_IN, "AUTH root wrong\r\n"])("the sign-in %j", async (signIn) => {
    const sockets = await openClients(await openAllServers(), false);
    const send = sendToAll(sockets, frame(signIn + "x\r\n".repeat(BEHIND)));
    await expectTurns(COMMAND_STEPS, 2 * BEHIND, () => holdSignIns(send));
  });

  describe.each(Object.entries(behind))("a wait with commands in %s:", (_, rest) => {
    it.each([
      // Without WAIT, later writes would not wait for the commit.
      ["a commit", "submit", "SET a 1\r\nWAIT 0 0\r\n"],
      ["a read barrier", "read", "GET a\r\n"],
    ] as const)("%s", async (_, method, first) => {
      const servers = await openAllServers();
      const send = sendToAll(await openClients(servers), frame(first + rest));
      await expectTurns(COMMAND_STEPS, 2 * BEHIND, () => holdOutcomes(servers.replica, method, send));
    });

    it("a blocking command", async () => {
      const servers = await openAllServers();
      const admin = await openAdmin(servers);
      const send = sendToAll(await openClients(servers), frame(`XREAD BLOCK 0 STREAMS signal $\r\n${rest}`));
      await expectTurns(COMMAND_STEPS, 2 * BEHIND, async () => {
        send();
        const blocked = `blocked_clients:${CONNECTIONS}`;
        await waitUntil(async () => (await admin.run("INFO", "clients")).includes(blocked), blocked);
        return () => admin.run("XADD", "signal", "*", "a", "1");
      });
    });
  });

  it("CLIENT PAUSE", async () => {
    const servers = await openAllServers();
    const admin = await openAdmin(servers);
    const send = sendToAll(await openClients(servers), frame("SET b 1\r\n".repeat(BEHIND)));
    await expectTurns(COMMAND_STEPS, 3 * BEHIND, async () => {
      await admin.run("CLIENT", "PAUSE", "600000", "WRITE");
      const holds = vi.spyOn(ClientPause.prototype, "holds");
      atEnd(() => holds.mockRestore());
      send();
      await waitUntil(() => holds.mock.calls.length >= CONNECTIONS, "the pause of all connections");
      return () => admin.run("CLIENT", "UNPAUSE");
    });
  });

  it("a drained socket", async () => {
    const servers = await openAllServers();
    await (await openAdmin(servers)).run("SET", "large", "x".repeat(MIB));
    const sockets = await openClients(servers);
    // The clients do not drain at the same moment, so each of them alone has too many steps for a turn.
    const send = sendToAll(sockets, frame(`GET large\r\nHELLO 2\r\n${"x\r\n".repeat(STEPS_MAX)}`));
    await expectTurns(COMMAND_STEPS, 2 * STEPS_MAX, () => holdOutput(servers, sockets, MIB, send));
  });

  it("each commit for which WAIT counts the members", async () => {
    const servers = await openAllServers();
    const admin = await openAdmin(servers);
    const send = sendToAll(await openClients(servers), frame("SET a 1\r\nWAIT 1 0\r\n"));
    await expectTurns([[servers.replica, "witnesses"]], 3, async () => {
      const wait = vi.spyOn(Connection.prototype, "wait");
      atEnd(() => wait.mockRestore());
      send();
      await waitUntil(() => wait.mock.calls.length >= CONNECTIONS, "the waits of all connections");
      return () => admin.run("SET", "b", "1");
    });
  });
});

const WAYS = [
  ["a commit", "submit"],
  ["a read barrier", "read"],
] as const;
/** Servers with promises encode their replies only after all connections have continued. Only the size of a reply can limit that. */
const VALUE = "x".repeat(256 * KIB);

describe.each(WAYS)("after %s,", (_, method) => {
  const words = method === "read" ? ["GET", "large"] : ["GETEX", "large", "PERSIST"];

  async function openWithValue(): Promise<AllServers> {
    const servers = await openAllServers();
    await (await openAdmin(servers)).run("SET", "large", VALUE);
    return servers;
  }

  it("HTTP requests take turns", async () => {
    const { portOf, replica } = await openWithValue();
    const send = sendToAll(
      await openMany(() => open(portOf("http"))),
      request("POST /v1/commands", JSON.stringify({ words })),
    );
    await expectTurns([[Exchange.prototype, "encode"]], 1, () => holdOutcomes(replica, method, send));
  });

  it("the commands of WebSockets take turns", async () => {
    const { portOf, replica } = await openWithValue();
    const sockets = await openMany(() => openWebSocket(portOf("http"), "/v1/ws"));
    const send = sendToAll(sockets, wsJson({ id: 1, kind: "command", words }));
    await expectTurns(COMMAND_STEPS, 1, () => holdOutcomes(replica, method, send));
  });

  it("calls of gRPC take turns", async () => {
    const { portOf, replica } = await openAllServers();
    const url = `http://${HOST}:${portOf("etcd")}`;
    const user = await EtcdClient.connect({ url, user: { name: "root", password: TOKEN } });
    user.close();
    const session = connectHttp2(url).on("error", ignore);
    atEnd(() => session.destroy());
    const call = (name: string, message: Buffer) =>
      session
        .request({
          ":method": "POST",
          ":path": `/etcdserverpb.KV/${name}`,
          "content-type": "application/grpc",
          ...user.headers,
        })
        .on("error", ignore)
        .resume()
        .end(message);
    await once(call("Put", grpcMessage("large", VALUE)), "close");
    // The key is followed by the flags `prev_kv` and `ignore_value`, so that only the reply is large.
    const put = join(grpcMessage("large"), Buffer.of(0x20, 1, 0x28, 1));
    put.writeUInt32BE(put.length - 5, 1);
    const send = () =>
      times(CONNECTIONS, () => (method === "read" ? call("Range", grpcMessage("large")) : call("Put", put)));
    await expectTurns([[Grpc.prototype, "encode"]], 1, () => holdOutcomes(replica, method, send));
  });

  it("the clients of the proxy take turns", async () => {
    const { portOf, replica } = await openAllServers();
    // The first write opens the session.
    const sockets = await openMany(() => open(portOf("proxy"), SIGN_IN));
    await Promise.all(sockets.flatMap((socket) => [once(socket, "data"), socket.write("SET a 1\r\n")]));
    const send = sendToAll(sockets, `${words.join(" ")}\r\n`);
    await expectTurns([[Requests.prototype, "answered"]], 1, () => holdOutcomes(replica, method, send));
  });
});

it.each(["GET large", "GETEX large PERSIST"])(
  "replies to %s that wait for turns do not fill the account",
  async (command) => {
    const servers = await openAllServers();
    const { gate } = servers.replica.connections;
    gate.limitMemory(256 * MIB);
    await (await openAdmin(servers)).run("SET", "large", "x".repeat(MIB / 2));
    const sockets = await Promise.all(Array.from({ length: 100 }, () => open(servers.portOf("redis"), SIGN_IN)));
    const large = new Set<GatedClient>();
    // No large reply gets a turn, as if other users kept the gate busy.
    const { hasTime } = GatedClient.prototype;
    const busy = vi.spyOn(GatedClient.prototype, "hasTime").mockImplementation(function (this: GatedClient, bytes) {
      if ((bytes ?? 0) < MIB / 2) return hasTime.call(this, bytes);
      large.add(this);
      return false;
    });
    const { nextTurn } = GatedClient.prototype;
    const stalled = vi.spyOn(GatedClient.prototype, "nextTurn").mockImplementation(function (this: GatedClient) {
      return large.has(this) ? new Promise(() => {}) : nextTurn.call(this);
    });
    for (const spy of [busy, stalled]) atEnd(() => spy.mockRestore());
    for (const socket of sockets) socket.write(`${command}\r\n`);
    await waitUntil(() => large.size === sockets.length, "all replies", Infinity);
    await waitUntil(() => gate.memory.bytes < 34 * MIB, "the delivery of the excess");
  },
);

it("stale reads over HTTP take turns after a sign-in", async () => {
  const servers = await openAllServers();
  await (await openAdmin(servers)).run("SET", "large", VALUE);
  const sockets = await openMany(() => open(servers.portOf("http")));
  const body = JSON.stringify({ words: ["GET", "large"], stale: true });
  const send = sendToAll(sockets, request("POST /v1/commands", body));
  await expectTurns([[Exchange.prototype, "encode"]], 1, () => holdSignIns(send));
});

it("requests for receipts that one certificate answers share the reads of their links", async () => {
  const servers = await openAllServers();
  const admin = await openAdmin(servers);
  const entries = 100;
  for (let at = 0; at < entries; at++) await admin.run("RECEIPT.RUN", `tag${at}`, "SET", "a", "1");
  const link = vi.spyOn(Receipts.prototype, "link");
  atEnd(() => link.mockRestore());
  const proofs = await Promise.all(times(CONNECTIONS, () => servers.replica.prove(1, 0)));
  expect(new Set(proofs.map((proof) => proof?.leaves.length))).toEqual(new Set([entries - 1]));
  expect(link.mock.calls.length).toBeLessThan(5 * entries);
});

it("the observers of an etcd election take turns after a commit", async () => {
  const { portOf } = await openAllServers();
  const url = `http://${HOST}:${portOf("etcd")}`;
  const client = await EtcdClient.connect({ url, user: { name: "root", password: TOKEN } });
  atEnd(() => client.close());
  const put = () => client.call("Put", { key: Buffer.from("election/1") });
  await put();
  await expectTurns([[Grpc.prototype, "encode"]], 1, async () => {
    const add = vi.spyOn(Watches.prototype, "open");
    atEnd(() => add.mockRestore());
    for (let at = 0; at < CONNECTIONS; at++) client.open("Observe", { name: Buffer.from("election") }, true);
    await waitUntil(() => add.mock.calls.length === CONNECTIONS, "the watches of all observers");
    return put;
  });
});

// The ledger admits only 32 reads of a user at a time, so they cannot wait together.
it("requests of JSON-RPC take turns after a commit", async () => {
  const { portOf, replica } = await openAllServers();
  const sockets = await openMany(() => openWebSocket(portOf("http"), "/eth"));
  const { raw } = new Wallet(1).sign({ to: `0x${"1".repeat(40)}` });
  const send = sendToAll(sockets, wsJson({ id: 1, method: "eth_sendRawTransaction", params: [raw] }));
  await expectTurns(COMMAND_STEPS, 1, () => holdOutcomes(replica, "submit", send));
});

describe("HTTP requests take turns after", () => {
  it("a sign-in that fails", async () => {
    const { portOf } = await openAllServers();
    const send = sendToAll(
      await openMany(() => open(portOf("http"))),
      request("GET /v1/kv/a", "", "Authorization: Bearer wrong"),
    );
    await expectTurns([[Exchange.prototype, "sendProblem"]], 1, () => holdSignIns(send));
  });

  it("the signatures of their receipts", async () => {
    const servers = await openAllServers();
    const { portOf, replica } = servers;
    await (await openAdmin(servers)).run("RECEIPT.RUN", "tag", "SET", "a", "1");
    const send = sendToAll(await openMany(() => open(portOf("http"))), request("GET /v1/receipts/1", ""));
    await expectTurns([[Exchange.prototype, "encode"]], 1, async () => {
      const proof = await replica.prove(1, 0);
      const signed = Promise.withResolvers<typeof proof>();
      const prove = vi.spyOn(replica, "prove").mockReturnValue(signed.promise);
      send();
      await waitUntil(() => prove.mock.calls.length === CONNECTIONS, "the requests of all connections");
      return () => signed.resolve(proof);
    });
  });

  it("the previous request of their connection", async () => {
    const { portOf, replica } = await openAllServers();
    const requests = request("GET /v1/kv/a", "") + request("OPTIONS /v1/kv/a", "").repeat(STEPS_MAX);
    const send = sendToAll(await openMany(() => open(portOf("http"))), requests);
    await expectTurns([[Exchange.prototype, "send"]], STEPS_MAX, () => holdOutcomes(replica, "read", send));
  });

  it("a sign-in during which their bodies have arrived", async () => {
    const { portOf, replica, serverEndOf } = await openAllServers();
    // A stranger's input would wait in the gate instead.
    const sockets = await Promise.all(times(3 * CONNECTIONS, () => open(portOf("http"), request("GET /v1/kv/a", ""))));
    // The stream of a request takes a body of this size. A turn admits 4 MiB of such bodies.
    const bytes = 60 * KIB;
    const send = sendToAll(sockets, request("POST /v1/txn", "{}".padEnd(bytes)));
    const wait = async () => {
      const end = await holdSignIns(send, sockets.length);
      await waitUntil(() => replica.connections.gate.memory.bytes > sockets.length * bytes, "all bodies");
      const clients = sockets.map((socket) => gatedClient(serverEndOf(socket)));
      await waitUntil(() => clients.every(({ hasWaitingInput }) => !hasWaitingInput), "the parsing of all bodies");
      // Otherwise a slow machine would spread the requests over turns before they read their bodies.
      const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now());
      atEnd(() => clock.mockRestore());
      return end;
    };
    await expectTurns([[txnRequest, "safeParse"]], 3, wait, (4 * MIB) / bytes + 6);
  });
});

it("the clients of the proxy take turns after their sockets have drained", async () => {
  const servers = await openAllServers();
  await (await openAdmin(servers)).run("SET", "large", "x".repeat(64 * KIB));
  const sockets = await openMany(() => open(servers.portOf("proxy"), SIGN_IN));
  const send = sendToAll(sockets, "GET large\r\n");
  await expectTurns([[Requests.prototype, "takeOutput"]], 1, () => holdOutput(servers, sockets, 64 * KIB, send));
});

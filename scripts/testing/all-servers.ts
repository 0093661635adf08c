// A replica with all servers and a proxy in the process of a test, and raw clients for them.
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { type ClientServer, type RunningReplica, SILENT, tokenHash } from "@quorate/server";
import { atEnd, type SlowSteps } from "@quorate/test-kit";
import { openServers } from "../../packages/node/src/run/create-replica.ts";
import { createLocalCluster } from "../../packages/node/src/run/local-cluster.ts";
import { HOST, head, ignore } from "../../packages/node/test/overload/wire.ts";
import { Call } from "../../services/etcd/src/server/call.ts";
import { RedisProxy } from "../../services/redis/src/proxy/proxy.ts";

export const TOKEN: string = "t".repeat(32);
const BEARER = `Authorization: Bearer ${TOKEN}`;
export const STEP_MS = 5;
/** A turn has 50 ms for short requests, 10 ms for the lanes, and 50 ms for the shared work queue. Each of them finishes its last step. */
export const STEPS_MAX: number = 110 / STEP_MS + 6;

export interface AllServers {
  readonly replica: RunningReplica;
  readonly proxy: RedisProxy;
  /** Takes the name of a service, or `proxy`. */
  portOf(service: string): number;
  /** Returns the server's end of a client's connection. */
  serverEndOf(client: Socket): Socket;
}

/** Starts the replica, whose user `root` signs in with `TOKEN`. */
export async function openAllServers(): Promise<AllServers> {
  const listen = { host: HOST, port: 0 };
  let servers: readonly ClientServer[] = [];
  const cluster = await createLocalCluster({
    ...{ replicas: 1, durability: "memory", services: { ledger: { chainId: 1337 } } },
    users: [["root", "TOKENHASH", tokenHash(TOKEN), "+@all"]],
    openServers: async (replica) =>
      (servers = await openServers(replica, { redis: { listen }, http: { listen }, etcd: { listen } })),
  });
  atEnd(() => cluster.close());
  const ports = new Map(servers.map(({ address, name }) => [name, Number(address.split(":")[1])]));
  const proxy = new RedisProxy({ addresses: [{ host: HOST, port: ports.get("redis")! }], tls: false, logger: SILENT });
  ports.set("proxy", await proxy.listen(listen));
  atEnd(() => proxy.close());
  const accepted = new Map<string, WeakRef<Socket>>();
  const remember = (message: unknown): void => {
    const { socket } = message as { socket: Socket };
    accepted.set(`${socket.remotePort} ${socket.localPort}`, new WeakRef(socket));
  };
  subscribe("net.server.socket", remember);
  atEnd(() => unsubscribe("net.server.socket", remember));
  return {
    replica: cluster.replica(0),
    proxy,
    portOf: (service) => ports.get(service)!,
    serverEndOf: ({ localPort, remotePort }) => accepted.get(`${localPort} ${remotePort}`)!.deref()!,
  };
}

/** Makes each call of a method a step, until the test ends. */
export function slowDown<Name extends string>(
  steps: Pick<SlowSteps, "step">,
  object: Record<Name, (...all: never[]) => unknown>,
  name: Name,
): void {
  const original = object[name];
  const slow = function (this: unknown, ...all: never[]): unknown {
    // An etcd call whose connection has closed only throws.
    if (!(this instanceof Call && this.isOver)) steps.step();
    return original.apply(this, all);
  };
  object[name] = Object.defineProperty(slow, "length", { value: original.length });
  atEnd(() => (object[name] = original));
}

/** Opens a connection that discards its input. With `first`, it sends these bytes, and waits for the start of their answer. */
export async function open(port: number, first?: string | Buffer): Promise<Socket> {
  const socket = connect({ port, host: HOST, noDelay: true }).on("error", ignore);
  atEnd(() => socket.destroy());
  if (first === undefined) await once(socket, "connect");
  else await Promise.all([once(socket, "data"), socket.write(first)]);
  return socket.resume();
}

export function openWebSocket(port: number, path: string): Promise<Socket> {
  const key = `Sec-WebSocket-Key: ${"A".repeat(22)}==`;
  const upgrade = ["Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13", key];
  return open(port, head(`GET ${path}`, undefined, BEARER, ...upgrade));
}

export const request = (line: string, body: string, authorization: string = BEARER): string =>
  head(line, undefined, authorization, "Content-Type: application/json", `Content-Length: ${body.length}`) + body;

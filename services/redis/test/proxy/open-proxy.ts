// A proxy in front of one replica in memory. Relays between them stand for several replicas, and can fail. The proxy uses the first
// relay that works, because all lead to the same member.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { type Logger, SILENT } from "@quorate/server";
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { vi } from "vitest";
import type { ProxyLimits } from "../../src/proxy/limits.ts";
import { type ProxyOptions, RedisProxy } from "../../src/proxy/proxy.ts";
import type { Replica } from "../../src/proxy/replica.ts";
import { openTestServer, type TestServer, type TestServerOptions } from "../server/open-server.ts";

const HOST = "127.0.0.1";
const NEVER = 1e9;

/** One connection through a relay. */
export class Wire {
  /** The number of bytes that pass in each direction before the wire breaks. */
  readonly left = { requests: Infinity, replies: Infinity };
  /** The direction in which no bytes pass, although the wire stays open. */
  holds: "requests" | "replies" | undefined;
  /** All that the proxy has sent. */
  sent = "";
  /** The beginning of what the replica has sent. */
  received = "";
  readonly #near: Socket;
  readonly #far: Socket;
  #late = "";
  #isBroken = false;

  constructor(near: Socket, port: number, onLink: (wire: Wire) => void, delayMs: number) {
    this.#near = near;
    const far = (this.#far = connect({ host: HOST, port, noDelay: true }));
    for (const socket of [near, far]) socket.setEncoding("latin1").on("error", () => {});
    near.on("data", (text: string) => {
      if (this.sent === "" && text.includes("LINK")) onLink(this);
      this.sent += text;
      this.#late += this.#pass("requests", text, far);
    });
    const delayed = (action: () => unknown): unknown => (delayMs === 0 ? action() : setTimeout(action, delayMs));
    far.on("data", (text: string) => this.received.length < 10_000 && (this.received += text));
    far.on("data", (text: string) => delayed(() => this.#pass("replies", text, near)));
    near.on("close", () => this.#isBroken || this.holds !== undefined || far.destroy());
    far.on("close", () => delayed(() => near.end()));
  }

  /** Ends the proxy's side. The replica does not notice that. */
  break(): void {
    this.#isBroken = true;
    this.#near.end();
  }

  /** Gives the replica the requests that a broken wire has held back. */
  deliverLate(): void {
    if (this.#late !== "") this.#far.write(this.#late, "latin1");
    this.#late = "";
  }

  destroy(): void {
    this.#near.destroy();
    this.#far.destroy();
  }

  /** Returns the bytes that have not passed. */
  #pass(direction: "requests" | "replies", text: string, to: Socket): string {
    if (this.#isBroken || this.holds === direction) return text;
    const count = Math.min(text.length, this.left[direction]);
    to.write(text.slice(0, count), "latin1");
    this.left[direction] -= count;
    if (this.left[direction] === 0) this.break();
    return text.slice(count);
  }
}

export interface Relay {
  readonly port: number;
  readonly wires: readonly Wire[];
  /** The port of the server. */
  target: number;
  /** Ends all connections, and accepts no more. */
  kill(): void;
  /** Accepts connections again. */
  revive(): void;
}

async function openRelay(target: number, onLink: (wire: Wire) => void, delayMs = 0): Promise<Relay> {
  const wires: Wire[] = [];
  let isDead = false;
  // A dead relay keeps its port, so that no other test gets it.
  const server = createServer({ noDelay: true }, (socket) =>
    isDead ? socket.destroy() : wires.push(new Wire(socket, relay.target, onLink, delayMs)),
  );
  await once(server.listen(0, HOST), "listening");
  const kill = (): void => {
    isDead = true;
    for (const wire of wires) wire.destroy();
  };
  const revive = (): void => void (isDead = false);
  atEnd(() => void server.close());
  atEnd(kill);
  const relay: Relay = { port: (server.address() as AddressInfo).port, wires, target, kill, revive };
  return relay;
}

interface TestProxyOptions extends Pick<ProxyOptions, "certificate" | "clusterMode"> {
  readonly relays?: number;
  /** The time for which each relay delays the replies. */
  readonly delaysMs?: readonly number[];
  /** The host name of the relays. */
  readonly host?: string;
  readonly limits?: Partial<ProxyLimits>;
  readonly logger?: Logger;
  readonly server?: TestServerOptions;
  readonly onLink?: (wire: Wire) => void;
}

export interface TestProxy extends Pick<TestServer, "replica" | "server" | "connect" | "refusals"> {
  readonly proxy: RedisProxy;
  readonly port: number;
  readonly relays: readonly Relay[];
  /** All links so far, oldest first. */
  readonly links: readonly Wire[];
  /** A client of the replica itself. */
  readonly direct: RespClient;
  /** Changes limits. No time limit ends before a test sets it. */
  limit(limits: Partial<ProxyLimits>): void;
}

export async function openTestProxy(options: TestProxyOptions = {}): Promise<TestProxy> {
  const server = await openTestServer({ makeAccess: createTestAccess, deadlineMs: NEVER, ...options.server });
  const direct = await server.connect();
  const links: Wire[] = [];
  const onLink = (wire: Wire): void => {
    links.push(wire);
    options.onLink?.(wire);
  };
  const relays = await Promise.all(
    Array.from({ length: options.relays ?? 1 }, (_, at) => openRelay(server.port, onLink, options.delaysMs?.[at])),
  );
  const times = { silenceMs: NEVER, patienceMs: NEVER, waitMs: NEVER, blameMs: NEVER, sessionIdleMs: NEVER };
  const proxy = new RedisProxy({
    addresses: relays.map(({ port }) => ({ host: options.host ?? HOST, port })),
    tls: false,
    certificate: options.certificate,
    clusterMode: options.clusterMode,
    logger: options.logger ?? SILENT,
    limits: { checkMs: 20, backoffMs: 1, drainMs: 0, settleMs: NEVER, ...times, ...options.limits },
  });
  const port = await proxy.listen({ host: HOST, port: 0 });
  proxy.watch();
  atEnd(() => proxy.close());
  await waitUntil(() => [...proxy.cluster.replicas.values()].every(({ hasCaughtUp }) => hasCaughtUp));
  const limit = (limits: Partial<ProxyLimits>): void => void Object.assign(proxy.cluster.limits, limits);
  return { ...server, proxy, port, relays, links, direct, limit, connect: () => RespClient.connect(port) };
}

/** Sends the commands of a line, which semicolons separate. Returns their number. */
export function send(client: RespClient, line: string): number {
  const commands = line.split("; ").map((command) => command.split(" "));
  client.send(...commands);
  return commands.length;
}

export const ask = async (client: RespClient, line: string): Promise<string> =>
  (await client.replies(send(client, line))).join("; ");

export const until = (client: RespClient, line: string, text: string): Promise<void> =>
  waitUntil(async () => (await ask(client, line)).includes(text), `${text} from ${line}`);
export const blocked = (direct: RespClient, count: number): Promise<void> =>
  until(direct, "INFO clients", `blocked_clients:${count}`);
export const sessionsOf = async (direct: RespClient): Promise<readonly string[]> =>
  (await ask(direct, "SESSION.LIST")).match(/\d+\.\d+\.\w+/g) ?? [];

/** Makes the proxy take its first relay for another member than the other relays. */
export const nameApart = (proxy: RedisProxy): void => pretend(proxy, 0, { member: "other" });

/** Returns a client whose second INCR is unanswered. If the link holds only the replies, that INCR is applied. */
export async function withOpenWrite(
  { connect, direct, links }: TestProxy,
  holds: "requests" | "replies",
  firstLine = "INCR n",
): Promise<RespClient> {
  const client = await connect();
  await ask(client, firstLine);
  links[0]!.holds = holds;
  send(client, "INCRBY n 1");
  await waitUntil(() => links[0]!.sent.includes("INCRBY"));
  if (holds === "replies") await until(direct, "GET n", "2");
  return client;
}

/** Makes the proxy see these fields in the status of the replica behind a relay. */
export function pretend({ cluster }: RedisProxy, relay: number, fields: Partial<Replica>): void {
  const replica = [...cluster.replicas.values()][relay]!;
  for (const [name, value] of Object.entries(fields))
    Object.defineProperty(replica, name, { get: () => value, set: () => {} });
}

/** Resolves when the proxy has checked its replicas and clients this many times. */
export async function afterChecks({ cluster }: RedisProxy, count: number): Promise<void> {
  const check = vi.spyOn(cluster, "check");
  await waitUntil(() => check.mock.calls.length >= count);
  check.mockRestore();
}

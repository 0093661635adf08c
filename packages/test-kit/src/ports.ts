// Finds free loopback ports for replicas. The ports are below the system's range for outgoing connections, because an outgoing
// connection could otherwise take the port of a stopped replica.
//
// The port of a replica that is starting or stopped also looks free. So a search reserves each TCP port by binding the UDP port with
// the same number. Searches in all processes see that reservation, and the system removes it when the process ends.
import { createSocket, type Socket } from "node:dgram";
import { createServer } from "node:net";

const HOST = "127.0.0.1";
const PORTS_FROM = 14_000;
const PORTS_TO = 32_000;
const PEER_PORT = 9_000;
const PROXY_PORT = 6_380;
/** A process releases its oldest reservations above this number, so that a long run uses up neither ports nor file descriptors. */
const RESERVATIONS_MAX = 512;

const reservations: Socket[] = [];

/** Returns `count` consecutive ports that are free now. Only a program that does not use this module can still take one. */
export async function freePorts(count: number): Promise<readonly number[]> {
  return await findFree(count, (first) => Array.from({ length: count }, (_, index) => first + index));
}

/** Returns a `--port-offset` at which all ports that `quorate local` needs for this many replicas are free. */
export async function freeOffset(replicas: number): Promise<number> {
  // Loaded here, because most tests need no replica.
  const { SERVICES } = await import("quorate/internals");
  const bases = [
    ...SERVICES.flatMap(({ server }) => (server === undefined || server.isOptional ? [] : server.localPort)),
    PEER_PORT,
  ];
  const ports = [
    PROXY_PORT,
    ...bases.flatMap((base) => Array.from({ length: replicas }, (_, index) => base + 1 + index)),
  ];
  const lowest = Math.min(...ports);
  const steps = ports.map((port) => port - lowest);
  const [first = 0] = await findFree(Math.max(...steps) + 1, (from) => steps.map((step) => from + step));
  return first - lowest;
}

async function findFree(width: number, portsFrom: (first: number) => readonly number[]): Promise<readonly number[]> {
  for (;;) {
    const ports = portsFrom(PORTS_FROM + Math.floor(Math.random() * (PORTS_TO - PORTS_FROM - width)));
    const sockets = (await Promise.all(ports.map(reserve))).filter((socket) => socket !== undefined);
    // The reservation comes first, because `isFree` occupies the port for a moment.
    if (sockets.length === ports.length && (await Promise.all(ports.map(isFree))).every(Boolean)) {
      reservations.push(...sockets);
      while (reservations.length > RESERVATIONS_MAX) reservations.shift()!.close();
      return ports;
    }
    for (const socket of sockets) socket.close();
  }
}

/** Returns the socket that reserves a port, or `undefined` if the port is already reserved. */
function reserve(port: number): Promise<Socket | undefined> {
  const socket = createSocket("udp4");
  return new Promise((resolve, reject) => {
    socket.once("error", (error: NodeJS.ErrnoException) => {
      socket.close();
      if (error.code === "EADDRINUSE") resolve(undefined);
      else reject(error);
    });
    socket.bind(port, HOST, () => resolve(socket.unref()));
  });
}

export async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  const isListening = await new Promise<boolean>((resolve) => {
    server.once("error", () => resolve(false));
    server.listen(port, HOST, () => resolve(true));
  });
  if (isListening) await new Promise((resolve) => server.close(resolve));
  return isListening;
}

// Finds free loopback ports for replicas. The ports are below the system's range for outgoing connections, because an outgoing
// connection could otherwise take the port of a stopped replica.
import { createServer } from "node:net";

const HOST = "127.0.0.1";
const PORTS_FROM = 14_000;
const PORTS_TO = 32_000;
/**
 * The number of parts into which the port range is divided. Each test worker searches only one part, because otherwise two
 * workers could find the same port free at the same moment.
 */
const PARTS = 6;
const PEER_PORT = 9_000;
const RECENT_PORTS_MAX = 256;

/**
 * The ports that the last searches of this process have chosen. Later searches avoid them, because the port of a replica that
 * is starting or stopped also looks free. Older ports are forgotten, so that a long run cannot use up the range.
 */
let recentPorts: readonly number[] = [];

/** Returns `count` consecutive ports that are free now. Another program may still take one of them before it is used. */
export async function freePorts(count: number): Promise<readonly number[]> {
  return await findFree(count, (first) => Array.from({ length: count }, (_, index) => first + index));
}

/** Returns a `--port-offset` at which all ports that `quorate local` needs for this many replicas are free. */
export async function freeOffset(replicas: number): Promise<number> {
  // Loaded here, because most tests need no replica.
  const { SERVICES } = await import("quorate");
  const bases = [
    ...SERVICES.flatMap(({ server }) => (server === undefined || server.isOptional ? [] : server.localPort)),
    PEER_PORT,
  ];
  const lowest = Math.min(...bases) + 1;
  const steps = bases.flatMap((base) => Array.from({ length: replicas }, (_, index) => base + 1 + index - lowest));
  const [first = 0] = await findFree(Math.max(...steps) + 1, (from) => steps.map((step) => from + step));
  return first - lowest;
}

async function findFree(width: number, portsFrom: (first: number) => readonly number[]): Promise<readonly number[]> {
  const { from, to } = searchRange();
  for (;;) {
    const ports = portsFrom(from + Math.floor(Math.random() * (to - from - width)));
    // This check comes first, because `isFree` occupies the port for a moment.
    if (ports.some((port) => recentPorts.includes(port))) continue;
    recentPorts = [...recentPorts, ...ports].slice(-RECENT_PORTS_MAX);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return ports;
  }
}

function searchRange(): { readonly from: number; readonly to: number } {
  const worker = process.env["VITEST_POOL_ID"];
  if (worker === undefined) return { from: PORTS_FROM, to: PORTS_TO };
  const width = (PORTS_TO - PORTS_FROM) / PARTS;
  const from = PORTS_FROM + (Number(worker) % PARTS) * width;
  return { from, to: from + width };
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

// Connected sockets for trials. They are Unix domain sockets, which Node.js reads and writes with the same code as TCP sockets.
//
// They need no port and no network interface. Their bytes are also readable as soon as they are written, so a trial can count turns
// of the event loop instead of time, and a busy or frozen machine cannot make it fail.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { setImmediate, setTimeout } from "node:timers/promises";
import { demand } from "./trial.ts";

/** No step of a trial needs more than ten turns. */
const QUICK_TURNS = 50;
/** The further turns are slow, because the pipes of Windows deliver their bytes later. */
const SLOW_TURNS = 100;
const SLOW_TURN_MS = 10;

export interface SocketPair {
  readonly accepted: Socket;
  readonly dialed: Socket;
}

/** Returns an address that no other process uses. On Linux it is no file, because a container may have no writable folder. */
function newAddress(): string {
  const name = `quorate-check-${randomUUID()}`;
  if (process.platform === "linux") return `\0${name}`;
  return process.platform === "win32" ? `\\\\.\\pipe\\${name}` : `/tmp/${name}`;
}

/** Calls `use` with a new pair, and closes the pair afterwards. Neither socket has begun to read. */
export async function withSocketPair(use: (pair: SocketPair) => Promise<void>): Promise<void> {
  const path = newAddress();
  await using server = createServer({ pauseOnConnect: true });
  server.maxConnections = 1;
  await once(server.listen({ path, exclusive: true }), "listening");
  const dialed = connect(path).pause();
  const [[accepted]] = await Promise.all([once(server, "connection"), once(dialed, "connect")]);
  for (const socket of [accepted, dialed]) socket.on("error", () => {});
  try {
    await use({ accepted, dialed });
  } finally {
    for (const socket of [accepted, dialed]) socket.destroy();
  }
}

/** Waits until `holds` returns true. Fails the running trial if that does not happen. */
export async function eventually(holds: () => boolean, problem: string): Promise<void> {
  for (let turn = 0; turn < QUICK_TURNS + SLOW_TURNS && !holds(); turn++)
    await (turn < QUICK_TURNS ? setImmediate() : setTimeout(SLOW_TURN_MS));
  demand(holds(), problem);
}

/** Writes to a socket, and waits until the other end has had the chance to read. */
export async function send(socket: Socket, text: string): Promise<void> {
  socket.write(text);
  // The event loop polls the sockets between two such callbacks.
  await setImmediate();
  await setImmediate();
}

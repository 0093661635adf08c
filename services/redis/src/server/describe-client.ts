// A line of CLIENT LIST and CLIENT INFO.
import { type ByteString, utf8 } from "@quorate/machine";
import type { ClientView, CommandCall, ServerView } from "./server-command.ts";

function flagsOf(client: ClientView, { monitors, subscriptions, tracking }: ServerView): string {
  const tracker = tracking.of(client);
  const flags = [
    client.blocking.isWaiting ? "b" : "",
    client.transaction.isOpen ? "x" : "",
    subscriptions.has(client) ? "P" : "",
    monitors.has(client) ? "O" : "",
    tracker === undefined ? "" : "t",
    tracker?.isBroken === true ? "R" : "",
    tracker?.prefixes === undefined ? "" : "B",
  ].join("");
  return flags === "" ? "N" : flags;
}

/** Returns the size in bytes that the running CLIENT command had on the wire, in RESP encoding. */
const requestBytes = ({ args }: CommandCall): number =>
  ["client", ...args].reduce(
    (sum, { length }) => sum + length + `$${length}\r\n\r\n`.length,
    `*${args.length + 1}\r\n`.length,
  );

/**
 * Formats a client as one line of CLIENT LIST. `call` is the running command that asks for the line. It is undefined if no
 * command on this replica asks, for example if the line is for another replica.
 */
export function describeClient(client: ClientView, server: ServerView, call?: CommandCall): ByteString {
  const now = performance.now();
  const { connection, transaction } = client;
  const { subscriptions, tracking } = server;
  const fields = {
    id: client.id,
    addr: client.address,
    laddr: client.localAddress,
    fd: -1,
    name: client.name,
    age: Math.floor((now - client.connectedAt) / 1000),
    idle: Math.floor((now - client.activeAt) / 1000),
    flags: flagsOf(client, server),
    db: connection.tenant === 0 ? connection.database : 0,
    sub: subscriptions.sizeOf(client, "channel"),
    psub: subscriptions.sizeOf(client, "pattern"),
    ssub: subscriptions.sizeOf(client, "shard"),
    multi: transaction.isOpen ? transaction.queuedCount : -1,
    qbuf: client.heldBytes + (client === call?.client ? requestBytes(call) : 0),
    "qbuf-free": 0,
    "argv-mem": connection.pendingBytes,
    "multi-mem": transaction.bytes,
    rbs: 0,
    rbp: 0,
    obl: 0,
    oll: 0,
    omem: client.unsentBytes,
    "tot-mem": client.heldBytes + connection.heldBytes + client.unsentBytes,
    events: "r",
    cmd: client.lastCommand,
    user: utf8(connection.user ?? "default"),
    redir: tracking.of(client)?.redirect ?? -1,
    resp: client.protocol,
    "lib-name": client.libraryName,
    "lib-ver": client.libraryVersion,
    replica: utf8(server.replica.name),
  };
  const pairs = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  return `${pairs.join(" ")}\n`;
}

// A server accepts clients for a replica, in one protocol.

import type { Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { ClientsReport, CommandSummary } from "@quorate/client/api";
import type { MemberNumber } from "@quorate/core";
import { printAddress } from "./address.ts";
import type { ServerTls } from "./certificates.ts";
import { checkNode } from "./node-check/check-node.ts";
import type { RunningReplica } from "./running-replica.ts";

/** A server that accepts clients for a replica. A stopping replica closes the servers that its options have opened. */
export interface ListeningServer {
  /** The name of the service to which this server belongs. */
  readonly name: string;
  /** The address on which the server listens, such as `127.0.0.1:7001`. */
  readonly address: string;
  /** The number of open connections. */
  readonly connections: number;
  /** Uses this certificate for new connections. Throws if it is invalid, or if the server has no TLS. */
  renewCertificate(tls: ServerTls): void;
  /** Accepts no new clients, gives running commands a moment to finish, then closes. May be called twice. */
  close(): Promise<void>;
}

/** A server as its service implements it. */
export interface ClientServer extends ListeningServer {
  /** The controls with which administrators list and disconnect clients, if the server supports that. */
  readonly clients?: ClientControls;
  /** The entry point for clients that reach this server through a WebSocket of the HTTP server, if the server supports that. */
  readonly tunnel?: Tunnel;
  /** Gives running commands a moment to finish, then closes the current connections. Called when the replica is removed. */
  dismiss?(): void;
}

/**
 * An entry point through which a server accepts clients that have connected to the port of another server. It treats them like
 * the clients on its own port.
 */
export interface Tunnel {
  /** The commands that the server behind this tunnel answers itself, without the state machine. */
  readonly commands: readonly CommandSummary[];
  /**
   * Serves a stream as a new client. `carrier` is the underlying socket, with the client's address and certificate. In the
   * result, `isAllowedIn` says whether the client has signed in, or does not need to. If the server refuses the client, it closes
   * the stream and returns undefined.
   */
  accept(stream: Duplex, carrier: Socket): { readonly isAllowedIn: boolean } | undefined;
}

/** The operations with which administrators list and disconnect a server's clients. */
export interface ClientControls {
  report(): ClientsReport;
  /** Disconnects the client with this id. Returns false if there is no such client. */
  disconnect(id: number): boolean;
}

/**
 * The remainder of a client id divided by this number identifies the member to which the client is connected. Replicas that do
 * not know their member number yet use remainder 0.
 */
const ID_MODULUS = 10_000;
const remainderOf = (member: MemberNumber | undefined): number =>
  member === undefined ? ID_MODULUS : (member % (ID_MODULUS - 1)) + 1;

/**
 * Returns a function that assigns ids to the clients of this replica. The ids increase, and differ from those that other members
 * assign.
 */
export function clientIds(replica: RunningReplica): () => number {
  let count = 0;
  return () => count++ * ID_MODULUS + remainderOf(replica.number);
}

export function mayHaveClient(member: MemberNumber | undefined, id: number): boolean {
  return [remainderOf(member), ID_MODULUS].includes(((id - 1) % ID_MODULUS) + 1);
}

/** A TCP address, such as `{ host: "127.0.0.1", port: 7001 }`. */
export interface Listen {
  readonly host: string;
  /** The TCP port; 0 selects a free port. */
  readonly port: number;
}

/** The error when a server cannot listen on its address. */
export class ServerError extends Error {
  override readonly name: string = "ServerError";
  readonly code = "listen-failed";

  constructor(server: string, listen: Listen, cause: NodeJS.ErrnoException) {
    const where = `${printAddress(listen)} (${cause.code ?? cause.message})`;
    super(`the ${server} server cannot listen on ${where}; free the address, or configure another one`, { cause });
  }
}

/** Makes a server listen on an address. Resolves when it listens, or rejects with a `ServerError` or the error of `checkNode`. */
export async function listenAt(where: Listen, server: Server, name: ClientServer["name"]): Promise<void> {
  await checkNode();
  await new Promise<void>((resolve, reject) => {
    const onError = (cause: Error): void => reject(new ServerError(name, where, cause));
    server.once("error", onError);
    server.listen(where, () => {
      server.off("error", onError);
      resolve();
    });
  });
}

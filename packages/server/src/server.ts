// A server accepts clients for a replica, in one protocol.
import type { Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { ClientsReport, CommandSummary } from "@quorate/client/api";
import type { MemberNumber } from "@quorate/core";
import { printAddress } from "./address.ts";
import type { ServerTls } from "./certificates.ts";
import type { RunningReplica } from "./running-replica.ts";

export interface ClientServer {
  /** The name of the service. */
  readonly name: string;
  /** `127.0.0.1:7001` */
  readonly address: string;
  /** Open connections. */
  readonly connections: number;
  /** Set if administrators can list and disconnect the clients. */
  readonly clients?: ClientControls;
  /** Set if clients can reach the server through a WebSocket of the HTTP server. */
  readonly tunnel?: Tunnel;
  /** Uses this certificate for new connections. Throws if it is invalid, or if the server has no TLS. */
  renewCertificate(tls: ServerTls): void;
  /** Gives running commands a moment to finish, then closes the present connections. Called when the replica is removed. */
  dismiss?(): void;
  /** Accepts no new clients, gives running commands a moment to finish, then closes. May be called twice. */
  close(): Promise<void>;
}

/** Takes connections that another server carries. They are clients like those of the server's own port. */
export interface Tunnel {
  /** The commands that the server answers itself. */
  readonly commands: readonly CommandSummary[];
  /** `carrier` has the client's address and certificate. Returns undefined if the server refuses the client, and ends the stream. */
  accept(stream: Duplex, carrier: Socket): { readonly isAllowedIn: boolean } | undefined;
}

/** What administrators see of a server's clients. */
export interface ClientControls {
  report(): ClientsReport;
  /** Returns false if there is no such client. */
  disconnect(id: number): boolean;
}

/** The remainder of a client's id names its member. Remainder 0 is that of replicas that do not know their number yet. */
const ID_MODULUS = 10_000;
const remainderOf = (member: MemberNumber | undefined): number =>
  member === undefined ? ID_MODULUS : (member % (ID_MODULUS - 1)) + 1;

/** Returns a function that numbers the clients of one replica, so that ids increase and differ between members. */
export function clientIds(replica: RunningReplica): () => number {
  let count = 0;
  return () => count++ * ID_MODULUS + remainderOf(replica.number);
}

export function mayHaveClient(member: MemberNumber | undefined, id: number): boolean {
  return [remainderOf(member), ID_MODULUS].includes(((id - 1) % ID_MODULUS) + 1);
}

export interface Listen {
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
}

/** A server cannot listen on its address. */
export class ServerError extends Error {
  override readonly name: string = "ServerError";
  readonly code = "listen-failed";

  constructor(server: ClientServer["name"], listen: Listen, cause: NodeJS.ErrnoException) {
    const where = `${printAddress(listen)} (${cause.code ?? cause.message})`;
    super(`the ${server} server cannot listen on ${where}; free the address, or configure another one`, { cause });
  }
}

/** Resolves when the server listens. Rejects with a `ServerError`. */
export function listenAt(
  where: Listen & { readonly backlog?: number },
  server: Server,
  name: ClientServer["name"],
): Promise<void> {
  return new Promise((resolve, reject) => {
    const onError = (cause: Error): void => reject(new ServerError(name, where, cause));
    server.once("error", onError);
    server.listen(where, () => {
      server.off("error", onError);
      resolve();
    });
  });
}

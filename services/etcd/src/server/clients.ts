// The connections of the server. At the connection limit, the oldest client that has not signed in is closed, or else the client
// that has been idle longest.
import type { Socket } from "node:net";
import { type GatedClient, gatedClient } from "@quorate/server";

export interface ClientLimits {
  readonly connectionsMax: number;
}

export class Client {
  readonly id: number;
  readonly address: string;
  readonly gated: GatedClient;
  readonly connectedAt: number = performance.now();
  /** The client's socket. With TLS, the secure socket replaces the plain one. */
  socket: Socket;
  user: string | undefined;
  lastMethod = "";
  lastCallAt: number = this.connectedAt;
  #calls = 0;

  constructor(id: number, socket: Socket) {
    this.id = id;
    this.socket = socket;
    this.gated = gatedClient(socket);
    this.address = this.gated.address;
  }

  /** Whether the client has no call, and the socket has sent the last response. */
  get isIdle(): boolean {
    return this.#calls === 0 && this.socket.writableLength === 0;
  }

  begin(method: string): void {
    this.#calls++;
    this.lastMethod = method;
    this.lastCallAt = performance.now();
  }

  end(): void {
    this.#calls--;
  }

  close(): void {
    this.socket.destroy();
  }
}

export class Clients {
  readonly #limits: ClientLimits;
  readonly #nextId: () => number;
  readonly #refused: (reason: string, client: string) => void;
  readonly #open = new Map<GatedClient, Client>();

  constructor(limits: ClientLimits, nextId: () => number, refused: (reason: string, client: string) => void) {
    this.#limits = limits;
    this.#nextId = nextId;
    this.#refused = refused;
  }

  get all(): readonly Client[] {
    return [...this.#open.values()];
  }

  get size(): number {
    return this.#open.size;
  }

  /** Registers a new connection, or closes it if the connection limit leaves no room. */
  add(socket: Socket): void {
    const gated = gatedClient(socket);
    if (socket.remotePort === undefined || (this.size >= this.#limits.connectionsMax && !this.#closeIdlest())) {
      this.#refused("connections", gated.address);
      socket.destroy();
      return;
    }
    const client = new Client(this.#nextId(), socket);
    this.#open.set(gated, client);
    socket.once("close", () => {
      this.#open.delete(gated);
      client.close();
    });
  }

  of(socket: Socket): Client | undefined {
    return this.#open.get(gatedClient(socket));
  }

  #closeIdlest(): boolean {
    let idlest: readonly [GatedClient, Client] | undefined;
    for (const entry of this.#open) {
      const [{ isStranger }, client] = entry;
      if (isStranger || (client.isIdle && client.lastCallAt < (idlest?.[1].lastCallAt ?? Infinity))) idlest = entry;
      // This is the oldest client that has not signed in.
      if (isStranger) break;
    }
    idlest?.[1].close();
    return idlest !== undefined && this.#open.delete(idlest[0]);
  }
}

// The connections of the server. At the memory limit, the connection that holds the most memory is closed. At the connection
// limit, the connection that has been idle longest is closed. Clients that have not signed in have their own, smaller memory
// limit, and are closed first.
import type { Socket } from "node:net";
import { ClientMemory, type MemoryUser, printAddress } from "@quorate/server";

export interface ClientLimits {
  readonly connectionsMax: number;
  /** The memory limit for the calls, watches and unread responses of all clients together. */
  readonly heldBytesMax: number;
}

const STRANGERS_SHARE = 1 / 8;
const SPARE_SHARE = 1 / 4;

export class Client implements MemoryUser {
  readonly id: number;
  readonly address: string;
  readonly connectedAt: number = performance.now();
  /** The client's socket. With TLS, the secure socket replaces the plain one. */
  socket: Socket;
  user: string | undefined;
  lastMethod = "";
  lastCallAt: number = this.connectedAt;
  calls = 0;
  #memory: ClientMemory;
  readonly #onDisconnect: () => void;
  #bytes = 0;
  #isGone = false;

  constructor(id: number, socket: Socket, memory: ClientMemory, onDisconnect: () => void) {
    this.id = id;
    this.socket = socket;
    this.address = addressOf(socket);
    this.#memory = memory;
    this.#onDisconnect = onDisconnect;
  }

  /**
   * Whether all clients together use less than the fraction `SPARE_SHARE` of their memory limit. If so, a call may hold memory
   * that it does not strictly need, in order to run faster.
   */
  get hasSpareMemory(): boolean {
    return this.#memory.fill < SPARE_SHARE;
  }

  begin(method: string): void {
    this.calls++;
    this.lastMethod = method;
    this.lastCallAt = performance.now();
  }

  end(): void {
    this.calls--;
  }

  hold(bytes: number): void {
    if (!this.#isGone) this.#memory.reserve(this, (this.#bytes += bytes));
  }

  isIn(memory: ClientMemory): boolean {
    return this.#memory === memory;
  }

  moveTo(memory: ClientMemory): void {
    if (this.isIn(memory)) return;
    this.#memory.reserve(this, 0);
    this.#memory = memory;
    this.hold(0);
  }

  /** Disconnects the client because the memory limit is reached. */
  disconnect(): void {
    this.#onDisconnect();
    this.close();
  }

  close(): void {
    this.#isGone = true;
    this.#memory.reserve(this, 0);
    this.socket.destroy();
  }
}

export class Clients {
  readonly #limits: ClientLimits;
  readonly #memory: ClientMemory;
  readonly #strangers: ClientMemory;
  readonly #nextId: () => number;
  readonly #refused: (reason: string, client: string) => void;
  /**
   * The connected clients, keyed by the addresses of their connection. The socket cannot be the key, because a TLS socket is a
   * different object than its underlying connection.
   */
  readonly #open = new Map<string, Client>();

  constructor(limits: ClientLimits, nextId: () => number, refused: (reason: string, client: string) => void) {
    this.#limits = limits;
    this.#memory = new ClientMemory(limits.heldBytesMax);
    this.#strangers = new ClientMemory(limits.heldBytesMax * STRANGERS_SHARE);
    this.#nextId = nextId;
    this.#refused = refused;
  }

  get all(): readonly Client[] {
    return [...this.#open.values()];
  }

  get size(): number {
    return this.#open.size;
  }

  get heldBytes(): number {
    return this.#memory.bytes + this.#strangers.bytes;
  }

  /** Registers a new connection, or closes it if the connection limit leaves no room. */
  add(socket: Socket): void {
    const address = addressOf(socket);
    if (socket.remotePort === undefined || (this.size >= this.#limits.connectionsMax && !this.#closeIdlest())) {
      this.#refused("connections", address);
      socket.destroy();
      return;
    }
    const client = new Client(this.#nextId(), socket, this.#strangers, () => this.#refused("memory", address));
    const name = nameOf(socket);
    this.#open.set(name, client);
    socket.once("close", () => {
      if (this.#open.get(name) === client) this.#open.delete(name);
      client.close();
    });
  }

  /**
   * Moves a client's buffers to the regular memory limit for clients. Until then, they count against a smaller limit for clients
   * that have not signed in. Call it when the client has signed in, or does not need to.
   */
  admit(client: Client): void {
    client.moveTo(this.#memory);
  }

  of(socket: Socket): Client | undefined {
    return this.#open.get(nameOf(socket));
  }

  #closeIdlest(): boolean {
    let idlest: readonly [string, Client] | undefined;
    for (const entry of this.#open) {
      const [, client] = entry;
      const isStranger = client.isIn(this.#strangers);
      if (isStranger || (client.calls === 0 && client.lastCallAt < (idlest?.[1].lastCallAt ?? Infinity)))
        idlest = entry;
      // This is the oldest client that has not signed in.
      if (isStranger) break;
    }
    idlest?.[1].close();
    return idlest !== undefined && this.#open.delete(idlest[0]);
  }
}

const addressOf = ({ remoteAddress = "", remotePort = 0 }: Socket): string =>
  printAddress({ host: remoteAddress, port: remotePort });

/**
 * Returns the map key that identifies a TCP connection. Besides the client's address and port, it includes the local address,
 * because a client can use the same port for connections to several addresses of this host.
 */
const nameOf = (socket: Socket): string => `${addressOf(socket)} ${socket.localAddress}`;

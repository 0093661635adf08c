// The memory that Node.js and OpenSSL keep for one TLS connection. It lies outside of the heap, and no statistic of V8 shows it.
// Its buffers grow with the largest read and the largest write, and shrink only when the connection closes.
import type { Socket } from "node:net";
import type { ClientMemory, MemoryUser } from "../client-memory.ts";
import { sliceOutput } from "../socket-input.ts";

/** The memory of an unfinished handshake. OpenSSL allocates it as soon as a client announces a long message. */
const HANDSHAKE_BYTES = 256 * 1024;
const CONNECTION_BYTES = 40 * 1024;
/** The most that the input buffers keep. */
const READ_BYTES = 80 * 1024;
/** The slice of a long write. Each one takes a turn of the event loop, so shorter ones would slow down large replies. */
const WRITE_BYTES = 256 * 1024;

interface TlsClient {
  readonly owner: string;
  disconnect(reason: "tls"): void;
}

export class TlsBuffers implements MemoryUser {
  readonly #client: TlsClient;
  readonly #tcp: Socket;
  readonly #memory: ClientMemory;
  readonly #largest = { read: 0, write: 0 };
  #bytesRead = 0;
  #isReleased = false;

  constructor(client: TlsClient, tcp: Socket, memory: ClientMemory) {
    this.#client = client;
    this.#tcp = tcp;
    this.#memory = memory;
    memory.reserve(this, HANDSHAKE_BYTES);
  }

  get owner(): string {
    return this.#client.owner;
  }

  disconnect(): void {
    this.#client.disconnect("tls");
  }

  endHandshake(socket: Socket): void {
    sliceOutput(socket, WRITE_BYTES, (bytes) => this.#grow("write", bytes));
    this.#account();
  }

  /** Call this for each decrypted chunk. One read from the network can have many of them. */
  noteInput(): void {
    const { bytesRead } = this.#tcp;
    this.#grow("read", Math.min(READ_BYTES, bytesRead - this.#bytesRead));
    this.#bytesRead = bytesRead;
  }

  release(): void {
    this.#isReleased = true;
    this.#memory.reserve(this, 0);
  }

  #grow(buffer: "read" | "write", bytes: number): void {
    if (bytes <= this.#largest[buffer]) return;
    this.#largest[buffer] = bytes;
    this.#account();
  }

  #account(): void {
    if (!this.#isReleased) this.#memory.reserve(this, CONNECTION_BYTES + this.#largest.read + this.#largest.write);
  }
}

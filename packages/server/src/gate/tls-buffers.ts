// The memory that Node.js and OpenSSL keep for one TLS connection. It lies outside of the heap, and no statistic of V8 shows it.
// Its buffers grow with the largest read and the largest write, and shrink only when the connection closes.
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { ClientMemory, MemoryUser } from "../client-memory.ts";
import { sliceOutput } from "../socket-input.ts";

/** The memory of an unfinished handshake. OpenSSL allocates half of it as soon as a client announces a long message. */
const HANDSHAKE_BYTES = 256 * 1024;
/** The memory that stays for each byte of a handshake. */
const HELLO_FACTOR = 3;
/** The memory that stays for each byte of a handshake that may contain certificates. */
const CERTIFICATES_FACTOR = 10;
/** Clients that have not signed in lose connections first, until they hold this many times less than the largest user. */
const STRANGERS_WEIGHT = 16;
const CONNECTION_BYTES = 40 * 1024;
/** The most that the input buffers keep. */
const READ_BYTES = 80 * 1024;
/** The slice of a long write. */
const WRITE_BYTES = 64 * 1024;

interface TlsClient {
  readonly owner: string;
  readonly isStranger: boolean;
  disconnect(reason: "tls"): void;
}

export class TlsBuffers implements MemoryUser {
  bytes = 0;
  readonly #client: TlsClient;
  readonly #tcp: Socket;
  readonly #memory: ClientMemory;
  readonly #largest = { read: 0, write: 0 };
  #isInHandshake = true;
  #bytesRead = 0;
  /** The last read of the handshake can also contain requests. Until the next read, this has their size so far. */
  #early: { readonly factor: number; bytes: number } | undefined;
  #isReleased = false;

  constructor(client: TlsClient, tcp: Socket, memory: ClientMemory) {
    this.#client = client;
    this.#tcp = tcp;
    this.#memory = memory;
  }

  beginHandshake(): void {
    this.#reserve(HANDSHAKE_BYTES);
  }

  get weight(): number {
    return this.#isInHandshake || this.#client.isStranger ? STRANGERS_WEIGHT : 1;
  }

  get owner(): string {
    return this.#client.owner;
  }

  disconnect(): void {
    this.#client.disconnect("tls");
  }

  endHandshake(socket: TLSSocket): void {
    this.#isInHandshake = false;
    sliceOutput(socket, WRITE_BYTES, (bytes) => this.#grow("write", bytes));
    const hasAskedForCertificate = socket.authorized || Boolean(socket.authorizationError);
    this.#bytesRead = this.#tcp.bytesRead;
    this.#early = { factor: hasAskedForCertificate ? CERTIFICATES_FACTOR : HELLO_FACTOR, bytes: 0 };
    this.#reserve(CONNECTION_BYTES + this.#early.factor * this.#bytesRead);
  }

  /** Call this for each decrypted chunk. One read from the network can have many of them. */
  noteInput(chunkBytes: number, bytesRead: number): void {
    if (bytesRead > this.#bytesRead) this.#early = undefined;
    if (this.#early !== undefined) {
      this.#early.bytes += chunkBytes;
      this.#reserve(this.bytes - this.#early.factor * chunkBytes);
    }
    this.#grow("read", Math.min(READ_BYTES, this.#early?.bytes ?? bytesRead - this.#bytesRead));
    this.#bytesRead = bytesRead;
  }

  release(): void {
    this.#reserve(0);
    this.#isReleased = true;
  }

  #grow(buffer: "read" | "write", bytes: number): void {
    const more = bytes - this.#largest[buffer];
    if (more <= 0) return;
    this.#largest[buffer] = bytes;
    this.#reserve(this.bytes + more);
  }

  #reserve(bytes: number): void {
    if (!this.#isReleased) this.#memory.reserve(this, (this.bytes = bytes));
  }
}

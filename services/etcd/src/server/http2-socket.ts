// Connects HTTP/2 to the socket of a client behind the gate.
//
// One write runs at a time. It has all frames that are ready when the current promises have run, such as the responses of a commit.
import { onInput } from "@quorate/server";
import { type ConnectionHost, Http2Connection } from "../http2/connection.ts";
import type { Client } from "./clients.ts";

/** The time for which a client may keep its socket after the connection is over, to read the last frames. */
const LINGER_MS = 2000;
/** The output after which a connection waits for a turn. Writes to a fast reader finish without an iteration of the event loop. */
const TURN_BYTES = 4 * 1024 * 1024;

export interface Http2SocketHost extends Pick<ConnectionHost, "onRequest"> {
  /** Called for an unexpected exception, which has closed the socket. */
  onDefect(error: unknown): void;
}

export class Http2Socket {
  readonly #client: Client;
  readonly #host: Http2SocketHost;
  readonly #connection: Http2Connection;
  #output: "idle" | "scheduled" | "writing" = "idle";
  #bytesInTurn = 0;
  #lingering: NodeJS.Timeout | undefined;

  constructor(client: Client, host: Http2SocketHost) {
    const { gated, socket } = (this.#client = client);
    this.#host = host;
    this.#connection = new Http2Connection({
      hold: (bytes) => gated.hold(bytes),
      // The gate can close the socket in the middle of a slice of input. Later calls of that slice would count nowhere.
      onRequest: (head, stream) => socket.destroyed || host.onRequest(head, stream),
      onOutput: () => this.#schedule(),
    });
    onInput(socket, (bytes) => this.#run(() => this.#connection.receive(bytes)));
    socket.resume().once("close", () => {
      clearTimeout(this.#lingering);
      this.#connection.close();
    });
  }

  goAway(): void {
    this.#run(() => this.#connection.goAway());
  }

  #schedule(): void {
    if (this.#output !== "idle") return;
    this.#output = "scheduled";
    process.nextTick(() => this.#run(() => this.#write()));
  }

  #write(): void {
    const { gated, socket } = this.#client;
    const bytes = this.#connection.takeOutput();
    this.#output = bytes.length === 0 ? "idle" : "writing";
    if (bytes.length > 0) {
      const { byteLength } = bytes.buffer;
      this.#bytesInTurn += bytes.length;
      if (this.#bytesInTurn > TURN_BYTES) this.#waitForTurn();
      socket.write(bytes, () => {
        gated.hold(-byteLength);
        this.#run(() => this.#write());
      });
      gated.hold(byteLength);
    } else if (this.#connection.isOver) {
      // The socket still reads, because closing it with unread input could discard the last frames.
      this.#connection.close();
      socket.end();
    }
  }

  /** Holds back the next write. It waits in the socket, so that the client does not look idle. */
  #waitForTurn(): void {
    const { gated, socket } = this.#client;
    this.#bytesInTurn = 0;
    socket.cork();
    void gated.nextTurn().then(() => socket.uncork());
  }

  #run(step: () => void): void {
    const { socket } = this.#client;
    if (socket.destroyed) return;
    try {
      step();
    } catch (error) {
      socket.destroy();
      this.#host.onDefect(error);
    }
    if (this.#connection.isOver) this.#lingering ??= setTimeout(() => socket.destroy(), LINGER_MS);
  }
}

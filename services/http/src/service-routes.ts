// Serves the routes of other services, within the limits of this server.
import type { GatedClient, Route, RouteSession, SignIn } from "@quorate/server";
import type { RawData, WebSocket } from "ws";
import type { Exchange, ServerContext } from "./exchange.ts";
import { memoryOfMessages } from "./limits.ts";
import { problem } from "./problem.ts";

/**
 * The maximum number of unanswered messages of one WebSocket. Beyond it, or beyond `PENDING_BYTES_MAX`, the server stops reading.
 */
const PENDING_MAX = 256;
const PENDING_BYTES_MAX = 2 * 1024 * 1024;

/** The WebSocket close codes (RFC 6455) that this module uses. */
const GOING_AWAY = 1001;
const INTERNAL_ERROR = 1011;
const REASON_LENGTH_MAX = 120;

export async function postToRoute(route: Route, exchange: Exchange): Promise<void> {
  // Accept only JSON, because HTML forms of any site can send other content types.
  if (exchange.contentType !== "application/json")
    throw problem("MEDIATYPE", "send the body as JSON, with Content-Type: application/json");
  const body = await exchange.body();
  const session = route.open(exchange.signIn, undefined, exchange.client);
  exchange.response.once("close", () => session.close());
  const answer = await session.answer(body.toString("utf8"));
  exchange.send(answer === undefined ? 204 : 200, "application/json", answer ?? "");
}

export class RouteClient {
  readonly #socket: WebSocket;
  readonly #server: ServerContext;
  readonly #reserve: (bytes: number) => void;
  readonly #user: string;
  readonly #session: RouteSession;
  /**
   * The messages that were received but not yet processed. They wait here while the WebSocket is at its limits for unanswered
   * messages or unsent answers.
   */
  readonly #received: Buffer[] = [];
  #pending = 0;
  #pendingBytes = 0;
  /** Whether a task that starts processing this WebSocket's received messages is waiting in the server's `WorkQueue`. */
  #isStarting = false;
  #isAlive = true;
  #isEnding = false;

  constructor(route: Route, socket: WebSocket, client: GatedClient, server: ServerContext, signIn: SignIn) {
    this.#socket = socket;
    this.#server = server;
    this.#user = signIn.user ?? "";
    this.#reserve = client.reservation();
    client.onOverload = () => this.terminate();
    this.#session = route.open(
      signIn,
      {
        send: (message) => this.#send(message),
        close: (reason) => this.#fail(reason),
      },
      client,
    );
    socket.on("message", (data) => this.#receive(data));
    socket.on("pong", () => {
      this.#isAlive = true;
    });
    socket.on("error", () => socket.terminate());
    socket.once("close", () => {
      this.#isEnding = true;
      this.#session.close();
    });
  }

  /**
   * Pings the client, or closes the socket if the client has neither answered the last ping nor read an answer. Called
   * periodically.
   */
  ping(): void {
    if (this.#isAlive) this.#socket.ping();
    else this.terminate();
    this.#isAlive = false;
  }

  /** Reads no more messages, and closes the socket when the pending ones are answered. */
  end(): void {
    this.#isEnding = true;
    this.#process();
  }

  terminate(): void {
    this.#received.length = 0;
    this.#socket.terminate();
  }

  #receive(data: RawData): void {
    this.#isAlive = true;
    // A client can keep sending while the socket closes, and nothing would process or count those messages.
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    if (!this.#isEnding) this.#received.push(Buffer.isBuffer(data) ? data : Buffer.concat(data as Buffer[]));
    this.#process();
  }

  #process(): void {
    const socket = this.#socket;
    if (socket.readyState !== socket.OPEN) return;
    if (!this.#isStarting && this.#mayStart()) {
      this.#isStarting = true;
      // Parsing a message can take long, so all sockets share the time of one turn of the event loop.
      this.#server.replica.connections.work.add(this.#startReceived(), { user: this.#user });
    }
    if (!this.#isStarting && this.#hasCapacity()) socket.resume();
    else socket.pause();
    if (this.#isEnding && this.#pending === 0) socket.close(GOING_AWAY, "this replica is stopping");
    this.#accountMemory();
  }

  *#startReceived(): Generator<undefined, void> {
    while (this.#mayStart()) {
      void this.#answer(this.#received.shift()!);
      if (this.#mayStart()) yield;
    }
    this.#isStarting = false;
    this.#process();
  }

  #mayStart(): boolean {
    return this.#received.length > 0 && this.#hasCapacity() && !this.#isEnding;
  }

  #hasCapacity(): boolean {
    const isReading = this.#socket.bufferedAmount < this.#server.limits.sendBufferBytesMax;
    return isReading && this.#pending < PENDING_MAX && this.#pendingBytes < PENDING_BYTES_MAX;
  }

  async #answer(message: Buffer): Promise<void> {
    this.#pending++;
    this.#pendingBytes += message.length;
    try {
      const answer = await this.#session.answer(message.toString("utf8"));
      if (answer !== undefined) this.#send(answer);
    } catch (error) {
      this.#server.logger.error(
        { server: "http", error: String(error), stack: (error as Error)?.stack },
        "a request failed",
      );
      this.#fail("the replica failed to handle a message; see its log");
    }
    this.#pending--;
    this.#pendingBytes -= message.length;
    this.#process();
  }

  #send(message: string): void {
    const socket = this.#socket;
    if (socket.readyState !== socket.OPEN) return;
    socket.send(message, () => {
      // A paused socket does not see the answers to pings.
      this.#isAlive ||= socket.isPaused;
      this.#process();
    });
    if (socket.bufferedAmount > this.#server.limits.responseBytesMax) {
      this.#server.refusals.add("unread-answers", {});
      this.terminate();
    } else this.#accountMemory();
  }

  #accountMemory(): void {
    this.#reserve(this.#socket.bufferedAmount + this.#pendingBytes + memoryOfMessages(this.#received));
  }

  #fail(reason: string): void {
    this.#socket.resume();
    this.#socket.close(INTERNAL_ERROR, reason.replace(/[^ -~]/g, "?").slice(0, REASON_LENGTH_MAX));
  }
}

// One WebSocket at `/v1/ws`: a connection whose commands are answered in order, with MULTI, EXEC and WATCH. Watches run at
// the same time.
//
// The server stops reading from a client that has too many unanswered commands or unread answers. Answers to commands that
// it has already read may still grow, up to a limit at which the client is disconnected.
import type { ChangeStreamEnd, ChangeStreamEvent, SocketRequest, SocketResponse } from "@quorate/client/api";
import { CommandError, parseUntrustedJson, type Reply, utf8 } from "@quorate/machine";
import type { GatedClient, SignIn } from "@quorate/server";
import { auditTo, Connection, type LocalOptions } from "@quorate/server";
import type { RawData, WebSocket } from "ws";
import { parseJson, type ServerContext } from "./exchange.ts";
import { keepSignedIn } from "./guard.ts";
import { jsonBytes } from "./json-bytes.ts";
import { memoryOfMessages } from "./limits.ts";
import { badRequest, HttpProblem, WRONG_SECRET } from "./problem.ts";
import { type FinishedCommand, prepareCommand, toAnswer } from "./run-commands.ts";
import { socketRequest } from "./schemas.ts";
import type { Watch } from "./watches.ts";

/** The limits on the number and the size of the unanswered commands of one WebSocket. Beyond them, the server stops reading. */
const PENDING = { pendingMax: 256, pendingBytesMax: 2 * 1024 * 1024 };

/** The WebSocket close codes (RFC 6455) that this module uses. */
const GOING_AWAY = 1001;
const UNSUPPORTED_DATA = 1003;
const INVALID_DATA = 1007;
const POLICY_VIOLATION = 1008;
const INTERNAL_ERROR = 1011;

/**
 * The options for requests that the server answers itself, without the state machine, such as a sign-in. Such a request is
 * answered in order with the connection's commands, and later commands wait until it has its answer.
 */
const IN_ORDER: LocalOptions = { when: "answered", inTransaction: "run" };

/** A watch that the client has requested. `watch` is undefined until the first revision of the watch is known. */
interface OpenWatch {
  watch: Watch | undefined;
}

type WatchRequest = Extract<SocketRequest, { kind: "watch" }>;

const OK: Reply = { kind: "simple", text: "OK" };

export class ClientSocket {
  readonly #socket: WebSocket;
  readonly #server: ServerContext;
  readonly #reserve: (bytes: number) => void;
  readonly #connection: Connection;
  readonly #watches = new Map<number, OpenWatch>();
  /**
   * The messages that were received but not yet processed. They wait here while the WebSocket is at its limits for unanswered
   * commands or unsent answers.
   */
  #received: Buffer[] = [];
  #isProcessing = false;
  /** Whether a stranger's `auth` is unanswered. Commands behind it would fill the small part of the account for strangers. */
  #isSigningIn = false;
  /** Whether the client has answered the last ping, or has sent anything since that ping. */
  #isAlive = true;
  /** Time at which the send buffer became full. */
  #blockedAt: number | undefined;
  #isEnding = false;
  /** Stops the checks that close this WebSocket when its current sign-in is no longer valid. */
  #endSignIn: () => void;

  constructor(socket: WebSocket, client: GatedClient, server: ServerContext, signIn: SignIn, endSignIn: () => void) {
    this.#endSignIn = endSignIn;
    this.#socket = socket;
    this.#server = server;
    this.#reserve = client.reservation();
    client.onOverload = () => this.#drop();
    this.#connection = new Connection({
      replica: server.replica,
      access: server.access,
      audit: auditTo(server.logger, { server: "http", remote: client.host }),
      client,
      limits: PENDING,
      deadlineMs: server.limits.deadlineMs,
      onBroken: () => this.#closeBroken(),
      onPauseEnd: () => this.#process(),
      onDefect: (error) => this.#fail(error),
    });
    this.#connection.signedIn = signIn;
    socket.on("message", (data, isBinary) => this.#receive(data, isBinary));
    socket.on("pong", () => {
      this.#isAlive = true;
    });
    socket.on("error", () => socket.terminate());
    socket.once("close", () => this.#release());
    const signInTimer = setTimeout(() => {
      if (!this.#connection.isAllowedIn) socket.close(POLICY_VIOLATION, "not signed in");
    }, server.limits.headTimeoutMs).unref();
    socket.once("close", () => clearTimeout(signInTimer));
  }

  /** Pings the client, or closes the socket if the client has not answered the last ping or reads nothing. Called periodically. */
  ping(): void {
    const isStuck = this.#blockedAt !== undefined && performance.now() - this.#blockedAt > this.#server.limits.slowMs;
    if (!this.#isAlive || isStuck) {
      this.#socket.terminate();
      return;
    }
    this.#isAlive = false;
    this.#socket.ping();
  }

  /** Reads no more messages, and closes the socket when the pending commands are answered. */
  end(): void {
    this.#isEnding = true;
    this.#received = [];
    if (this.#connection.pendingCount > 0) this.#socket.pause();
    else {
      // The client's close frame must be read.
      this.#socket.resume();
      this.#socket.close(GOING_AWAY, "this replica is stopping");
    }
  }

  terminate(): void {
    this.#socket.terminate();
  }

  #receive(data: RawData, isBinary: boolean): void {
    this.#isAlive = true;
    // A client can keep sending while the socket closes, and nothing would process or count those messages.
    if (this.#isEnding || this.#socket.readyState !== this.#socket.OPEN) return;
    if (isBinary) {
      this.#socket.close(UNSUPPORTED_DATA, "messages must be JSON text");
      return;
    }
    this.#received.push(Buffer.isBuffer(data) ? data : Buffer.concat(data as Buffer[]));
    this.#updatePressure();
  }

  /** Processes received messages while the limits allow it, then resumes or pauses reading. */
  #process(): void {
    if (this.#isProcessing) return;
    if (this.#received.length > 0 && this.#hasCapacity()) {
      this.#isProcessing = true;
      // Parsing a message can take long, so all sockets share the time of one turn of the event loop.
      this.#server.replica.connections.work.add(this.#processReceived(), { user: this.#connection.actor });
    }
    this.#updateReading();
  }

  *#processReceived(): Generator<undefined, void> {
    while (this.#received.length > 0 && this.#hasCapacity()) {
      try {
        this.#processMessage(this.#received.shift()!);
      } catch (error) {
        // An error that reached the shared queue would end the replica.
        this.#fail(error);
      }
      if (this.#received.length > 0) yield;
    }
    this.#isProcessing = false;
    this.#updateReading();
    this.#accountMemory();
  }

  #updateReading(): void {
    const isOpen = this.#socket.readyState === this.#socket.OPEN;
    if (this.#isEnding && isOpen) return;
    // A closing socket must read the client's close frame.
    if (!isOpen || (!this.#isProcessing && this.#hasCapacity())) this.#socket.resume();
    else this.#socket.pause();
  }

  /**
   * Whether the socket may process more messages. A paused socket resumes only well below the limits, so that it does not pause
   * and resume with every message.
   */
  #hasCapacity(): boolean {
    if (this.#isEnding || this.#isSigningIn || this.#socket.readyState !== this.#socket.OPEN) return false;
    const { bufferedAmount, isPaused } = this.#socket;
    const { sendBufferBytesMax } = this.#server.limits;
    return isPaused
      ? bufferedAmount * 2 <= sendBufferBytesMax && this.#connection.hasRoom
      : bufferedAmount < sendBufferBytesMax && !this.#connection.isFull;
  }

  #processMessage(bytes: Buffer): void {
    try {
      this.#execute(parseJson(bytes, socketRequest), bytes);
    } catch (error) {
      if (!(error instanceof HttpProblem)) throw error;
      this.#refuse(bytes, error);
    }
  }

  #execute(request: SocketRequest, message: Buffer): void {
    switch (request.kind) {
      case "command":
        this.#runCommand(request);
        break;
      case "auth":
        this.#isSigningIn = !this.#connection.isAllowedIn;
        this.#runLocal(
          request.id,
          message,
          () => this.#signIn(request.user, request.secret),
          () => (this.#isSigningIn = false),
        );
        break;
      case "watch":
        this.#openWatch(request, message);
        break;
      case "unwatch":
        this.#closeWatch(request.id);
        break;
      default:
        request satisfies never;
    }
  }

  #openWatch(request: WatchRequest, message: Buffer): void {
    const { id, key, prefix } = request;
    const { socketWatchesMax } = this.#server.limits;
    if (key !== undefined && prefix !== undefined)
      throw badRequest("key and prefix exclude each other; send one of them");
    if (this.#watches.has(id)) throw badRequest(`watch ${id} is already open; use another id, or unwatch it first`);
    if (this.#watches.size >= socketWatchesMax)
      throw badRequest(`this WebSocket has ${socketWatchesMax} watches; unwatch one, or open another WebSocket`);
    const open: OpenWatch = { watch: undefined };
    this.#watches.set(id, open);
    // The watch starts after all earlier commands, so it does not report the client's own earlier writes.
    const start = (): void => {
      this.#startWatch(request, open).catch((error: unknown) => this.#fail(error));
      this.#updatePressure();
    };
    this.#connection.local(() => OK, start, IN_ORDER, [message]);
  }

  #closeWatch(id: number): void {
    this.#watches.get(id)?.watch?.stop();
    this.#watches.delete(id);
  }

  #runCommand(request: Extract<SocketRequest, { kind: "command" }>): void {
    const { id } = request;
    const { words, options } = prepareCommand(request, this.#server.replica.now());
    const numbered = options.session !== undefined;
    this.#connection.run(words, (reply, _, index) => this.#answer(id, { reply, index, numbered }), options);
  }

  /**
   * Answers the request `id` in the server, without running a command of the state machine. `make` produces the reply, which is
   * sent in order with the other replies. Until then, the request's bytes (`message`) count against the memory limits, because
   * `make` holds references to parts of them.
   */
  #runLocal(id: number, message: Buffer, make: () => Reply | Promise<Reply>, onAnswer?: () => void): void {
    const answer = (reply: Reply, _: unknown, index: number): void => {
      onAnswer?.();
      this.#answer(id, { reply, index, numbered: false });
    };
    this.#connection.local(make, answer, IN_ORDER, [message]);
  }

  async #signIn(user: string | undefined, secret: string): Promise<Reply> {
    try {
      const isSignedIn = await this.#connection.signIn(user, secret);
      if (!isSignedIn) return { kind: "error", text: `WRONGPASS ${WRONG_SECRET}` };
      const server = this.#server;
      this.#endSignIn();
      this.#endSignIn = keepSignedIn(this.#socket, server, this.#connection.user, () =>
        server.access.signIn(user, secret),
      );
      return OK;
    } catch (error) {
      if (error instanceof CommandError) return { kind: "error", text: error.reply };
      throw error;
    }
  }

  async #startWatch({ id, from, key, prefix, values }: WatchRequest, open: OpenWatch): Promise<void> {
    const { watches, limits } = this.#server;
    const { actor: user, signedIn } = this.#connection;
    const isOpen = (): boolean => this.#watches.get(id) === open;
    const send = (event: ChangeStreamEvent | ChangeStreamEnd): boolean => {
      this.#send({ id, kind: "watch", event });
      if (event.kind === "end" && isOpen()) this.#watches.delete(id);
      return this.#socket.bufferedAmount < limits.sendBufferBytesMax;
    };
    const filter = {
      key: key === undefined ? undefined : utf8(key),
      prefix: prefix === undefined ? undefined : utf8(prefix),
      values,
    };
    const refusal = this.#connection.signInRefusal;
    const start: number | ChangeStreamEnd =
      refusal === undefined
        ? await watches.findStart(user, from, filter)
        : { kind: "end", code: "not-allowed", message: refusal };
    if (!isOpen()) return;
    if (typeof start !== "number") {
      send(start);
      return;
    }
    // Pings already show that the connection works, so a watch needs no heartbeats.
    open.watch = watches.watch(start, signedIn, filter, { send, heartbeat() {}, end: send });
    if (!isOpen()) open.watch.stop();
  }

  /**
   * Sends an error answer for an invalid message, with the `id` of that message. If the message has no ID, closes the WebSocket
   * instead.
   */
  #refuse(message: Buffer, { problem }: HttpProblem): void {
    const id = idOf(message);
    // `close` throws if the reason has more than 123 bytes, and the detail can quote the message.
    if (id === undefined) this.#socket.close(INVALID_DATA, problem.detail.slice(0, 100).replace(/[^ -~]/g, "?"));
    else this.#runLocal(id, message, () => ({ kind: "error", text: utf8(`${problem.code} ${problem.detail}`) }));
  }

  #fail(error: unknown): void {
    this.#server.logger.error(
      { server: "http", route: "/v1/ws", error: String(error), stack: (error as Error)?.stack },
      "a WebSocket failed",
    );
    this.#socket.close(INTERNAL_ERROR, "internal error; see the replica's log");
  }

  #answer(id: number, finished: FinishedCommand): void {
    this.#send({ id, kind: "answer", ...toAnswer(finished) });
    if (this.#isEnding && this.#connection.pendingCount === 0) this.end();
  }

  #send(response: SocketResponse): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    const bytes = jsonBytes(response, this.#server.limits.responseBytesMax - this.#socket.bufferedAmount);
    if (bytes === undefined) {
      this.#server.refusals.add("unread-answers", { route: "/v1/ws" });
      this.#drop();
      return;
    }
    this.#socket.send(bytes, { binary: false }, () => this.#updatePressure());
    this.#updatePressure();
  }

  /**
   * Applies backpressure. It pauses or resumes the reading of messages, and resumes the watches once the send buffer has room
   * again. It also reports the memory that this WebSocket uses.
   */
  #updatePressure(): void {
    this.#process();
    this.#accountMemory();
    const { bufferedAmount } = this.#socket;
    const { sendBufferBytesMax } = this.#server.limits;
    if (bufferedAmount >= sendBufferBytesMax) this.#blockedAt ??= performance.now();
    else if (bufferedAmount * 2 <= sendBufferBytesMax) {
      if (this.#blockedAt === undefined) return;
      this.#blockedAt = undefined;
      for (const { watch } of this.#watches.values()) watch?.resume();
    }
  }

  /**
   * Closes the WebSocket when the server can no longer guarantee that its commands are applied in order. The client must not
   * continue on this WebSocket, because later commands may have been applied without an earlier one.
   */
  #closeBroken(): void {
    this.#connection.close();
    this.#socket.close(INTERNAL_ERROR, "the order of commands is lost; open another WebSocket");
  }

  /**
   * Drops the connection of a client that holds too much memory or does not read its answers. It skips the closing handshake of
   * WebSocket, because a client that does not read would not read the close frame either.
   */
  #drop(): void {
    this.#socket.terminate();
    this.#release();
  }

  #accountMemory(): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return;
    const receivedBytes = memoryOfMessages(this.#received);
    this.#reserve(this.#socket.bufferedAmount + this.#connection.heldBytes + receivedBytes);
  }

  /** Releases the connection, the memory and the watches of this socket. May be called twice. */
  #release(): void {
    this.#connection.close();
    this.#reserve(0);
    this.#received = [];
    for (const { watch } of this.#watches.values()) watch?.stop();
    this.#watches.clear();
  }
}

/** The id of an invalid message, if it has one. */
function idOf(bytes: Buffer): number | undefined {
  try {
    const { id } = parseUntrustedJson(bytes.toString("utf8")) as { readonly id?: unknown };
    return typeof id === "number" && Number.isSafeInteger(id) && id >= 0 ? id : undefined;
  } catch {
    return undefined;
  }
}

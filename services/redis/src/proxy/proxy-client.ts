// One client of the proxy. It moves bytes between the client and its link, and replaces the link when that fails.
import type { Socket } from "node:net";
import type { ByteString } from "@quorate/machine";
import {
  ChunkQueue,
  type ClientMemory,
  joinUnreadChunks,
  type Logger,
  type MemoryUser,
  onInput,
} from "@quorate/server";
import { FRAME, type FrameType, PART } from "../server/links/proxy-protocol.ts";
import { error } from "../server/replies.ts";
import { RequestParser } from "../server/request-parser.ts";
import { writeReply } from "../server/resp-writer.ts";
import type { Cluster } from "./cluster.ts";
import { instruction, Link, type LinkListener, setPaused } from "./link.ts";
import type { Replica } from "./replica.ts";
import { Requests } from "./requests.ts";
import type { Shortages } from "./shortages.ts";

const BACKOFF_MS_MIN = 10;
/** The size of unread replies above which the proxy stops reading from the link. */
const UNSENT_BYTES_MAX = 1024 * 1024;
/** How long a client has to close its side of the connection after it has got all replies. */
const LINGER_MS = 1000;
const LOST_SESSION = "the proxy has lost its session";

export interface ProxyCounts {
  replies: number;
  switches: number;
  /** The number of requests that the proxy has answered with an error of its own. */
  givenUp: number;
}

export interface ProxyHost {
  readonly cluster: Cluster;
  readonly shortages: Shortages;
  readonly memory: ClientMemory;
  readonly counts: ProxyCounts;
  readonly logger: Logger;
  closed(client: ProxyClient): void;
}

export class ProxyClient implements LinkListener {
  readonly #socket: Socket;
  readonly #host: ProxyHost;
  readonly #input = new ChunkQueue();
  readonly #parser: RequestParser;
  readonly #requests: Requests;
  readonly #account: MemoryUser = {
    disconnect: () => {
      const { remoteAddress: host, remotePort: port } = this.#socket;
      this.#host.logger.warn({ host, port }, "closed the client with the largest buffers, because the memory is full");
      this.disconnect();
    },
  };
  #link: Link | undefined;
  /** `new`: no request has arrived yet. `finished`: only the last output remains. */
  #phase: "new" | "linking" | "served" | "finished" = "new";
  /** The time since the client's input has ended, or since the last reply after that. Its received requests still run. */
  #endedMs: number | undefined;
  /** Whether the client has closed its side. It may repeat its requests on a new connection, so they must not outlast a failure. */
  #hasClosed = false;
  /** Whether the last link that has ended had another reason than a limit of the session. */
  #hasLinkFailed = false;
  #output = "";
  #isPinned = false;
  /** The number of links that have ended since the last progress, and of the open ones among them that the proxy has left. */
  #failures = 0;
  #departures = 0;
  readonly #failuresAt = new Map<Replica, number>();
  /** How long the oldest request or a subscriber has waited for a replica, and how long the current link has worked without a reply. */
  #waitedMs = 0;
  #workedMs = 0;
  #backoff: NodeJS.Timeout | undefined;

  constructor(socket: Socket, host: ProxyHost) {
    this.#socket = socket;
    this.#host = host;
    this.#parser = new RequestParser(host.cluster.requestLimits);
    this.#requests = new Requests(host.cluster, host.shortages);
    onInput(socket, (bytes) => {
      if (this.#endedMs !== undefined) return;
      this.#input.add(bytes, this.#requests.isFull);
      this.#advance();
    });
    joinUnreadChunks(socket);
    socket.on("drain", () => this.#advance());
    socket.on("end", () => this.#inputEnded());
    // `close` follows every error.
    socket.on("error", () => {});
    socket.on("close", () => (this.#phase === "finished" ? this.disconnect() : this.#inputEnded()));
  }

  /** Reads no more requests, and closes the connection when the received ones are answered. */
  drain(): void {
    if (this.#endedMs === undefined && this.#link?.isRestored === true) this.#link.write(instruction("END"));
    this.#endedMs ??= 0;
    this.#advance();
  }

  disconnect(): void {
    this.#socket.destroy();
    this.#finish();
    this.#host.memory.reserve(this.#account, 0);
    this.#host.closed(this);
  }

  frame(type: FrameType, content: ByteString): void {
    switch (type) {
      case FRAME.reply:
        this.#requests.answered();
        this.#output += content;
        this.#host.counts.replies++;
        this.#noteProgress();
        this.#endedMs &&= 0;
        if (this.#host.cluster.takeMembersTurn()) this.#link!.write(instruction("MEMBERS"));
        break;
      case FRAME.push:
        this.#output += content;
        break;
      case FRAME.keep:
      case FRAME.forget:
        this.#requests.state.prepare(type, content);
        break;
      case FRAME.pinned:
        this.#isPinned = content === "1";
        break;
      case FRAME.restored:
        this.#phase = "served";
        if (this.#requests.count === 0) this.#waitedMs = 0;
        if (this.#endedMs !== undefined) this.#link!.write(instruction("END"));
        break;
      case FRAME.attached:
        if (!this.#requests.attached(content)) this.#giveUp(LOST_SESSION);
        break;
      case FRAME.shortage:
        if (!this.#requests.awaitSession()) this.#giveUp(LOST_SESSION);
        break;
      case FRAME.members:
        this.#host.cluster.learn(content.split(" "));
        break;
      case FRAME.leave:
        this.#switch(false, content === "1");
        break;
      case FRAME.beat:
        break;
      default:
        throw new Error(`a frame has the unknown type ${JSON.stringify(type satisfies never)}`);
    }
  }

  received(): void {
    this.#advance();
  }

  refused(text: ByteString): void {
    if (this.#phase === "served" || this.#host.cluster.hasUntried(this.#failuresAt, this.#link!.replica))
      this.#switch(false);
    else this.#finish(text);
  }

  failed(cause: unknown): void {
    this.#host.logger.error(
      { replica: this.#link?.replica.name, cause },
      "a replica broke the protocol; use the same version",
    );
    this.#finish();
  }

  ended(isOnPurpose: boolean): void {
    if (isOnPurpose) this.#finish();
    else this.#switch(this.#link!.replica.hasFailed);
    this.#advance();
  }

  check(): void {
    const { checkMs, waitMs } = this.#host.cluster.limits;
    const link = this.#link;
    if (this.#hasClosed && link === undefined && this.#host.cluster.hasOutage) this.#finish();
    const isServed = link === undefined ? this.#host.cluster.isPacing(this.#open) : this.#checkLink(link);
    const missesMessages = link?.isRestored !== true && this.#requests.state.isListening && this.#host.cluster.isReady;
    if (!isServed && this.#phase !== "finished" && (this.#requests.count > 0 || missesMessages))
      this.#waitedMs += checkMs;
    const missing = this.#requests.lacksSession ? "free session" : "replica with a quorum";
    if (this.#waitedMs >= waitMs) this.#giveUp(`the proxy has found no ${missing} for ${waitMs} ms`);
    if (this.#requests.check() || !isServed) this.#advance();
    if (this.#endedMs !== undefined && (this.#endedMs += checkMs) > 2 * waitMs) this.disconnect();
  }

  #inputEnded(): void {
    this.#hasClosed = true;
    const isAfterFailure = this.#phase === "served" && this.#hasLinkFailed;
    const isInFailure = this.#link?.isRestored !== true && (isAfterFailure || this.#host.cluster.hasOutage);
    if (isInFailure) this.#finish();
    else this.drain();
  }

  /** Leaves a link if another one would be better. Returns whether the link serves the requests. */
  #checkLink(link: Link): boolean {
    const [{ cluster }, { replica }, requests] = [this.#host, link, this.#requests];
    const { checkMs, patienceMs } = cluster.limits;
    const expectsInput = (requests.count > 0 || !link.isRestored) && !this.#socket.writableNeedDrain;
    if (expectsInput && !replica.hasFailed) link.silentMs += checkMs;
    const leaves = replica.isFailing && replica.unreadyMs >= this.#graceMs(link) && cluster.isReady;
    if (leaves && link.isRestored && requests.count > 0) this.#departures++;
    if (leaves || link.silentMs >= this.#silentMsMax(link)) this.#switch(replica.hasFailed);
    if (link !== this.#link || !link.isRestored || replica.state !== "ready" || requests.isAttaching) return false;
    // A replica ends other waits earlier, so a request that waits this long waits for a key.
    if (link.silentMs < patienceMs / 2 && (this.#workedMs += checkMs) >= patienceMs) {
      this.#noteProgress();
      requests.acquit();
    }
    return true;
  }

  /** A ready replica may accept no connection, for example in a flood. A new link has sent no request, so leaving it costs little. */
  #silentMsMax({ isRestored, replica }: Link): number {
    const { cluster } = this.#host;
    const { patienceMs, silenceMs } = cluster.limits;
    const mayLeave = !isRestored && !this.#hasClosed && cluster.hasUntried(this.#failuresAt, replica);
    return mayLeave ? Math.min(patienceMs, silenceMs * 2 ** (1 + this.#failures)) : patienceMs;
  }

  /** Returns how long a link stays at a replica that is not ready. That replica may only be busy, perhaps with these requests. */
  #graceMs({ isRestored }: Link): number {
    const [{ patienceMs, silenceMs }, requests] = [this.#host.cluster.limits, this.#requests];
    if (!isRestored) return 0;
    // Thousands of idle clients that switch at once would make the next replica slow too.
    const isIdle = requests.count === 0 && !requests.state.isListening;
    const causesError = this.#isPinned || requests.hasSuspect;
    return isIdle || causesError ? patienceMs : Math.min(patienceMs, silenceMs * (2 ** this.#departures - 1));
  }

  #noteProgress(): void {
    if (this.#failures > 0) this.#failuresAt.clear();
    this.#failures = 0;
    this.#departures = 0;
    this.#waitedMs = 0;
    this.#workedMs = 0;
  }

  /** Moves all bytes that can move now, and applies backpressure to both sides. */
  #advance(): void {
    if (this.#phase === "finished") return;
    const [socket, input, parser, requests] = [this.#socket, this.#input, this.#parser, this.#requests];
    if (this.#output !== "" && socket.writable) socket.write(this.#output, "latin1");
    this.#output = "";
    while (!requests.isFull) {
      const words = parser.next();
      if (words !== undefined) requests.add(words);
      else if (input.bytes > 0) parser.push(input.take(Infinity));
      else break;
    }
    if (requests.count === 0 && (this.#endedMs !== undefined || parser.error !== undefined)) {
      this.#finish(parser.error === undefined ? "" : writeReply(error(`ERR ${parser.error}`), 2));
      return;
    }
    if (this.#phase === "new" && requests.count > 0) {
      this.#phase = "linking";
      this.#host.cluster.request(this.#open, this.#failuresAt);
    }
    const link = this.#link;
    if (link?.isRestored === true) link.write(requests.takeOutput());
    const awaitsClient = socket.writableLength > UNSENT_BYTES_MAX;
    link?.setPaused(awaitsClient);
    // A client that writes a whole pipeline before it reads would wait for the proxy in turn.
    setPaused(socket, requests.isFull && !awaitsClient);
    this.#host.memory.reserve(
      this.#account,
      input.bytes + parser.heldBytes + requests.heldBytes + socket.writableLength + (link?.heldBytes ?? 0),
    );
  }

  readonly #open = (replica: Replica): void => {
    this.#link = new Link(this.#host.cluster, replica, this.#requests.state.restore(), this);
  };

  #switch(hasReplicaFailed: boolean, isForLimit = false): void {
    this.#hasLinkFailed = !isForLimit;
    if (this.#isPinned || (this.#hasClosed && this.#hasLinkFailed)) {
      this.#finish();
      return;
    }
    const { cluster, counts } = this.#host;
    if (this.#link?.isRestored === true) {
      counts.switches++;
      this.#output += this.#requests.state.get(PART.farewell);
    }
    const replica = this.#link?.replica;
    if (replica !== undefined) this.#failuresAt.set(replica, 1 + (this.#failuresAt.get(replica) ?? 0));
    this.#unlink();
    this.#requests.linkEnded(hasReplicaFailed);
    const backoffMs = Math.min(cluster.limits.backoffMs, BACKOFF_MS_MIN * 2 ** this.#failures++);
    this.#backoff = setTimeout(
      () => cluster.request(this.#open, this.#failuresAt),
      (backoffMs * (1 + Math.random())) / 2,
    );
  }

  #giveUp(why: string): void {
    this.#switch(false);
    this.#noteProgress();
    this.#host.counts.givenUp += this.#requests.count;
    const { errors, mayContinue } = this.#requests.giveUp(why);
    // A subscriber without a request would not learn of the failure otherwise.
    if (mayContinue && errors !== "") this.#output += errors;
    else this.#finish(errors);
  }

  #unlink(): void {
    this.#link?.close();
    this.#link = undefined;
    this.#workedMs = 0;
    clearTimeout(this.#backoff);
    this.#host.cluster.cancel(this.#open);
  }

  /** Closes the connection after the last output. Unread input would reset the connection, so it is read and dropped. */
  #finish(last: ByteString = ""): void {
    if (this.#phase === "finished") return;
    this.#phase = "finished";
    this.#endedMs = 0;
    this.#link?.write(this.#requests.release());
    this.#unlink();
    const socket = this.#socket;
    if (socket.destroyed) this.disconnect();
    else
      socket.resume().end(this.#output + last, "latin1", () => setTimeout(() => socket.destroy(), LINGER_MS).unref());
  }
}

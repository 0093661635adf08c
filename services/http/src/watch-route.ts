// `/v1/watch`: changes as server-sent events. A client resumes with the id of the last event, on any replica.
import type { ChangeStreamEnd, ChangeStreamEvent } from "@quorate/client/api";
import { byteString } from "@quorate/machine";
import type { Exchange } from "./exchange.ts";
import { badRequest, type HttpProblem, problem } from "./problem.ts";
import type { WatchSink } from "./watches.ts";

/** How long a client has to read the end of its stream before the connection is cut. */
const END_TIMEOUT_MS = 2000;

export async function getWatch(exchange: Exchange): Promise<void> {
  const { watches, limits } = exchange.server;
  const { response } = exchange;
  const user = exchange.signIn.user ?? "";
  const key = exchange.queryBytes("key");
  const prefix = exchange.queryBytes("prefix");
  if (key !== undefined && prefix !== undefined)
    throw badRequest("key and prefix exclude each other; send one of them");
  // A browser that reconnects repeats the original URL; only the header has the new position.
  const from = exchange.headerWhole("Last-Event-ID", 1) ?? exchange.queryWhole("from", 1);
  const filter = {
    key: key && byteString(key),
    prefix: prefix && byteString(prefix),
    values: exchange.queryFlag("values"),
  };
  const start = await watches.findStart(user, from, filter);
  if (typeof start !== "number") throw problemOfEnd(start);
  if (response.destroyed) return;
  exchange.beginStream("text/event-stream");
  response.socket?.setNoDelay(true);
  const sink = new EventStream(exchange, limits.sendBufferBytesMax);
  const watch = watches.watch(start, exchange.signIn, filter, sink);
  response.on("drain", () => {
    exchange.reserveMemory(response.writableLength);
    watch.resume();
  });
  response.once("close", () => watch.stop());
}

class EventStream implements WatchSink {
  readonly #exchange: Exchange;
  readonly #bufferMax: number;

  constructor(exchange: Exchange, bufferMax: number) {
    this.#exchange = exchange;
    this.#bufferMax = bufferMax;
  }

  send(event: ChangeStreamEvent): boolean {
    const data = this.#exchange.encode(event);
    if (data === undefined) return false;
    return this.#write(Buffer.concat([Buffer.from(`id: ${event.next}\ndata: `), data, Buffer.from("\n\n")]));
  }

  heartbeat(): void {
    this.#write(":\n\n");
  }

  end(end: ChangeStreamEnd): void {
    const { response } = this.#exchange;
    response.end(`event: end\ndata: ${JSON.stringify(end)}\n\n`);
    setTimeout(() => response.destroy(), END_TIMEOUT_MS).unref();
  }

  #write(text: string | Buffer): boolean {
    // `drain` follows only if the write has filled Node's own buffer, which is smaller than `#bufferMax`.
    const { response } = this.#exchange;
    const hasRoom = response.write(text);
    this.#exchange.reserveMemory(response.writableLength);
    return hasRoom || response.writableLength < this.#bufferMax;
  }
}

/**
 * Converts the reason why a watch cannot start to an HTTP error. The server sends an error instead of a stream that ends
 * immediately, because browsers reconnect after a stream ends, but not after an HTTP error.
 */
function problemOfEnd({ code, message }: ChangeStreamEnd): HttpProblem {
  switch (code) {
    case "compacted":
      return problem("COMPACTED", message);
    case "gap":
      return problem("GAP", message);
    case "not-allowed":
      return problem(message.startsWith("NOAUTH") ? "NOAUTH" : "NOPERM", message.replace(/^[A-Z]+ /, ""));
    default:
      return problem("NOQUORUM", message);
  }
}

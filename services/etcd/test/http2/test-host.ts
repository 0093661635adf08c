import { type ConnectionHost, Http2Connection } from "../../src/http2/connection.ts";
import { encodeHeaders } from "../../src/http2/hpack.ts";
import type { StreamListener } from "../../src/http2/stream.ts";
import { framesIn, join, type Part, type RawFrame } from "./raw-frames.ts";

export const OK = encodeHeaders({ ":status": "200" });
export const IGNORE: StreamListener = { onData() {}, onEnd() {}, onSent() {}, onClose() {} };

/** Runs a connection without a socket. It takes output only after the connection has announced some. */
export class TestHost {
  heldBytes = 0;
  readonly connection: Http2Connection;
  #hasOutput = false;

  constructor(onRequest: ConnectionHost["onRequest"] = () => {}) {
    this.connection = new Http2Connection({
      hold: (bytes) => (this.heldBytes += bytes),
      onOutput: () => (this.#hasOutput = true),
      onRequest,
    });
  }

  /** Passes input to the connection, and then overwrites it. */
  send(...parts: readonly Part[]): void {
    const bytes = join(...parts);
    this.connection.receive(bytes);
    bytes.fill(0);
  }

  takeOutput(): Buffer {
    const batches: Buffer[] = [];
    while (this.#hasOutput) {
      const batch = this.connection.takeOutput();
      batches.push(batch);
      this.#hasOutput = batch.length > 0;
    }
    return Buffer.concat(batches);
  }

  exchange(...parts: readonly Part[]): RawFrame[] {
    this.send(...parts);
    return framesIn(this.takeOutput());
  }
}

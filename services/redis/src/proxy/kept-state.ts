// The state of a client's connection after its last answered request, as the replicas have described it.
import { ByteMap, type ByteString, copyOf, Unpacker } from "@quorate/machine";
import { FRAME, type FrameType, PART } from "../server/links/proxy-protocol.ts";

/** The estimated memory overhead of a part. */
const PART_BYTES = 100;

export class KeptState {
  bytes = 0;
  readonly #parts = new ByteMap<ByteString>();
  #changes: (readonly [FrameType, ByteString])[] = [];

  /** Whether the client waits for messages or invalidations. */
  get isListening(): boolean {
    return this.#parts.has(PART.farewell) || this.isSubscribed;
  }

  get isSubscribed(): boolean {
    for (const part of this.#parts.keys()) if (part.startsWith(PART.subscription)) return true;
    return false;
  }

  /** The user that the sign-in names. A token alone names none. */
  get user(): string | undefined {
    const name = /^\*3\r\n\$4\r\nAUTH\r\n\$\d+\r\n(.*)\r\n/.exec(this.get(PART.signIn))?.[1];
    return name === undefined ? undefined : copyOf(name);
  }

  get(part: string): ByteString {
    return this.#parts.get(part) ?? "";
  }

  /** Returns the commands that restore the connection on a new link. Changes without a reply are dropped. */
  restore(): ByteString {
    this.#changes = [];
    const parts = [...this.#parts.keys()].filter((part) => part !== PART.farewell);
    return parts
      .sort()
      .map((part) => this.get(part))
      .join("");
  }

  prepare(type: FrameType, content: ByteString): void {
    this.#changes.push([type, content]);
  }

  /** Applies the changes that have preceded the reply to a request. */
  commit(request: ByteString): void {
    if (this.#changes.length === 0) return;
    for (const [type, content] of this.#changes.splice(0)) {
      const [part = "", added = request] = type === FRAME.keep ? new Unpacker(content).list().map(copyOf) : [content];
      this.bytes -= this.#sizeOf(part);
      if (type === FRAME.keep) this.#parts.set(part, this.get(part) + added);
      else this.#parts.delete(part);
      this.bytes += this.#sizeOf(part);
    }
  }

  #sizeOf(part: string): number {
    return this.#parts.has(part) ? PART_BYTES + part.length + this.get(part).length : 0;
  }
}

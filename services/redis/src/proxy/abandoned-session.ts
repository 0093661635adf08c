// Ends the session of a client that has gone with unanswered writes. Their attempts may still wait in the network or in a replica,
// and could overwrite what the application writes on its next connection.
import type { ByteString } from "@quorate/machine";
import { FRAME, type FrameType, SESSION_MS } from "../server/links/proxy-protocol.ts";
import type { ProxyHost, ProxyTask } from "./host.ts";
import { instruction } from "./link.ts";
import type { OpenSession } from "./requests.ts";
import { type LinkUser, Switcher } from "./switcher.ts";

export class AbandonedSession implements LinkUser, ProxyTask {
  readonly lane = "busy";
  readonly #session: OpenSession;
  readonly #host: ProxyHost;
  readonly #switcher: Switcher;
  #ageMs = 0;

  constructor(session: OpenSession, host: ProxyHost) {
    this.#session = session;
    this.#host = host;
    this.#switcher = new Switcher(host.cluster, this);
  }

  start(): void {
    this.#switcher.start();
    this.#host.memory.reserve(this, this.#session.signIn.length);
  }

  check(): void {
    this.#ageMs += this.#host.cluster.limits.checkMs;
    // By then, the session has timed out.
    if (this.#ageMs > SESSION_MS) this.disconnect();
    else if (this.#switcher.check({ hasRequests: true, isReading: true, survivesSwitch: true }))
      this.#switcher.switch();
  }

  disconnect(): void {
    this.#switcher.close();
    this.#host.memory.reserve(this, 0);
    this.#host.closed(this);
  }

  restoring(): ByteString {
    return this.#session.signIn;
  }

  prefersToStay(): boolean {
    return false;
  }

  frame(type: FrameType): void {
    const link = this.#switcher.link!;
    const { generation, id } = this.#session;
    if (type === FRAME.restored) link.write(instruction("ATTACH", id, generation + 1));
    else if (type === FRAME.leave) this.#switcher.switch();
    else if (type === FRAME.attached) {
      link.write(instruction("DETACH"));
      this.disconnect();
    }
  }

  refused(): void {
    this.#switcher.switch();
  }

  failed(): void {
    this.disconnect();
  }

  ended(isOnPurpose: boolean): void {
    if (isOnPurpose) this.disconnect();
    else this.#switcher.switch();
  }
}

// Moves a client to a nearer replica. Unlike a switch, a move keeps the old link until the new one is restored, so that a failure costs
// the client nothing. The new replica may refuse the sign-in, for example, because the password has changed since.
import type { ByteString } from "@quorate/machine";
import { CURRENT, FRAME, type FrameType } from "../server/links/proxy-protocol.ts";
import type { Cluster } from "./cluster.ts";
import { instruction, Link, type LinkListener } from "./link.ts";
import type { Replica } from "./replica.ts";

export class Move implements LinkListener {
  readonly link: Link;
  readonly #user: LinkListener;
  readonly #end: (isDone: boolean) => void;
  #isDone = false;

  /** Calls `end` once, when the link is restored or has failed. From then on, a restored link reports to `user`. */
  constructor(
    cluster: Cluster,
    to: Replica,
    restoring: ByteString,
    user: LinkListener,
    end: (isDone: boolean) => void,
  ) {
    this.#user = user;
    this.#end = end;
    // The new replica catches up first. Otherwise a client that allows stale reads could miss its own writes.
    this.link = new Link(cluster, to, restoring, this, instruction("RESTORED", CURRENT));
  }

  frame(type: FrameType, content: ByteString): void {
    if (!this.#isDone && type === FRAME.restored) {
      this.#isDone = true;
      this.#end(true);
    }
    if (this.#isDone) this.#user.frame(type, content);
    else if (type === FRAME.leave) this.#end(false);
  }

  hasTime(): boolean {
    return !this.#isDone || this.#user.hasTime?.() !== false;
  }

  received(): void {
    this.#user.received?.();
  }

  refused(error: ByteString): void {
    if (this.#isDone) this.#user.refused(error);
    else this.#end(false);
  }

  failed(cause: unknown): void {
    if (this.#isDone) this.#user.failed(cause);
    else this.#end(false);
  }

  ended(isOnPurpose: boolean): void {
    if (this.#isDone) this.#user.ended(isOnPurpose);
    else {
      this.#end(false);
      this.received();
    }
  }
}

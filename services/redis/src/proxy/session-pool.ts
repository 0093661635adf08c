// The sessions that no client uses at the moment. A session passes only to a client that has signed in with the same credentials.
// That client attaches it with a new generation, which resolves the open numbers of the client before.
import { createHash } from "node:crypto";
import { performance } from "node:perf_hooks";
import type { ByteString } from "@quorate/machine";
import { SESSION_MS } from "../server/proxy-protocol.ts";

export interface Session {
  /** A hash of the credentials. */
  readonly owner: string;
  /** The name in the cluster; empty until the session is opened. */
  id: ByteString;
  generation: number;
  /** The last number that a request has got. */
  sequence: number;
  acknowledged: number;
}

export class SessionPool {
  /** The sessions of each owner, oldest first. */
  readonly #free = new Map<string, { readonly session: Session; readonly since: number }[]>();

  take(signIn: ByteString): Session {
    const owner = createHash("sha256").update(signIn).digest("base64");
    return this.#free.get(owner)?.pop()?.session ?? { owner, id: "", generation: 0, sequence: 0, acknowledged: 0 };
  }

  giveBack(session: Session): void {
    if (session.id === "") return;
    session.acknowledged = session.sequence;
    const free = this.#free.get(session.owner) ?? [];
    free.push({ session, since: performance.now() });
    this.#free.set(session.owner, free);
  }

  /** Forgets the sessions that have timed out in the cluster. */
  check(): void {
    const oldest = performance.now() - SESSION_MS;
    for (const [owner, free] of this.#free) {
      const first = free.findIndex(({ since }) => since > oldest);
      if (first < 0) this.#free.delete(owner);
      else free.splice(0, first);
    }
  }
}

// Faults that the console of a local cluster causes, and replicas that it adds.
// The replica that serves the page asks the supervisor, which owns the processes.
// A replica offers these controls only after its supervisor has said that the cluster is a local one.

import type { Fault, MemberCondition } from "@quorate/client/api";
import type { FaultControls } from "@quorate/http";
import { BreakableTransport, type LinkDelays, type LinkFaults, NO_LINK_FAULTS, type Transport } from "@quorate/replica";
import type { Host } from "../base/io.ts";

/**
 * The message with the conditions of all replicas of a local cluster. The parent process of the replicas sends it to each of
 * them, and again after each change.
 */
export interface ClusterMessage {
  readonly kind: "local-cluster";
  readonly members: readonly MemberCondition[];
  readonly freePlace: number;
  /** The faults to inject into the links of the replica that receives this message. */
  readonly links: LinkFaults;
  readonly delays: LinkDelays;
}

/** The message with which a replica of a local cluster asks its parent process to inject a fault into a member. */
export interface FaultMessage {
  readonly kind: "fault";
  readonly member: string;
  readonly fault: Fault;
}

/** The message with which a replica of a local cluster asks its parent process to start a new replica with `quorate join`. */
export interface JoinMessage {
  readonly kind: "join";
  readonly member: string;
  readonly token: string;
}

/** The message with which a replica of a local cluster asks its parent process to stop a learner whose joining was cancelled. */
export interface CancelMessage {
  readonly kind: "cancel";
  readonly member: string;
}

/**
 * The fault controls of one replica in a local cluster. They forward the requests of the web console to the parent process, which
 * runs all replicas, and apply the link faults that the parent process sends.
 */
export class LocalFaults implements FaultControls {
  readonly #host: Host;
  conditions: readonly MemberCondition[] | undefined;
  freePlace = 1;
  #links = NO_LINK_FAULTS;
  #delays: LinkDelays = {};
  #transport: BreakableTransport | undefined;

  constructor(host: Host) {
    this.#host = host;
    host.receive((message) => {
      const { delays, freePlace, kind, links, members } = message as ClusterMessage;
      if (kind !== "local-cluster") return;
      this.conditions = members;
      this.freePlace = freePlace;
      this.#links = links;
      this.#delays = delays;
      this.#transport?.setDelays(delays);
      void this.#transport?.set(links);
    });
  }

  cause(member: string, fault: Fault): void {
    this.#host.tell({ kind: "fault", member, fault } satisfies FaultMessage);
  }

  join(member: string, token: string): void {
    this.#host.tell({ kind: "join", member, token } satisfies JoinMessage);
  }

  cancel(member: string): void {
    this.#host.tell({ kind: "cancel", member } satisfies CancelMessage);
  }

  transport(create: () => Transport): Transport {
    this.#transport = new BreakableTransport(create, this.#links);
    this.#transport.setDelays(this.#delays);
    return this.#transport;
  }
}

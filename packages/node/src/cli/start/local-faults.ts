// Faults that the console of a local cluster causes, and replicas that it adds.
// The replica that serves the page asks the supervisor, which owns the processes.
// A replica offers these controls only after its supervisor has said that the cluster is a local one.

import type { Fault, MemberCondition } from "@quorate/client/api";
import type { FaultControls } from "@quorate/http";
import { BreakableTransport, type LinkFaults, NO_LINK_FAULTS, type Transport } from "@quorate/replica";
import type { Host } from "../base/io.ts";

/** Sent by the supervisor to each replica, and again after each change. */
export interface ClusterMessage {
  readonly kind: "local-cluster";
  readonly members: readonly MemberCondition[];
  readonly freePlace: number;
  /** Faults of the receiver's links. */
  readonly links: LinkFaults;
}

/** Sent by a replica to the supervisor. */
export interface FaultMessage {
  readonly kind: "fault";
  readonly member: string;
  readonly fault: Fault;
}

/** Sent by a replica to the supervisor, which then runs `quorate join`. */
export interface JoinMessage {
  readonly kind: "join";
  readonly member: string;
  readonly token: string;
}

/** Sent by a replica to the supervisor, which then ends the learner. */
export interface CancelMessage {
  readonly kind: "cancel";
  readonly member: string;
}

/** The part of one replica. */
export class LocalFaults implements FaultControls {
  readonly #host: Host;
  conditions: readonly MemberCondition[] | undefined;
  freePlace = 1;
  #links = NO_LINK_FAULTS;
  #transport: BreakableTransport | undefined;

  constructor(host: Host) {
    this.#host = host;
    host.receive((message) => {
      const { freePlace, kind, links, members } = message as ClusterMessage;
      if (kind !== "local-cluster") return;
      this.conditions = members;
      this.freePlace = freePlace;
      this.#links = links;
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
    return this.#transport;
  }
}

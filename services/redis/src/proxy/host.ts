// What a proxy shares with its clients.
import type { ClientMemory, Logger, Turns } from "@quorate/server";
import type { Cluster } from "./cluster.ts";
import type { OpenSession } from "./requests.ts";

/** A client or an abandoned session. */
export interface ProxyTask {
  /** Called every `checkMs`. */
  check(): void;
  disconnect(): void;
}

export interface ProxyCounts {
  replies: number;
  switches: number;
  /** The number of links that the proxy has replaced with one to a nearer replica. */
  moves: number;
  /** The number of requests that the proxy has answered with an error of its own. */
  givenUp: number;
  /** The number of subscribers that the proxy has closed, because no replica could continue their messages. */
  closedSubscribers: number;
}

export interface ProxyHost {
  readonly cluster: Cluster;
  readonly memory: ClientMemory;
  readonly turns: Turns;
  readonly counts: ProxyCounts;
  readonly logger: Logger;
  abandon(session: OpenSession): void;
  closed(task: ProxyTask): void;
}

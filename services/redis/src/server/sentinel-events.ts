// Tells Sentinel clients to use this replica after it lost the link to another one. Jedis, for example, keeps the address of a
// dead replica until it gets such a message.
//
// Most Sentinel clients ask again only when their connection ends. So a replica that named itself as the master disconnects its
// clients when it cannot serve them any more, as Sentinel does with a former master.

import { type ByteString, bytesOf } from "@quorate/machine";
import type { Address } from "@quorate/server";
import { bulk } from "./replies.ts";
import { writePush } from "./resp-writer.ts";
import type { ClientView, ServerView } from "./server-command.ts";

export const DEFAULT_MASTER_NAME = "quorate";
const NAME_BYTES_MAX = 1024;
const CHANNEL = "+switch-master";
/**
 * The placeholder for the old master's address in a `+switch-master` message. A replica does not know which address the client
 * used before.
 */
const OLD_ADDRESS = "0.0.0.0 0";

/**
 * The number of consecutive checks, one per second, that may find the replica unavailable before a replica that acts as the
 * Sentinel master disconnects its clients. The delay keeps connections open during short interruptions, such as the restart of
 * another replica.
 */
const UNAVAILABLE_CHECKS_MAX = 3;

export class SentinelEvents {
  readonly #server: ServerView;
  readonly #disconnect: (client: ClientView) => void;
  /**
   * The Sentinel master name that each client has asked for. Each name is copied into a buffer, because a string that was sliced
   * from a request can keep the whole request in memory.
   */
  readonly #names = new WeakMap<ClientView, Buffer>();
  #isDue = false;
  /**
   * Whether this replica has told a Sentinel client that it is the master, since it last disconnected its clients for being
   * unavailable.
   */
  #isMaster = false;
  #unavailableChecks = 0;

  constructor(server: ServerView, disconnect: (client: ClientView) => void) {
    this.#server = server;
    this.#disconnect = disconnect;
  }

  /** Remembers the master name that a client has asked for, because the client ignores messages about other names. */
  setName(client: ClientView, name: ByteString): void {
    this.#names.set(client, Buffer.from(name.slice(0, NAME_BYTES_MAX), "latin1"));
  }

  /**
   * Returns the address of the replica that a Sentinel client should use as its master. Returns undefined if this replica is not
   * ready to serve clients.
   */
  async masterFor(client: ClientView, name: ByteString): Promise<Address | undefined> {
    const master = await this.#server.sentinels.masterFor(client, name);
    if (master?.isOwn === true) this.#isMaster = true;
    return master?.address;
  }

  linkLost(): void {
    this.#isDue = this.#subscribers().length > 0;
  }

  /**
   * Checks whether this replica can still serve as the master, and sends a pending `+switch-master` message. Call it every
   * second.
   */
  check(): void {
    if (this.#isMaster) this.#checkAvailability();
    if (!this.#isDue) return;
    this.#isDue = false;
    // An isolated replica reports a quorum until its other links close too. A successful read proves the quorum.
    this.#server.replica.read([bytesOf("DBSIZE")], ({ kind }) => {
      if (kind === "reply") for (const client of this.#subscribers()) this.#announce(client);
      else this.linkLost();
    });
  }

  #checkAvailability(): void {
    const { clients, replica } = this.#server;
    this.#unavailableChecks = replica.ready().ready ? 0 : this.#unavailableChecks + 1;
    if (this.#unavailableChecks <= UNAVAILABLE_CHECKS_MAX) return;
    this.#isMaster = false;
    this.#server.sentinels.resign();
    this.#unavailableChecks = 0;
    const subscribers = new Set(this.#subscribers());
    // Stale reads work without a quorum.
    for (const client of clients.values())
      if (!subscribers.has(client) && !client.connection.stale) this.#disconnect(client);
  }

  #subscribers(): readonly ClientView[] {
    const { clients, subscriptions } = this.#server;
    return [...clients.values()].filter((client) => subscriptions.hasChannel(client, CHANNEL));
  }

  #announce(client: ClientView): void {
    this.#isMaster = true;
    const { host, port } = this.#server.sentinels.addressFor(client);
    const name = this.#names.get(client)?.toString("latin1") ?? DEFAULT_MASTER_NAME;
    client.push(writePush(["message", CHANNEL, `${name} ${OLD_ADDRESS} ${host} ${port}`].map(bulk), client.protocol));
  }
}

// Tells Sentinel clients to use this replica after it lost the link to another one. Jedis, for example, keeps the address of a
// dead replica until it gets such a message.
import { type ByteString, bytesOf } from "@quorate/machine";
import { bulk } from "./replies.ts";
import { writePush } from "./resp-writer.ts";
import type { ClientView, ServerView } from "./server-command.ts";

export const DEFAULT_MASTER_NAME = "quorate";
const NAME_BYTES_MAX = 1024;
const CHANNEL = "+switch-master";
/** A replica does not know which address the client used before. */
const OLD_ADDRESS = "0.0.0.0 0";

export interface Address {
  readonly host: string;
  readonly port: string;
}

/** The address of this replica that the client has connected to. */
export function addressFor({ localAddress }: ClientView): Address {
  const [, host = "", port = ""] = /^\[?(.*?)\]?:(\d+)$/.exec(localAddress) ?? [];
  return { host, port };
}

export class SentinelEvents {
  readonly #server: ServerView;
  /** Copies, because a string can keep its whole request in memory. */
  readonly #names = new WeakMap<ClientView, Buffer>();
  #isDue = false;

  constructor(server: ServerView) {
    this.#server = server;
  }

  /** A client ignores messages about other names than the one that it asked for. */
  setName(client: ClientView, name: ByteString): void {
    this.#names.set(client, Buffer.from(name.slice(0, NAME_BYTES_MAX), "latin1"));
  }

  linkLost(): void {
    this.#isDue = this.#subscribers().length > 0;
  }

  /** Call it every second. */
  check(): void {
    if (!this.#isDue) return;
    this.#isDue = false;
    // An isolated replica reports a quorum until its other links end too. A read proves the quorum.
    this.#server.replica.read([bytesOf("DBSIZE")], ({ kind }) => {
      if (kind === "reply") for (const client of this.#subscribers()) this.#announce(client);
      else this.linkLost();
    });
  }

  #subscribers(): readonly ClientView[] {
    const { clients, subscriptions } = this.#server;
    return [...clients.values()].filter((client) => subscriptions.hasChannel(client, CHANNEL));
  }

  #announce(client: ClientView): void {
    const { host, port } = addressFor(client);
    const name = this.#names.get(client)?.toString("latin1") ?? DEFAULT_MASTER_NAME;
    client.push(writePush(["message", CHANNEL, `${name} ${OLD_ADDRESS} ${host} ${port}`].map(bulk), client.protocol));
  }
}

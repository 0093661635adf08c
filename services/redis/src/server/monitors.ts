// MONITOR: shows monitoring clients the commands of all clients, including the commands that scripts run.

import { type ByteString, byteString, copyOf, quote, type ScriptRun } from "@quorate/machine";
import type { RunningReplica, Words } from "@quorate/server";
import type { Pushes } from "../pubsub/pushes.ts";
import type { Route } from "./router.ts";
import { withoutSecrets } from "./secret-words.ts";
import type { ClientView } from "./server-command.ts";

/** The maximum number of bytes of a command that a line of MONITOR shows. */
const SHOWN_BYTES_MAX = 64 * 1024;
/** The estimated memory overhead, in bytes, of each word of a command that waits to be sent to the MONITOR clients. */
const WORD_BYTES = 32;

/**
 * Whether a running script was sent by a client of this replica. That is the case if the script runs as a local read, or if it is
 * a command in one of this replica's blocks.
 */
export const isOwnScript = ({ number }: RunningReplica, { author }: ScriptRun): boolean =>
  author === number || author === -1;

export class Monitors {
  readonly #replica: RunningReplica;
  readonly #queue: Pushes;
  readonly #clients = new Set<ClientView>();
  #stopListening: (() => void) | undefined;

  constructor(replica: RunningReplica, queue: Pushes) {
    this.#queue = queue;
    this.#replica = replica;
  }

  has(client: ClientView): boolean {
    return this.#clients.has(client);
  }

  add(client: ClientView): void {
    this.#clients.add(client);
    this.#stopListening ??= this.#replica.onScriptCall((words, run) => {
      if (isOwnScript(this.#replica, run)) this.#show("0 lua", words);
    });
  }

  remove(client: ClientView): void {
    if (!this.#clients.delete(client) || this.#clients.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  /** Shows a command that a client has sent to all monitoring clients, without its secrets. */
  show(client: ClientView, route: Route, words: Words): void {
    if (this.#clients.size === 0 || route.name === "proxy") return;
    this.#show(`${client.connection.database} ${client.address}`, withoutSecrets(route, words).map(byteString));
  }

  #show(from: string, words: readonly ByteString[]): void {
    const now = (this.#replica.unixTime() / 1000).toFixed(6);
    const shown: ByteString[] = [];
    let left = SHOWN_BYTES_MAX;
    for (const word of words) {
      shown.push(copyOf(word.length > left ? `${word.slice(0, Math.max(0, left))}...` : word));
      if (word.length > left) break;
      left -= word.length + 1;
    }
    const bytes = words.reduce((sum, { length }) => sum + WORD_BYTES + length, 0);
    this.#queue.add(0, this.#send(`+${now} [${from}]`, shown), bytes);
  }

  *#send(head: string, words: readonly ByteString[]): Generator<undefined, void> {
    const line = `${head} ${words.map(quote).join(" ")}\r\n`;
    for (const client of this.#clients) {
      client.push(line);
      yield;
    }
  }
}

// What a replica tells proxies about itself. None of it is data of a user, because a proxy has no credentials.
import { randomUUID } from "node:crypto";
import { performance } from "node:perf_hooks";
import { type ByteString, bytesOf } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import type { Route } from "../router.ts";
import { type Readiness, type Status, TRAIT } from "./proxy-protocol.ts";

const SLOW_MS = 1000;
const CLOSED_LINKS_MAX = 32_768;
const QUERY = [bytesOf("USER.REVISION")];

export class Proxies {
  readonly #replica: RunningReplica;
  readonly #runId = randomUUID();
  /** The names of the last links that the server has closed on purpose. A last frame could stay behind unread replies. */
  readonly #closed = new Set<ByteString>();
  /** Since when the open read has waited without a commit. */
  #readSince: number | undefined;
  #index = 0;
  /** The start of the last read that has succeeded. The state contains all writes that were acknowledged before that time. */
  #currentAt = -Infinity;

  constructor(replica: RunningReplica) {
    this.#replica = replica;
  }

  /** Returns the answer to `PROXY STATUS`. */
  status(version: number, needsSignIn: boolean): Status {
    const { appliedIndex, genesis, name } = this.#replica;
    const lag = performance.now() - this.#currentAt > SLOW_MS ? "behind" : "current";
    return [
      String(version),
      genesis.clusterId,
      name,
      this.#readiness(),
      lag,
      this.#runId,
      genesis.restoredFrom ?? "",
      String(appliedIndex),
      needsSignIn ? "sign-in" : "open",
    ];
  }

  /** A replica that is cut off reports a quorum until its links time out. A read that waits without commits shows that earlier. */
  #readiness(): Readiness {
    if (!this.#replica.ready().ready) return "unready";
    if ((this.#replica.syncingMs ?? 0) > SLOW_MS) return "slow";
    if (this.#replica.appliedIndex !== this.#index) this.#readSince &&= performance.now();
    this.#index = this.#replica.appliedIndex;
    if (this.#readSince !== undefined) return performance.now() - this.#readSince > SLOW_MS ? "slow" : "ready";
    const start = (this.#readSince = performance.now());
    this.#replica.read(QUERY, ({ kind }) => {
      this.#readSince = undefined;
      if (kind === "reply") this.#currentAt = start;
    });
    return "ready";
  }

  noteClosed(link: ByteString): void {
    if (this.#closed.add(link).size > CLOSED_LINKS_MAX) this.#closed.delete(this.#closed.values().next().value!);
  }

  hasClosed(link: ByteString): boolean {
    return this.#closed.has(link);
  }
}

export function traitsOf({ machineCommand, name, serverCommand }: Route): number {
  if (name === "ping" || name === "echo") return TRAIT.mayFail;
  if (serverCommand?.group === "pubsub")
    return TRAIT.isAlone | TRAIT.changesSubscriptions | (name.endsWith("unsubscribe") ? 0 : TRAIT.subscribes);
  if (machineCommand === undefined) return TRAIT.isAlone | (serverCommand?.translate === undefined ? 0 : TRAIT.writes);
  if (name === "exec") return TRAIT.writes;
  if (name === "watch") return TRAIT.isAlone;
  const { blocks, flags } = machineCommand;
  if (flags.includes("connection")) return 0;
  // KEYS can consist of several reads, which cannot share a number.
  const isAlone = blocks !== undefined || name === "keys";
  return TRAIT.mayFail | (flags.includes("write") ? TRAIT.writes : TRAIT.reads) | (isAlone ? TRAIT.isAlone : 0);
}

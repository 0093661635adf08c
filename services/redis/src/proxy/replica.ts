// One address of a replica, and the connection on which the proxy asks that replica about itself.
import { type Address, printAddress } from "@quorate/server";
import { z } from "zod";
import { RespClient, type RespReply } from "../client/resp-client.ts";
import { LINK_VERSIONS, type Readiness, type Status, VERSION_MISMATCH } from "../server/links/proxy-protocol.ts";
import type { ProxyLimits } from "./limits.ts";

const statusSchema: z.ZodType<Status> = z.tuple([
  z.string().regex(/^\d+$/),
  z.string(),
  z.string(),
  z.enum(["ready", "slow", "unready"]),
  z.enum(["current", "behind"]),
  z.string(),
  z.string(),
  z.string().regex(/^\d+$/),
  z.enum(["open", "sign-in"]),
]);

/** A replica is distant if its round trip is longer than the shortest by more than this. The zones of one region differ by less. */
const NEAR_MS = 5;
/** The number of round trips after which their minimum shows the distance, and no longer the load. */
const SAMPLES_MIN = 5;

export interface ReplicaHost {
  readonly limits: ProxyLimits;
  readonly tls: boolean;
  /** Rejects if the proxy must not use the cluster of this replica. */
  admit(replica: Replica, restoredFrom: string, needsSignIn: boolean): Promise<void>;
  changed(replica: Replica, why: string | undefined): void;
}

export class Replica {
  readonly address: Address;
  readonly name: string;
  /**
   * The IP address at which the replica has last answered. Links use it, because Node.js runs only two DNS lookups at a time, and
   * those for failed replicas can take seconds.
   */
  ip: string | undefined;
  state: Readiness | "unknown" | "silent" | "down" = "unknown";
  /** The name of the member or observer. Two addresses may lead to the same one. */
  member = "";
  /** The version of the link that the replica has chosen. */
  linkVersion = "";
  runId = "";
  clusterId = "";
  lastCommit = 0;
  /** Only new links depend on this. Under overload each replica is behind at times, and switches would add to the load. */
  hasCaughtUp = false;
  /** Whether any input has come from the replica since the last check. */
  wasHeard = false;
  /** The time since the replica was last ready. */
  unreadyMs = 0;
  /** The time for which the replica has been ready, and has caught up. */
  settledMs = 0;
  /** The shortest round trip on the current connection. It only falls, so a changing load moves no client. */
  tripMs: number = Number.POSITIVE_INFINITY;
  /** The time for which the replica has been silent or down. */
  failedMs = 0;
  links = 0;
  /** The number of links that are not restored yet. */
  opening = 0;
  /** The time for which links have been opening, and none of them has been restored. */
  openingMs = 0;
  readonly #host: ReplicaHost;
  #connection: { readonly client: Promise<RespClient>; readonly end: AbortController } | undefined;
  /** How long the open question about the status has waited. */
  #askedMs: number | undefined;
  /** The time since the last input, and the part of it in which a ready replica was heard. */
  #silentMs = 0;
  #lagMs = 0;
  /** The logged reason for the state. */
  #why: string | undefined;
  #samples = 0;
  #isClosed = false;

  constructor(address: Address, host: ReplicaHost) {
    this.address = address;
    this.name = printAddress(address);
    this.#host = host;
  }

  get hasQuorum(): boolean {
    return this.state === "ready" || this.state === "slow";
  }

  get hasFailed(): boolean {
    return this.state === "silent" || this.state === "down";
  }

  /** The explanation of a replica that has another version of the link. */
  get mismatch(): string | undefined {
    return this.#why?.startsWith(VERSION_MISMATCH) === true ? this.#why.slice(VERSION_MISMATCH.length) : undefined;
  }

  /** Whether clients should leave. A burst or a large command makes all replicas silent, so only silence beside another counts. */
  get isFailing(): boolean {
    return this.state === "silent" ? this.#lagMs >= this.#host.limits.silenceMs : this.state !== "ready";
  }

  /** Whether the replica is known to be distant, compared with a round trip of `shortestMs`. */
  isBeyond(shortestMs: number): boolean {
    return this.#samples >= SAMPLES_MIN && this.tripMs > shortestMs + NEAR_MS;
  }

  /** Notes input on any connection. In a burst, the question about the status waits behind the work of the clients. */
  hear(): void {
    this.wasHeard = true;
    this.failedMs = 0;
    this.#silentMs = 0;
    this.#lagMs = 0;
  }

  check(isAnyHeard: boolean): void {
    const { checkMs, patienceMs, silenceMs } = this.#host.limits;
    this.unreadyMs = this.state === "ready" ? 0 : this.unreadyMs + checkMs;
    this.settledMs = this.state === "ready" && this.hasCaughtUp ? this.settledMs + checkMs : 0;
    this.openingMs = this.opening > 0 ? this.openingMs + checkMs : 0;
    if (this.hasFailed) this.failedMs += checkMs;
    if (isAnyHeard && !this.wasHeard) this.#lagMs += checkMs;
    this.wasHeard = false;
    if (this.#askedMs === undefined) {
      void this.#askStatus();
      return;
    }
    this.#askedMs += checkMs;
    this.#silentMs += checkMs;
    if (this.#silentMs >= silenceMs && !this.hasFailed) this.#enter("silent");
    // After a long partition, TCP would take minutes to send the question again.
    if (this.#askedMs % patienceMs < checkMs) this.#connection?.end.abort();
  }

  /** Resolves with whether the replica has closed a link on purpose. */
  async hasClosed(link: string): Promise<boolean> {
    return (await this.ask("CLOSED", link).catch(({ message }: Error) => this.#enter("down", message))) === 1;
  }

  /** Sends a PROXY command. A connection that was open before may have been killed, so it is replaced once. */
  async ask(...args: readonly string[]): Promise<RespReply> {
    const wasOpen = this.#connection !== undefined;
    return await this.#askOnce(args).catch((error) => (wasOpen ? this.#askOnce(args) : Promise.reject(error)));
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.end.abort();
  }

  async #askOnce(args: readonly string[]): Promise<RespReply> {
    if (this.#isClosed) throw new Error("the proxy no longer uses this replica");
    if (this.#connection === undefined) {
      const end = new AbortController();
      const address = { ...this.address, tls: this.#host.tls, user: "", password: "" };
      this.#connection = { client: RespClient.connect(address, end.signal), end };
      // The name may now lead to another place.
      this.tripMs = Number.POSITIVE_INFINITY;
      this.#samples = 0;
    }
    const connection = this.#connection;
    try {
      const client = await connection.client;
      const sentAt = performance.now();
      const reply = await client.run("PROXY", ...args);
      this.tripMs = Math.min(this.tripMs, performance.now() - sentAt);
      this.#samples++;
      this.ip = client.ip;
      return reply;
    } catch (error) {
      connection.end.abort();
      if (this.#connection === connection) this.#connection = undefined;
      throw error;
    }
  }

  async #askStatus(): Promise<void> {
    this.#askedMs = 0;
    try {
      const [version, clusterId, member, readiness, lag, runId, restoredFrom, lastCommit, access] = statusSchema.parse(
        await this.ask("STATUS", String(LINK_VERSIONS.lowest), String(LINK_VERSIONS.highest)),
      );
      this.clusterId = clusterId;
      if (readiness !== "unready") await this.#host.admit(this, restoredFrom, access === "sign-in");
      this.linkVersion = version;
      this.member = member;
      this.runId = runId;
      this.lastCommit = Number(lastCommit);
      this.hasCaughtUp = lag === "current";
      this.hear();
      this.#enter(readiness);
    } catch (error) {
      this.#enter("down", (error as Error).message);
    }
    this.#askedMs = undefined;
  }

  #enter(state: Replica["state"], why?: string): void {
    if ((state === this.state && why === this.#why) || this.#isClosed) return;
    this.state = state;
    this.#why = why;
    this.#host.changed(this, why);
  }
}

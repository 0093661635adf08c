// Lists, disconnects and unblocks the clients of all replicas, because behind a proxy the connections of one program reach
// different replicas.
//
// If members may be Byzantine, a replica neither shows its clients to other members nor lets them disconnect its clients.
import { setImmediate as nextTurn } from "node:timers/promises";
import type { MemberNumber } from "@quorate/core";
import { type ByteString, CommandError, utf8 } from "@quorate/machine";
import { listOf, mayHaveClient, PEER_BYTES_MAX } from "@quorate/server";
import { z } from "zod";
import { describeClient } from "./describe-client.ts";
import { SERVICE } from "./name.ts";
import type { ClientView, CommandCall, ServerView } from "./server-command.ts";

/**
 * The size in bytes after which a replica ends one page of its client list (CLIENT LIST). The page may be sent to another
 * replica. The value is well below the size limit of such a message, because encoding a line as JSON can double its size.
 */
const PAGE_BYTES = PEER_BYTES_MAX / 4;
/**
 * The maximum size in bytes of one member's part of the reply to CLIENT LIST. The lines of 10,000 clients need about half of
 * this, unless the clients' names are very long.
 */
const LIST_BYTES_MAX = 8 * 1024 * 1024;
const WAITING_MAX = 1024;
const UNBLOCKED = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

/** The conditions that select clients for a CLIENT command. A client must match all fields that are set. */
export interface ClientFilter {
  ids?: readonly number[] | undefined;
  except?: number | undefined;
  address?: ByteString | undefined;
  localAddress?: ByteString | undefined;
  user?: ByteString | undefined;
  type?: string | undefined;
  /** If set, only the clients of one tenant match. The value is the number of that tenant's database. */
  tenant?: number | undefined;
  /** The minimum time for which the client has been connected, in seconds. */
  age?: number | undefined;
}

const ACTIONS = ["list", "kill", "unblock", "unblock-with-error"] as const;
type Action = (typeof ACTIONS)[number];

interface Result {
  /** The number of clients that were disconnected or unblocked. */
  count: number;
  lines: ByteString;
  /** The client ID at which the next page of the client list begins, or undefined on the last page. */
  next?: number | undefined;
}

const requestSchema = z.object({
  action: z.enum(ACTIONS),
  filter: z
    .object({
      ids: listOf(z.int()),
      address: z.string(),
      localAddress: z.string(),
      user: z.string(),
      type: z.string(),
      age: z.number(),
      tenant: z.int(),
    })
    .partial(),
  from: z.int(),
});
const resultSchema = z.object({ count: z.int(), lines: z.string(), next: z.int().optional() });

export class ClusterClients {
  readonly #server: ServerView;
  /**
   * A promise that resolves when the last queued CLIENT command for all replicas has ended. The next such command waits for it.
   * They run one after the other, because each may hold a client list of many megabytes.
   */
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(server: ServerView) {
    this.#server = server;
  }

  /**
   * Runs an action on the matching clients of all replicas, and combines the results. Members that are not connected or too slow
   * are missing from the result. A tenant reaches only its own clients.
   */
  run(action: Action, wanted: ClientFilter, call: CommandCall): Promise<Result> {
    const { tenant } = call.client.connection;
    const filter = tenant === 0 ? wanted : { ...wanted, tenant };
    if (this.#waiting >= WAITING_MAX)
      throw new CommandError(`ERR ${WAITING_MAX} CLIENT commands wait for other replicas; retry`);
    this.#waiting++;
    const result = this.#last.then(() => this.#runOnAll(action, filter, call));
    const end = (): Promise<void> => {
      this.#waiting--;
      return nextTurn();
    };
    this.#last = result.then(end, end);
    return result;
  }

  /**
   * Answers another replica's request about this replica's clients. Returns undefined if the request is not about clients, or is
   * not allowed.
   */
  answer(body: unknown): Result | undefined {
    const request = this.#trustsMembers ? requestSchema.safeParse(body).data : undefined;
    return request && this.#runHere(request.action, request.filter, request.from);
  }

  get #trustsMembers(): boolean {
    return this.#server.replica.epoch.fault.byzantine === 0;
  }

  async #runOnAll(action: Action, filter: ClientFilter, call: CommandCall): Promise<Result> {
    const { number, peers } = this.#server.replica;
    const members = [number, ...(this.#trustsMembers ? peers.linked : [])].filter(
      (member) => filter.ids?.some((id) => mayHaveClient(member, id)) ?? true,
    );
    const results = await Promise.all(members.map((member) => this.#runOn(member, action, filter, call)));
    return results.reduce(sumOf, { count: 0, lines: "" });
  }

  async #runOn(
    member: MemberNumber | undefined,
    action: Action,
    filter: ClientFilter,
    call: CommandCall,
  ): Promise<Result> {
    const { number, peers } = this.#server.replica;
    let sum: Result = { count: 0, lines: "" };
    for (let from = 0; ; await nextTurn()) {
      const page: Result | undefined =
        member === number || member === undefined
          ? this.#runHere(action, filter, from, call)
          : resultSchema.safeParse(await peers.request(SERVICE, member, { action, filter, from })).data;
      if (page !== undefined) sum = sumOf(sum, page);
      if (page?.next === undefined || call.client.isEnding) return sum;
      if (sum.lines.length > LIST_BYTES_MAX)
        throw new CommandError(`ERR the list of a replica exceeds ${LIST_BYTES_MAX} bytes; select by TYPE or ID`);
      from = page.next;
    }
  }

  #runHere(action: Action, filter: ClientFilter, from: number, call?: CommandCall): Result {
    const result: Result = { count: 0, lines: "" };
    const ids = filter.ids && new Set(filter.ids);
    for (const client of this.#server.clients.values()) {
      if (client.id < from || ids?.has(client.id) === false || !this.#matches(client, filter)) continue;
      if (result.lines.length > PAGE_BYTES) return { ...result, next: client.id };
      if (action === "list") result.lines += describeClient(client, this.#server, call);
      else if (action === "kill") {
        if (client === call?.client) call.onAnswered(() => client.end());
        else client.kill();
        result.count++;
      } else if (client.blocking.unblock(action === "unblock" ? undefined : UNBLOCKED)) result.count++;
    }
    return result;
  }

  #matches(client: ClientView, { address, age, except, localAddress, tenant, type, user }: ClientFilter): boolean {
    return (
      client.id !== except &&
      (tenant === undefined || tenant === client.connection.tenant) &&
      (age === undefined || performance.now() - client.connectedAt >= 1000 * age) &&
      (address === undefined || address === client.address) &&
      (localAddress === undefined || localAddress === client.localAddress) &&
      (user === undefined || user === utf8(client.connection.user ?? "default")) &&
      (type === undefined || type === (this.#server.subscriptions.has(client) ? "pubsub" : "normal"))
    );
  }
}

const sumOf = (one: Result, other: Result): Result => ({
  count: one.count + other.count,
  lines: one.lines + other.lines,
});

// The types and helpers that the handlers of etcd's methods share.

import { CommandError, locatedWords, type Reply } from "@quorate/machine";
import type { Access, MemberUrls, RunningReplica } from "@quorate/server";
import { fieldIn, type KeyValue, numberIn } from "../replies.ts";
import type { Watches } from "../watch/watches.ts";
import { bytesOfText } from "../wire/messages.ts";
import { etcdError, Status, statusOf } from "../wire/status.ts";
import type { Call } from "./call.ts";
import type { Caller, Callers } from "./callers.ts";
import type { Counts } from "./counts.ts";

export interface ServerParts {
  readonly replica: RunningReplica;
  readonly access: Access;
  readonly callers: Callers;
  readonly watches: Watches;
  readonly counts: Counts;
  readonly urls: MemberUrls;
  /**
   * Returns the size to which an etcd key store that now has `bytes` can grow, given the free space on this replica's disk.
   * Returns undefined while the free space is not known.
   */
  quotaOf(bytes: number): number | undefined;
  /** Returns the member ID that etcd clients see for the member with this number. */
  memberId(number: number): number;
  /** Builds the header of an etcd response, with the cluster ID, the member ID, the Raft term and the given revision. */
  header(revision: number): object;
}

export interface Context {
  readonly server: ServerParts;
  readonly call: Call;
  readonly caller: Caller;
}

/**
 * The implementation of an etcd method. It returns the last response, or undefined if it has sent all responses itself. It throws
 * a `Status` on failure. The server calls it when the first request, or the end of the requests, has arrived.
 */
export type Handler = (context: Context) => Promise<object | undefined>;

/** Builds the handler of a method that takes a single request. */
export function withRequest<Request>(
  handle: (request: Request, context: Context) => Promise<object | undefined>,
): Handler {
  return (context) => {
    const request = context.call.takeLast<Request>();
    if (request === undefined) throw new Status("INVALID", "the call has no request; send one");
    return handle(request, context);
  };
}

/** Throws a gRPC `Status` unless the caller's user has the level of access that the called etcd method requires. */
export function checkNeed({ call, caller, server: { access } }: Context): void {
  if (access.refusalFor(call.method.need, caller.user) !== undefined) throw etcdError("denied");
}

/**
 * Registers a long-running call, such as a watch stream, with access control. The call counts against the connection quota of its
 * user's tenant, and is ended if its user loses a secret or a permission.
 */
export function keepSignedIn({ call, caller, server: { access } }: Context): void {
  try {
    call.onOver(access.connect(caller.user));
  } catch (error) {
    throw error instanceof CommandError ? statusOf(error.reply) : error;
  }
  // With this code, clients sign in again and continue.
  const revoked = (): void => call.finish(new Status("UNAVAILABLE", "the user was removed or changed; sign in again"));
  call.onOver(access.onRevoked(caller.user, revoked));
}

export const messageOf = (found: KeyValue): { readonly key: Buffer; readonly [field: string]: unknown } => ({
  ...found,
  key: bytesOfText(found.key),
  value: bytesOfText(found.value),
  // The library reads a number much faster than a text.
  lease: found.lease === "0" ? 0 : found.lease,
});

/**
 * Runs a read on the replica's local state, in the database of `tenant` (0 for none). Returns undefined if the replica cannot do
 * that now.
 */
export function readStale(
  replica: RunningReplica,
  words: readonly string[],
  user: string,
  tenant: number,
): Reply | undefined {
  const outcome = replica.readStale(locatedWords(tenant, words).map(bytesOfText), user);
  return outcome.kind === "reply" ? outcome.reply : undefined;
}

/** Returns a numeric field of ETCD.STATUS from the local state of this replica. */
export function statusNumber(replica: RunningReplica, tenant: number, field: string): number {
  const reply = readStale(replica, ["ETCD.STATUS"], "", tenant);
  return numberIn(reply && fieldIn(reply, field));
}

/** Returns the current revision of a tenant's store on this replica, for the header of a response that reads no key. */
export const revisionOf = ({ replica }: ServerParts, tenant: number): number =>
  statusNumber(replica, tenant, "revision");

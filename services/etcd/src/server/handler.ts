// What the handlers of methods get.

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
  /** The size to which a store of `bytes` can grow on this disk; undefined while that is not known. */
  quotaOf(bytes: number): number | undefined;
  /** The id that clients see for a member. */
  memberId(number: number): number;
  /** The header of a response. */
  header(revision: number): object;
}

export interface Context {
  readonly server: ServerParts;
  readonly call: Call;
  readonly caller: Caller;
}

/** Returns the last response, if it has not sent all itself. Throws a `Status`. */
export type Handler = (context: Context) => Promise<object | undefined>;

/** For a method with one request. */
export const withRequest =
  <Request>(handle: (request: Request, context: Context) => Promise<object | undefined>): Handler =>
  async (context) => {
    const request = await context.call.next<Request>();
    if (request === undefined) throw new Status("INVALID", "the call has no request; send one");
    return await handle(request, context);
  };

/** Throws a `Status` unless the caller has the access that its method needs. */
export function checkNeed({ call, caller, server: { access } }: Context): void {
  if (access.refusalFor(call.method.need, caller.user) !== undefined) throw etcdError("denied");
}

/** Counts a call that can last as a connection of its tenant, and ends it when its user loses a secret or a permission. */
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

/** Reads the own state of the replica in the database of a tenant, or 0. Undefined if the replica cannot do that now. */
export function readStale(
  replica: RunningReplica,
  words: readonly string[],
  user: string,
  tenant: number,
): Reply | undefined {
  const outcome = replica.readStale(locatedWords(tenant, words).map(bytesOfText), user);
  return outcome.kind === "reply" ? outcome.reply : undefined;
}

/** A number of ETCD.STATUS, as this replica knows it. */
export function statusNumber(replica: RunningReplica, tenant: number, field: string): number {
  const reply = readStale(replica, ["ETCD.STATUS"], "", tenant);
  return numberIn(reply && fieldIn(reply, field));
}

/** For the header of a response that reads no key. */
export const revisionOf = ({ replica }: ServerParts, tenant: number): number =>
  statusNumber(replica, tenant, "revision");

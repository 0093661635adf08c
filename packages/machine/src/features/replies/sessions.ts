// Sessions make retries safe. Commands of a session are numbered. The machine applies each number at most once and
// keeps its reply until the client acknowledges it, so every retry gets the same reply from every replica.
//
// An acknowledged number, or a number of a session that has ended, is rejected and never applied. The client must
// report its outcome as unknown.
//
// A session ends after `timeoutMs` of log time without a command. Its deadline entry is not moved by each command. It
// is checked, and moved if necessary, when it is due.

import type { Command, Millis } from "@quorate/core";
import { type Owner, packOwner, unpackOwner } from "../../access/owners.ts";
import { SYSTEM } from "../../access/principals.ts";
import type { Deadline } from "../../accounts/deadlines.ts";
import { POSTPONED } from "../../accounts/postponed.ts";
import type { Records } from "../../accounts/records.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import { errors } from "../../base/errors.ts";
import { packReply, unpackReply, type VisitValue } from "../../base/pack-reply.ts";
import { sized, U48_MAX, Unpacker, u48, varint } from "../../base/packing.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

export interface Session {
  readonly timeoutMs: number;
  /** The log time of the session's last command. */
  readonly lastActive: Millis;
  /** The sequence number up to which the client has received all replies. */
  readonly acknowledged: number;
  /** The total size of the stored replies that the client has not acknowledged yet. */
  readonly replyBytes: number;
  /**
   * The user that opened the session, and the only one that may use it. If the session was opened without authentication, any
   * client may use it.
   */
  readonly owner: Owner;
  /**
   * The number of the database of the user's tenant; 0 if the user has no tenant. The session's stored replies count against that
   * tenant's quota.
   */
  readonly tenant: number;
  /** The log time of the session's registered deadline, at which the machine checks whether it has timed out. */
  readonly checkAt: Millis;
  /** The client's public key. If it is not empty, every command needs a signature by this key. */
  readonly clientKey: ByteString;
}

/** The outcome of a command of a session: it was `applied`, or it was `rejected` and never will be applied. */
export type SessionOutcome = { readonly kind: "applied" | "rejected"; readonly reply: Reply };

/**
 * The kind of the records that store sessions. `OUTCOMES` is the kind of the records that store the replies to their commands.
 * All tenants share these two kinds of records, because a session is looked up before its tenant is known. Only the replies count
 * against a tenant's quota.
 */
export const SESSIONS: RecordKind = { name: "replies.session", hasOwners: true };
export const OUTCOMES: RecordKind = { name: "replies.outcome", hasOwners: true };

type Numbering = NonNullable<Command["session"]>;

const APPLIED = "a";
const REJECTED = "r";

export class Sessions {
  readonly #context: KernelContext;
  readonly #sessions: Records;
  readonly #outcomes: Records;

  constructor(context: KernelContext) {
    this.#context = context;
    this.#sessions = context.records(SESSIONS);
    this.#outcomes = context.records(OUTCOMES);
  }

  read(id: ByteString): Session | undefined {
    const record = this.#sessions.get(id);
    return record === undefined ? undefined : unpackSession(record);
  }

  open(id: ByteString, terms: Pick<Session, "timeoutMs" | "owner" | "tenant" | "clientKey">, start: Millis): void {
    const session = { ...terms, lastActive: start, checkAt: start + terms.timeoutMs, acknowledged: 0, replyBytes: 0 };
    this.#write(id, session);
    this.#context.deadlines.add(deadlineOf(id, session));
    this.#context.meta.sessionCount++;
  }

  /** Returns up to `limit` sessions in order of their names, starting after the name `after`. */
  list(after: ByteString, limit: number): readonly (readonly [id: ByteString, session: Session])[] {
    const page = this.#sessions.range({ from: `${after}\0`, to: undefined, limit });
    return page.map(([id, record]) => [id, unpackSession(record)]);
  }

  /** Sets the time of the session's last command to `start`, which restarts the session's time-out. */
  keep(id: ByteString, session: Session, start: Millis): void {
    this.#write(id, { ...session, lastActive: Math.max(session.lastActive, start) });
  }

  /** Ends a session. The garbage collector removes its replies. */
  close(id: ByteString, session: Session): void {
    this.#sessions.delete(id);
    this.#context.deadlines.remove(deadlineOf(id, session));
    this.#outcomes.drop(sized(id));
    this.#context.meta.sessionCount--;
  }

  /** Closes a session that has timed out, or else sets its next deadline. Called when the session's deadline is due. */
  closeIfIdle(id: ByteString): void {
    const session = this.read(id)!;
    const checkAt = session.lastActive + session.timeoutMs;
    if (checkAt <= this.#context.meta.time) this.close(id, session);
    else {
      this.#write(id, { ...session, checkAt });
      this.#context.deadlines.add(deadlineOf(id, { ...session, checkAt }));
    }
  }

  /** Whether the session belongs to another user than `user`. An earlier user with the same name counts as another user. */
  isForeign({ owner }: Session, user: string): boolean {
    return owner.name !== SYSTEM && !this.#context.owners.is(owner, user);
  }

  outcome(id: ByteString, sequence: number, visit: VisitValue): SessionOutcome | undefined {
    const record = this.#outcomes.get(outcomeKey(id, sequence));
    if (record === undefined) return undefined;
    return { kind: record[0] === APPLIED ? "applied" : "rejected", reply: unpackReply(record.slice(1), visit) };
  }

  /**
   * Returns an error if a sequence number is more than `sessionWindow` above the last number that the client has acknowledged.
   * Otherwise returns undefined.
   */
  windowError({ acknowledged }: Session, sequence: number): ErrorReply | undefined {
    const { sessionWindow } = this.#context.config;
    if (sequence <= Math.min(acknowledged + sessionWindow, U48_MAX)) return undefined;
    return errors.beyondWindow.reply(sequence, sessionWindow);
  }

  /**
   * Marks a sequence number of a session as rejected, so that a command with this number is never applied, and stores `reply` for
   * it. The caller must have checked that no command with this number has been applied, and that `windowError` returns no error
   * for the number.
   */
  reject(id: ByteString, session: Session, sequence: number, reply: Reply, start: Millis): void {
    this.#keep(id, session, sequence, REJECTED, reply, start);
  }

  /**
   * Runs a command of a session at most once: if the session has stored a reply for this sequence number, that reply is returned
   * instead.
   *
   * - With `isLate`, the command has expired, so it is rejected without running.
   * - A command that returns an error counts as applied, and the error is stored as its reply.
   * - If a stored reply is larger than `replyBytesMax`, the result is an error that tells the client to retry.
   * - A command that is postponed to a later commit does not use up its sequence number.
   */
  run(
    { id: text, sequence, acknowledgedUpTo }: Numbering,
    session: Session,
    start: Millis,
    isLate: boolean,
    replyBytesMax: number,
    run: () => Reply,
  ): Reply {
    const id = utf8(text);
    if (sequence <= session.acknowledged) return errors.staleSequence.reply(sequence);
    const { budget } = this.#context;
    if (budget.hasReadAll) return POSTPONED;
    const known = this.#outcomes.get(outcomeKey(id, sequence));
    if (known !== undefined) {
      budget.chargeDiskReadOutside(known.length);
      return known.length > replyBytesMax ? errors.replyDeferred.reply() : unpackReply(known.slice(1));
    }
    const acknowledged = this.#acknowledge(id, session, Math.min(acknowledgedUpTo, sequence - 1));
    const reply = this.#runNew(id, acknowledged, sequence, start, isLate, run);
    // Charge for the acknowledged replies only afterwards: a command in parts needs its full limits, because it must not be
    // postponed.
    budget.chargeDiskReadOutside(session.replyBytes - acknowledged.replyBytes);
    return reply;
  }

  #runNew(id: ByteString, session: Session, sequence: number, start: Millis, isLate: boolean, run: () => Reply): Reply {
    const beyond = this.windowError(session, sequence);
    if (beyond !== undefined) return beyond;
    const { config, tenants } = this.#context;
    // A tenant above its quota can still delete data, with one command at a time.
    if (
      session.replyBytes >
      Math.min(config.sessionReplyBytesMax, Math.max(0, session.replyBytes + tenants.spareBytes(session.tenant)))
    )
      return errors.unacknowledgedReplies.reply(session.replyBytes);
    const reply = isLate ? errors.commandExpired.reply() : run();
    if (reply === POSTPONED) return reply;
    // The command may have closed this session or resolved another of its numbers.
    const after = this.read(id);
    if (after !== undefined) this.#keep(id, after, sequence, isLate ? REJECTED : APPLIED, reply, start);
    return reply;
  }

  #keep(id: ByteString, session: Session, sequence: number, tag: string, reply: Reply, start: Millis): void {
    const record = tag + packReply(reply);
    this.#outcomes.put(outcomeKey(id, sequence), record, session.owner.id, session.tenant);
    this.keep(id, { ...session, replyBytes: session.replyBytes + record.length }, start);
  }

  #acknowledge(id: ByteString, session: Session, upTo: number): Session {
    if (upTo <= session.acknowledged) return session;
    const { config } = this.#context;
    let { replyBytes } = session;
    const from = outcomeKey(id, session.acknowledged + 1);
    // Only numbers inside the window have records.
    const limit = config.sessionWindow + 1;
    for (const [key, record] of this.#outcomes.range({ from, to: outcomeKey(id, upTo + 1), limit })) {
      this.#outcomes.delete(key);
      replyBytes -= record.length;
    }
    const acknowledged = { ...session, acknowledged: upTo, replyBytes };
    this.#write(id, acknowledged);
    return acknowledged;
  }

  #write(id: ByteString, session: Session): void {
    this.#sessions.put(id, packSession(session), session.owner.id);
  }
}

function outcomeKey(id: ByteString, sequence: number): ByteString {
  return sized(id) + u48(Math.min(sequence, U48_MAX));
}

export const sessionChecks: BuiltInDeadline = {
  name: "replies.idle",
  run: (context, { id }) => new Sessions(context).closeIfIdle(id),
  discard(context, { id }) {
    const sessions = new Sessions(context);
    sessions.close(id, sessions.read(id)!);
  },
};

const deadlineOf = (id: ByteString, { checkAt, owner, tenant }: Session): Deadline => ({
  tenant,
  owner: owner.id,
  kind: sessionChecks.name,
  at: checkAt,
  id,
});

function packSession(session: Session): ByteString {
  const { timeoutMs, lastActive, acknowledged, replyBytes, tenant, checkAt } = session;
  const numbers = [timeoutMs, lastActive, acknowledged, replyBytes, tenant, checkAt].map(varint).join("");
  return numbers + packOwner(session.owner) + session.clientKey;
}

function unpackSession(record: ByteString): Session {
  const unpacker = new Unpacker(record);
  return {
    timeoutMs: unpacker.varint(),
    lastActive: unpacker.varint(),
    acknowledged: unpacker.varint(),
    replyBytes: unpacker.varint(),
    tenant: unpacker.varint(),
    checkAt: unpacker.varint(),
    owner: unpackOwner(unpacker),
    clientKey: unpacker.rest(),
  };
}

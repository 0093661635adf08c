// Session commands. Numbered commands of a session are applied at most once.

import { isWeakKey, PUBLIC_KEY_BYTES } from "@quorate/core";
import { SYSTEM, userNameOf } from "../../access/principals.ts";
import { afterArgument, LISTED_MAX, rangedInteger, word } from "../../base/arguments.ts";
import { type ByteString, bytesOf, utf8 } from "../../base/byte-string.ts";
import { NO_KEYS } from "../../base/command.ts";
import { DeclaredError } from "../../base/command-error.ts";
import { tenantOf } from "../../base/database-names.ts";
import { errors, syntaxError } from "../../base/errors.ts";
import { isRejected } from "../../base/outcome.ts";
import { array, bulk, integer, NULL, OK, type Reply } from "../../base/reply.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { onceCommand } from "./once.ts";
import { partOfPool } from "./pools.ts";
import { SESSIONS, type Session, Sessions } from "./sessions.ts";

/** Returns the session with this id. Throws if it does not exist, or belongs to another user. */
function ownSession(context: KernelContext, id: ByteString): Session {
  const sessions = new Sessions(context);
  const session = sessions.current(id);
  if (session === undefined) throw errors.noSession();
  if (sessions.isForeign(session, context.user)) throw errors.foreignSession();
  return session;
}

/** Opens a session for the running user, and returns its name. */
function openSession(context: KernelContext, timeoutMs: number, clientKey: ByteString): ByteString {
  const { index, start, config, user, random } = context;
  const owner = context.owners.of(user);
  const tenant = user === SYSTEM ? 0 : tenantOf(context.meta.database);
  const { held, limit } = partOfPool(context, SESSIONS, "count", { owner, tenant }, config.sessionsPerUserMax);
  if (held >= limit) throw errors.tooManyUserSessions(limit);
  // The random part makes the name secret: it gives access to a session without a user.
  const id = `${index}.${++context.meta.sequence}.${random.below(2 ** 48).toString(36)}`;
  new Sessions(context).open(id, { timeoutMs, owner, tenant, clientKey }, start);
  return id;
}

const timeoutArgument = (arg: string): number => rangedInteger(arg, 1, TIMEOUT_MS_MAX, errors.sessionTimeoutRange);

function sequenceArgument(arg: string): number {
  return rangedInteger(arg, 1, 2 ** 48 - 1, errors.sequenceRange);
}

/**
 * The maximum nesting depth of a stored reply that SESSION.OUTCOME or SESSION.RESOLVE returns. These commands return the stored
 * reply of an earlier command inside their own reply. A session can store that reply in turn, so repeating this could nest
 * replies without bound. Replies that are not nested in this way stay below the limit.
 */
const OUTCOME_DEPTH_MAX = 128;

function readOutcome(context: KernelContext, id: ByteString, session: Session, sequence: number): Reply | undefined {
  return new Sessions(context).replyOf(id, session, sequence, (depth) => {
    context.budget.unpack();
    if (depth > OUTCOME_DEPTH_MAX) throw errors.outcomeTooDeep();
  });
}

function outcomeReply(session: Session, sequence: number, stored: Reply | undefined): Reply {
  if (stored !== undefined) return array([bulk(isRejected(stored) ? "rejected" : "applied"), stored]);
  return array([bulk(sequence <= session.acknowledged ? "forgotten" : "pending"), NULL]);
}

export const sessionCommands: BuiltInFamily = {
  name: "session",
  title: "Sessions",
  isForTenants: true,
  commands: [
    onceCommand,
    {
      name: "SESSION.ATTACH",
      arity: 4,
      // It lacks the flag `grows`, because its client needs a session to delete data. The number of sessions has its own limits.
      flags: ["write", "fast", "no-multi", "changes-no-keys", "when-suspended"],
      keys: NO_KEYS,
      summary:
        "Raises the generation of a session, so that no ordered command of an earlier generation is applied any more. If the user has no such session, it opens a new one with this time-out, but at most ten minutes. Returns the name of the session, and the number of its last ordered command that has run. The time-out 0 ends the session instead, and returns null.",
      isInternal: true,
      syntax: "SESSION.ATTACH session generation milliseconds",
      examples: [
        { run: "SESSION.ATTACH none 1 60000", reply: '1) "1.1.lb4raig19"\n2) (integer) 0' },
        { run: "SESSION.ATTACH 1.1.lb4raig19 2 60000", reply: '1) "1.1.lb4raig19"\n2) (integer) 0' },
        {
          run: "SESSION.ATTACH 1.1.lb4raig19 1 60000",
          reply: "(error) STALE the session has generation 2; this attempt was not applied",
        },
      ],
      run(context, [name, number, timeout]) {
        const generation = rangedInteger(number!, 1, 2 ** 48 - 1, errors.generationRange);
        // This command needs no permission, so its sessions must not outlast their clients for long.
        const timeoutMs = timeout === "0" ? 0 : Math.min(timeoutArgument(timeout!), context.config.sessionTimeoutMs);
        const sessions = new Sessions(context);
        const named = sessions.read(name!);
        const isOwn = named !== undefined && !sessions.isForeign(named, context.user);
        if (isOwn && generation < named.generation) throw errors.otherGeneration(named.generation);
        if (timeoutMs === 0) {
          if (isOwn) sessions.close(name!, named);
          return NULL;
        }
        const id = isOwn ? name! : openSession(context, timeoutMs, "");
        const session = isOwn ? named : sessions.read(id)!;
        session.generation = generation;
        sessions.keep(id, session, context.start);
        return array([bulk(id), integer(session.lastOrdered)]);
      },
    },
    {
      name: "SESSION.CLOSE",
      arity: 2,
      flags: ["write", "fast", "when-suspended"],
      keys: NO_KEYS,
      summary: "Ends a session and removes its replies. Returns 0 if the session does not exist.",
      syntax: "SESSION.CLOSE session",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        { run: "SESSION.CLOSE 1.1.lb4raig19", reply: "(integer) 1" },
        { run: "SESSION.CLOSE 1.1.lb4raig19", reply: "(integer) 0" },
      ],
      run(context, [id]) {
        if (new Sessions(context).read(id!) === undefined) return integer(0);
        new Sessions(context).close(id!, ownSession(context, id!));
        return integer(1);
      },
    },
    {
      name: "SESSION.END",
      arity: 2,
      flags: ["write", "fast", "admin"],
      keys: NO_KEYS,
      summary: "Ends a session of any user, for administrators. Returns 0 if the session does not exist.",
      syntax: "SESSION.END session",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        { run: "SESSION.END 1.1.lb4raig19", reply: "(integer) 1" },
      ],
      run(context, [id]) {
        const sessions = new Sessions(context);
        const session = sessions.read(id!);
        if (session === undefined) return integer(0);
        sessions.close(id!, session);
        return integer(1);
      },
    },
    {
      name: "SESSION.KEEP",
      arity: 2,
      flags: ["write", "fast", "when-suspended"],
      keys: NO_KEYS,
      summary: "Restarts the time-out of a session.",
      syntax: "SESSION.KEEP session",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        { run: "SESSION.KEEP 1.1.lb4raig19", reply: "OK" },
        { run: "SESSION.KEEP 9.9", reply: "(error) NOSESSION the session does not exist or has ended" },
      ],
      run(context, [id]) {
        const session = ownSession(context, id!);
        new Sessions(context).keep(id!, session, context.start);
        return OK;
      },
    },
    // A Byzantine replica may give a client the session of another client. The client binds the session to a new key and
    // compares the answers of f + 1 replicas to this command.
    {
      name: "SESSION.KEY",
      arity: 2,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary: "Returns the client's public key to which a session is bound; null if it is not bound.",
      isInternal: true,
      syntax: "SESSION.KEY session",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        { run: "SESSION.KEY 1.1.lb4raig19", reply: "(nil)" },
        { run: "SESSION.KEY 9.9", reply: "(error) NOSESSION the session does not exist or has ended" },
      ],
      run(context, [id]) {
        const sessions = new Sessions(context);
        const session = sessions.read(id!);
        if (session === undefined) throw errors.noSession();
        return session.clientKey === "" ? NULL : bulk(session.clientKey);
      },
    },
    {
      name: "SESSION.LIST",
      arity: -1,
      flags: ["readonly", "admin"],
      keys: NO_KEYS,
      summary:
        "Returns up to 100 sessions with user, milliseconds since the last command, and time-out, for administrators. `AFTER` continues after a session.",
      syntax: "SESSION.LIST [AFTER session]",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        {
          run: "SESSION.LIST",
          reply: '1) 1) "1.1.lb4raig19"\n   2) ""\n   3) (integer) 0\n   4) (integer) 600000',
        },
      ],
      run(context, args) {
        const { now } = context;
        const sessions = new Sessions(context).list(afterArgument(args), LISTED_MAX);
        return array(
          sessions.map(([id, { lastActive, timeoutMs, owner }]) =>
            array([
              bulk(id),
              bulk(utf8(userNameOf(owner.name))),
              integer(Math.max(0, now - lastActive)),
              integer(timeoutMs),
            ]),
          ),
        );
      },
    },
    {
      name: "SESSION.OPEN",
      arity: -1,
      flags: ["write", "grows", "fast", "no-multi", "when-suspended"],
      keys: NO_KEYS,
      summary: "Opens a session and returns its name. Each numbered command of a session is applied at most once.",
      syntax: "SESSION.OPEN [TIMEOUT milliseconds] [KEY public-key]",
      examples: [{ run: "SESSION.OPEN TIMEOUT 60000", reply: '"1.1.lb4raig19"' }],
      run(context, args) {
        let timeoutMs = context.config.sessionTimeoutMs;
        let key = "";
        for (let at = 0; at < args.length; at += 2) {
          const value = args[at + 1];
          if (value === undefined) throw syntaxError();
          if (word(args[at]) === "timeout") timeoutMs = timeoutArgument(value);
          else if (word(args[at]) === "key") key = keyArgument(value);
          else throw syntaxError();
        }
        return bulk(openSession(context, timeoutMs, key));
      },
    },
    {
      name: "SESSION.OUTCOME",
      arity: 3,
      flags: ["readonly", "fast"],
      keys: NO_KEYS,
      summary:
        "Returns the outcome of a numbered command: `applied` or `rejected` with its reply, `forgotten` or `pending`. A command that has failed is `applied` only if it has left an effect, as a script can.",
      syntax: "SESSION.OUTCOME session sequence",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        { run: "SESSION.OUTCOME 1.1.lb4raig19 1", reply: '1) "pending"\n2) (nil)' },
      ],
      run(context, [id, number]) {
        const sequence = sequenceArgument(number!);
        const session = new Sessions(context).current(id!);
        if (session === undefined) throw errors.noSession();
        // The replies can contain keys that only the user of the session may read.
        if (context.user !== SYSTEM && new Sessions(context).isForeign(session, context.user))
          throw errors.foreignSession();
        return outcomeReply(session, sequence, readOutcome(context, id!, session, sequence));
      },
    },
    {
      name: "SESSION.RESOLVE",
      arity: 3,
      flags: ["write", "fast", "when-suspended"],
      keys: NO_KEYS,
      summary:
        "Rejects a number of a session permanently, unless it was applied. Returns its outcome. The number must be within the window of the session.",
      syntax: "SESSION.RESOLVE session sequence",
      examples: [
        { run: "SESSION.OPEN", reply: '"1.1.lb4raig19"' },
        {
          run: "SESSION.RESOLVE 1.1.lb4raig19 1",
          reply: '1) "rejected"\n2) (error) REJECTED the command was resolved and will never be applied',
        },
      ],
      run(context, [id, number]) {
        const sessions = new Sessions(context);
        const sequence = sequenceArgument(number!);
        const session = ownSession(context, id!);
        const known = readOutcome(context, id!, session, sequence);
        if (known !== undefined || sequence <= session.acknowledged) return outcomeReply(session, sequence, known);
        const refusal = sessions.rejectionError(session, sequence);
        if (refusal !== undefined) throw new DeclaredError(refusal);
        const reply = errors.commandResolved.reply();
        sessions.reject(id!, session, sequence, reply, context.start);
        return outcomeReply(session, sequence, reply);
      },
    },
  ],
};

const TIMEOUT_MS_MAX = 30 * 24 * 3_600_000;

/**
 * Checks and returns the public key of a new session. An empty key must be refused, because it would disable the signature check.
 */
function keyArgument(arg: ByteString): ByteString {
  if (arg.length !== PUBLIC_KEY_BYTES) throw errors.clientKey();
  if (isWeakKey(bytesOf(arg))) throw errors.weakKey();
  return arg;
}

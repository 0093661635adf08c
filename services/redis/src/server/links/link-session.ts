// The session in which a link of a proxy writes. Once it is attached, no attempt of an earlier link can be applied. So the state
// shows for each repeated command whether it has run, and a refusal by this replica is final.
import { performance } from "node:perf_hooks";
import { type ByteString, bytesOf, type ErrorReply, kernelErrors, type Reply, refusalCode } from "@quorate/machine";
import { type Connection, indeterminateText, type Ordering } from "@quorate/server";
import { error } from "../replies.ts";
import type { ServerView } from "../server-command.ts";
import { submitFor } from "../submit-for.ts";
import { SESSION_MS } from "./proxy-protocol.ts";

const KEEP_MS = SESSION_MS / 4;
const NEEDS_RULE = "to write through the proxy, the user needs the rule +session.attach";

const OTHER_GENERATION = kernelErrors.otherGeneration.reply(0).id;
const PASSING_IDS: ReadonlySet<string | undefined> = new Set(
  [
    kernelErrors.beyondWindow.reply(0, 0),
    kernelErrors.commandExpired.reply(),
    kernelErrors.otherGeneration.reply(0),
    kernelErrors.outOfOrder.reply(0, 0),
    kernelErrors.replyDeferred.reply(),
    kernelErrors.sessionEnded.reply(),
    kernelErrors.unacknowledgedReplies.reply(0),
  ].map(({ id }) => id),
);

/** The replies for a repeated command whose stored reply is not available. They are final, because a repeat would get them again. */
const NOT_PERMITTED = error(indeterminateText("this connection may not read the stored reply", {}));
const NOT_READABLE = error(indeterminateText("this replica cannot read the stored reply", {}));

/** Whether a reply only says that this attempt has no result. A command's own error never does, not even that of SESSION.RESOLVE. */
export const needsRepeat = (reply: Reply): boolean =>
  reply.kind === "error" &&
  reply.effect === undefined &&
  reply !== NOT_PERMITTED &&
  reply !== NOT_READABLE &&
  (reply.id === undefined ? /^(NOQUORUM|LOADING|INDETERMINATE)$/.test(refusalCode(reply)) : PASSING_IDS.has(reply.id));

/** Whether SESSION.ATTACH has failed because a newer link has attached the session. */
export const isSuperseded = (reply: Reply): boolean => reply.kind === "error" && reply.id === OTHER_GENERATION;

/** Whether a reply that needs a repeat only reports a limit of the session, and no failure. */
export const isAtLimit = (reply: Reply): boolean => refusalCode(reply) === "WINDOW";

export class LinkSession {
  id: ByteString;
  acknowledged = 0;
  readonly #server: ServerView;
  readonly #connection: Connection;
  readonly #generation: number;
  /** The number of the last command that has run through an earlier link. */
  #repeatedUpTo = 0;
  /** The numbers whose stored replies this link has read. Copies of a reply could wait in memory, where no limit counts them. */
  readonly #corrected = new Set<number>();
  #attachedBy: Pick<Connection, "actor" | "signedIn" | "stamp"> | undefined;
  #submitted = 0;
  #keptAt = 0;

  constructor(server: ServerView, connection: Connection, id: ByteString, generation: number) {
    this.#server = server;
    this.#connection = connection;
    this.id = id;
    this.#generation = generation;
  }

  /** Attaches the session, or a new one if it has ended. Resolves with the reply of SESSION.ATTACH. */
  async attach(): Promise<Reply> {
    const { actor, signedIn, stamp } = this.#connection;
    this.#attachedBy = { actor, signedIn, stamp };
    const reply = await this.#submit();
    const [id, last] = reply.kind === "array" ? reply.items : [];
    if (id?.kind === "bulk" && last?.kind === "integer") {
      this.id = id.value;
      this.#repeatedUpTo = Number(last.value);
    }
    return reply;
  }

  /** Keeps the session from its time-out, because a command can wait for a key without a limit. */
  keep(now: number): void {
    if (now - this.#keptAt > KEEP_MS) void this.#submit();
  }

  /** Ends the session, unless another link has attached it. If that fails, the session times out. */
  end(): void {
    void submitFor(this.#server.replica, this.#attachedBy!, this.#words(0));
  }

  /** `isLast` returns whether no other link can follow this one. The session then keeps only the newest reply. */
  orderingOf(sequence: number, isLast: () => boolean): Ordering {
    return {
      isRepeated: sequence <= this.#repeatedUpTo,
      numbering: () => {
        const order = { generation: this.#generation, after: Math.min(this.#submitted, sequence - 1) };
        this.#submitted = sequence;
        return { id: this.id, sequence, acknowledgedUpTo: isLast() ? sequence - 1 : this.acknowledged, order };
      },
      correct: (refusal) => this.#correct(sequence, refusal),
    };
  }

  #correct(sequence: number, refusal: ErrorReply): Reply {
    return needsRepeat(refusal) ? refusal : (this.#storedReply(sequence) ?? refusal);
  }

  /** Returns undefined if the session has no reply. The read runs as the system, so only the client that has attached gets it. */
  #storedReply(sequence: number): Reply | undefined {
    const { actor, signedIn } = this.#connection;
    const isSameClient = actor === this.#attachedBy?.actor && signedIn === this.#attachedBy.signedIn;
    if (!isSameClient || this.#corrected.has(sequence) || this.#accessRefusal() !== undefined) return NOT_PERMITTED;
    const outcome = this.#server.replica.readStale(["SESSION.OUTCOME", this.id, String(sequence)].map(bytesOf));
    const [state, stored] = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
    if (state?.kind !== "bulk") return NOT_READABLE;
    if (state.value !== "applied" && state.value !== "rejected") return undefined;
    this.#corrected.add(sequence);
    return stored;
  }

  #accessRefusal(): string | undefined {
    const { actor, signInRefusal } = this.#connection;
    const { access, replica } = this.#server;
    return signInRefusal ?? access.refusal(actor, replica.commands.get("session.attach")!);
  }

  /** Submits SESSION.ATTACH past the connection, which may have an open transaction. */
  async #submit(): Promise<Reply> {
    this.#keptAt = performance.now();
    const refusal = this.#accessRefusal();
    if (refusal !== undefined) return error(refusal.startsWith("NOPERM") ? `${refusal}; ${NEEDS_RULE}` : refusal);
    return await submitFor(this.#server.replica, this.#connection, this.#words(SESSION_MS));
  }

  #words(timeoutMs: number): readonly ByteString[] {
    return ["SESSION.ATTACH", this.id, String(this.#generation), String(timeoutMs)];
  }
}

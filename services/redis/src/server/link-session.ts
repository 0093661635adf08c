// The session in which a link of a proxy writes. Once it is attached, no attempt of an earlier link can be applied. So the state
// shows for each repeated command whether it has run, and a refusal by this replica is final.
import { performance } from "node:perf_hooks";
import { type ByteString, bytesOf, kernelErrors, type Reply } from "@quorate/machine";
import { type Connection, indeterminateText, type Ordering } from "@quorate/server";
import { SESSION_MS } from "./proxy-protocol.ts";
import { error } from "./replies.ts";
import type { ServerView } from "./server-command.ts";
import { submitFor } from "./submit-for.ts";

const KEEP_MS = SESSION_MS / 4;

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

/** Whether a reply only says that this attempt has no result. A script cannot imitate that, because its errors have another id. */
export const needsRepeat = (reply: Reply): boolean =>
  reply.kind === "error" &&
  (reply.id === undefined ? /^(NOQUORUM|LOADING|INDETERMINATE) /.test(reply.text) : PASSING_IDS.has(reply.id));

/** Whether a reply that needs a repeat only reports a limit of the session, and no failure. */
export const isAtLimit = (reply: Reply): boolean => reply.kind === "error" && reply.text.startsWith("WINDOW ");

export class LinkSession {
  id: ByteString;
  acknowledged = 0;
  readonly #server: ServerView;
  readonly #connection: Connection;
  readonly #generation: number;
  /** The number of the last command that has run through an earlier link. */
  #repeatedUpTo = 0;
  #correctedUpTo = 0;
  #attachedBy: Pick<Connection, "actor" | "signedIn"> | undefined;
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
    const { actor, signedIn } = this.#connection;
    this.#attachedBy = { actor, signedIn };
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

  orderingOf(sequence: number): Ordering {
    return {
      isRepeated: sequence <= this.#repeatedUpTo,
      numbering: () => {
        const order = { generation: this.#generation, after: Math.min(this.#submitted, sequence - 1) };
        this.#submitted = sequence;
        return { id: this.id, sequence, acknowledgedUpTo: this.acknowledged, order };
      },
    };
  }

  /** Returns the reply for a repeated command that got an error. This replica may refuse a command that another one has applied. */
  corrected(sequence: number, refusal: Reply): Reply {
    const { actor, signedIn } = this.#connection;
    // The read runs as the system, and outside the work queue. So only the client that has attached gets it, once for each number.
    const isSameClient = actor === this.#attachedBy?.actor && signedIn === this.#attachedBy.signedIn;
    if (!isSameClient || sequence <= this.#correctedUpTo || this.#accessRefusal() !== undefined)
      return error(indeterminateText("this connection may not read the stored reply", {}));
    this.#correctedUpTo = sequence;
    const outcome = this.#server.replica.readStale(["SESSION.OUTCOME", this.id, String(sequence)].map(bytesOf));
    const [state, stored] = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
    if (state?.kind !== "bulk") return error(indeterminateText("this replica cannot read the stored reply", {}));
    return state.value === "applied" ? stored! : refusal;
  }

  #accessRefusal(): string | undefined {
    const [{ actor, signInRefusal }, { access, replica }] = [this.#connection, this.#server];
    return signInRefusal ?? access.refusal(actor, replica.commands.get("session.attach")!);
  }

  /** Submits SESSION.ATTACH past the connection, which may have an open transaction. */
  async #submit(): Promise<Reply> {
    this.#keptAt = performance.now();
    const refusal = this.#accessRefusal();
    if (refusal !== undefined) return error(refusal);
    return await submitFor(this.#server.replica, this.#connection, [
      "SESSION.ATTACH",
      this.id,
      String(this.#generation),
      String(SESSION_MS),
    ]);
  }
}

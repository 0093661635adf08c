// How a service extends connections for its commands. Every connection of a replica has one handler from each extension, so the
// commands behave the same through all servers and through `call`.
import type { Reply, TableEntry } from "@quorate/machine";
import type { Access } from "../access/access.ts";
import type { Outcome, Words } from "../replica-api.ts";
import type { LocalOptions, Make, PendingCommand } from "./entry.ts";

/** A function that creates, for one client connection, the object with which a service intercepts that connection's commands. */
export type HandlerFactory = (context: HandlerContext) => ConnectionHandler;

/**
 * The part of a service that intercepts the commands of one connection. The connection offers each command, in order, to `take`,
 * or to `takeLocal` if the server runs the command itself. If the method returns true, the handler must answer the command or
 * send it to the replica.
 */
export interface ConnectionHandler {
  /** Memory that the handler keeps between commands. */
  readonly heldBytes: number;
  /**
   * Whether this handler has itself submitted a write that may still be unanswered. An example is a blocked pop, which the
   * handler submits again after a client has pushed to the list. While this is true, the connection's linearizable reads go
   * through the log, so that they are ordered after that write.
   */
  readonly hasOpenWrites: boolean;
  /**
   * Offers a command to the handler, which returns true if it takes over the command. The number of arguments and the user's
   * permission are already checked, unless the command has the flag `connection`; the handler must check such a command itself.
   */
  take(pending: PendingCommand, command: TableEntry): boolean;
  takeLocal(pending: PendingCommand, make: Make, options: LocalOptions): boolean;
  /** Called when a command was refused before it was submitted. */
  refused(): void;
  /** Called when a command was submitted to the log. */
  submitted(command: TableEntry, words: Words): void;
  /** Called when the connection is reset to its initial state. */
  reset(): void;
}

export interface HandlerContext {
  readonly access: Access;
  readonly connection: {
    readonly actor: string;
    readonly database: number;
    readonly isAllowedIn: boolean;
    readonly signInRefusal: string | undefined;
  };
  readonly pipeline: HandlerPipeline;
}

/**
 * The operations that a service may perform on a client's command that it has intercepted. They all keep the guarantees that
 * `pipeline.ts` lists, such as answering commands in order.
 */
export interface HandlerPipeline {
  /** Whether any connection of the replica has an unanswered write. */
  readonly isReplicaWriting: boolean;
  answer(pending: PendingCommand, reply: Reply): void;
  /** Answers the command with an error, and tells all handlers of the connection that a command was refused. */
  refuse(pending: PendingCommand, text: string): void;
  /** Sends the command to the replica: through the log or, for most reads, without the log. */
  send(pending: PendingCommand, command: TableEntry): void;
  /** Counts memory that the handler has moved into a command, such as the queued commands of a transaction. */
  enlarge(pending: PendingCommand, bytes: number): void;
  /** Runs a linearizable read as the system, for a command that waits. The read is refused if that command has ended by then. */
  readFor(pending: PendingCommand, words: Words, receive: (outcome: Outcome) => void): void;
  /** Keeps later commands from starting until this command has its answer. */
  holdLater(pending: PendingCommand): void;
  /** Calls `start` when all earlier commands are answered. Later commands do not start until then. */
  afterEarlier(pending: PendingCommand, start: () => void): void;
  /** Takes a command out of processing, and lets it wait without a time-out. The command must have had no effect so far. */
  suspend(pending: PendingCommand): void;
  /**
   * Sends a command to the replica after `suspend` has made it wait, and starts a new time-out. Set `isStale` if the command is a
   * read and the local state is new enough to answer it.
   */
  resume(pending: PendingCommand, command: TableEntry, isStale: boolean): void;
  /**
   * Finishes a command that was applied, but needs more work in the server. Calls the functions in `steps` in order, without a
   * time-out, and awaits any promise that they return. Then answers with `reply`.
   */
  complete(pending: PendingCommand, steps: readonly (() => unknown)[], reply: Reply): void;
  /** Counts a part that a step of `complete` adds to the reply as memory of the client, until the command is answered. */
  keep(pending: PendingCommand, part: Reply): void;
  /**
   * Returns the error text for an exception from a command that the server runs itself. Reports the exception as a defect unless
   * it is a `CommandError`.
   */
  failureText(error: unknown): string;
}

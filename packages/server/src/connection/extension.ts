// How a service extends connections for its commands. Every connection of a replica has one handler from each extension, so the
// commands behave the same through all servers and through `call`.
import type { Reply, TableEntry } from "@quorate/machine";
import type { Access } from "../access/access.ts";
import type { Words } from "../replica-api.ts";
import type { LocalOptions, Make, PendingCommand } from "./entry.ts";

/** Makes the handler of one connection. */
export type HandlerFactory = (context: HandlerContext) => ConnectionHandler;

/** The connection calls `take` and `takeLocal` in the order of the commands. After true, the handler must answer or send. */
export interface ConnectionHandler {
  /** Memory that the handler keeps between commands. */
  readonly heldBytes: number;
  /** Whether writes that earlier commands may have caused are unanswered. A linearizable read then follows them through the log. */
  readonly hasOpenWrites: boolean;
  /** The connection has checked the arity and the permission, unless the command has the flag `connection`. */
  take(pending: PendingCommand, command: TableEntry): boolean;
  takeLocal(pending: PendingCommand, make: Make, options: LocalOptions): boolean;
  /** A command was refused before it was submitted. */
  refused(): void;
  /** A command was submitted to the log. */
  submitted(command: TableEntry, words: Words): void;
  /** The connection returns to its first state. */
  reset(): void;
}

export interface HandlerContext {
  readonly access: Access;
  readonly connection: { readonly database: number; readonly isAllowedIn: boolean };
  readonly pipeline: HandlerPipeline;
}

/** What a handler may do with a command that it took. The guarantees of `pipeline.ts` hold for all of it. */
export interface HandlerPipeline {
  /** Whether any connection of the replica has an unanswered write. */
  readonly isReplicaWriting: boolean;
  answer(pending: PendingCommand, reply: Reply): void;
  /** Answers with an error, and tells all handlers. */
  refuse(pending: PendingCommand, text: string): void;
  /** Submits the words to the log, or reads without the log. */
  send(pending: PendingCommand, command: TableEntry): void;
  /** No later command starts before this one has its answer. */
  holdLater(pending: PendingCommand): void;
  /** Calls `start` when all earlier commands are answered. No later command starts before. */
  afterEarlier(pending: PendingCommand, start: () => void): void;
  /** The command has had no effect so far, and waits without a time-out. */
  suspend(pending: PendingCommand): void;
  /** Sends a suspended command with a new time-out. `isStale`: the command is a read, and the local state is new enough. */
  resume(pending: PendingCommand, command: TableEntry, isStale: boolean): void;
  /** The command was applied. Runs the steps in order without a time-out, awaits their promises, and then answers. */
  complete(pending: PendingCommand, steps: readonly (() => unknown)[], reply: Reply): void;
  /** The error text for an exception of a server's command. Reports the exception if it is a defect. */
  failureText(error: unknown): string;
}

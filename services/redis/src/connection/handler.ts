// Adds Redis's transactions, blocking commands and `KEYS` in pages to the connections of all servers.
import { KeyWaiters, type TableEntry } from "@quorate/machine";
import type {
  Connection,
  ConnectionExtension,
  ConnectionHandler,
  HandlerContext,
  LocalOptions,
  Make,
  PendingCommand,
  RunningReplica,
  Words,
} from "@quorate/server";
import { BlockingCommands } from "./blocking.ts";
import { type ListedBytes, takePrefixKeys } from "./prefix-keys.ts";
import { TransactionCommands } from "./transactions.ts";

export const redisExtension: ConnectionExtension = (replica) => {
  const waiters = new KeyWaiters(replica, replica.changes);
  const listed = { total: 0 };
  return (context) => new RedisHandler(replica, waiters, listed, context);
};

export class RedisHandler implements ConnectionHandler {
  readonly transactions: TransactionCommands;
  readonly blocking: BlockingCommands;
  readonly #takeKeys: (pending: PendingCommand) => boolean;

  constructor(replica: RunningReplica, waiters: KeyWaiters, listed: ListedBytes, context: HandlerContext) {
    this.#takeKeys = (pending) => takePrefixKeys(pending, replica, context, listed);
    this.transactions = new TransactionCommands(replica, context);
    this.blocking = new BlockingCommands(waiters, context);
  }

  static of({ handlers }: Connection): RedisHandler {
    const handler = handlers.find((each) => each instanceof RedisHandler);
    if (handler === undefined) throw new TypeError("the replica was opened without the connection extension of Redis");
    return handler;
  }

  get heldBytes(): number {
    return this.transactions.current.bytes;
  }

  get hasOpenWrites(): boolean {
    return this.blocking.hasOpenWrites;
  }

  /**
   * Takes over the execution of a command, and returns true, if it belongs to a transaction, is `KEYS` with a prefix pattern, or
   * is a blocking command. Returns false for other commands. In a transaction, a blocking command is queued and never waits.
   */
  take(pending: PendingCommand, command: TableEntry): boolean {
    if (this.transactions.take(pending, command)) return true;
    return command.name === "KEYS" ? this.#takeKeys(pending) : this.blocking.take(pending, command);
  }

  takeLocal(pending: PendingCommand, make: Make, options: LocalOptions): boolean {
    return this.transactions.takeLocal(pending, make, options);
  }

  refused(): void {
    this.transactions.current.fail();
  }

  submitted(command: TableEntry, words: Words): void {
    this.blocking.submitted(command, words);
  }

  reset(): void {
    this.transactions.current.reset();
  }
}

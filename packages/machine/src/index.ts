export { ByteMap, ByteSet } from "./bytes/byte-map.ts";
export { type ByteString, byteString, bytesOf, joined, textOf, utf8 } from "./bytes/byte-string.ts";
export { categoriesIn } from "./commands/categories.ts";
export {
  type Arguments,
  arityFits,
  type CommandContext,
  type CommandDefinition,
  type CommandExample,
  type CommandFamily,
  type CommandFlag,
  type KeySpec,
  type Message,
  NESTING_MAX,
} from "./commands/command.ts";
export { CommandError, noPermission, OUT_OF_MEMORY, unknownCommand, wrongArity } from "./commands/command-error.ts";
export { globOf, PATTERN_BYTES_MAX } from "./commands/glob.ts";
export { kernelModule } from "./commands/kernel.ts";
export { redisModule } from "./commands/redis-module.ts";
export { commandReference } from "./commands/reference.ts";
export { PART } from "./commands/runner.ts";
export {
  type CommandTable,
  commandsWithin,
  commandTable,
  type InnerCommand,
  keysOf,
  mayGrow,
  type TableEntry,
} from "./commands/table.ts";
export { type UserChange, userChanges } from "./commands/users.ts";
export { type ConnectionStep, ConnectionTransaction } from "./connection-transaction.ts";
export { cryptographicDigester } from "./digest/cryptographic-digester.ts";
export { type ContentHash, type Digester, fastDigester } from "./digest/digester.ts";
export { type Census, createMachine, type KeyValueMachine, type MachineOptions } from "./machine.ts";
export { type Restoration, restoreAsNew, SnapshotError } from "./machine-snapshot.ts";
export {
  defineModule,
  type ModuleCommand,
  type ModuleCommandOptions,
  type ModuleContext,
  type ModuleOptions,
} from "./modules/define-module.ts";
export { guardModules } from "./modules/guard.ts";
export type { Module, Records } from "./modules/module.ts";
export { type EntriesOptions, type Json, type ModuleState, Refusal } from "./modules/module-state.ts";
export { packReply, unpackReply } from "./reply/pack-reply.ts";
export { formatDouble, printReply, quote } from "./reply/print-reply.ts";
export { type Reply, replyBytes } from "./reply/reply.ts";
export { configOf, DEFAULT_CONFIG, type MachineConfig } from "./state/config.ts";
export { DATABASES, databaseOf, databasePrefix, locatedWords } from "./state/databases.ts";
export { EVICTION_POLICIES } from "./state/eviction.ts";
export { PARTS_MAX } from "./state/parts.ts";
export { permits, type User } from "./state/users.ts";
export { Batch } from "./store/batch.ts";
export { MemoryStore } from "./store/memory-store.ts";
export {
  type Entry,
  type Range,
  STORE_KEY_BYTES_MAX,
  type Store,
  StoreFailure,
  type StoreReader,
  type StoreReplacement,
  type StoreSnapshot,
  type Write,
} from "./store/store.ts";
export { type KeyWaiter, KeyWaiters, waitingTime } from "./waiting/key-waiters.ts";
export type { ObservedState } from "./waiting/observed-state.ts";
export { type KeyChange, RecentChanges } from "./waiting/recent-changes.ts";

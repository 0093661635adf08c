export { accessErrors } from "./access/errors.ts";
export { type Denial, denialReply, Permissions } from "./access/permissions.ts";
export { type KeyAccess, type RuleFacts, ruleCategories } from "./access/rule-facts.ts";
export { ALL_CHANNELS_RULE, ALL_KEYS_RULE, ruleNamesIn, type Selector, selectorOf } from "./access/rules.ts";
export type { User } from "./access/user.ts";
export { DEFAULT_USER, OPEN as OPEN_USER, SHA256 } from "./access/user-rules.ts";
export { type Attempt, attemptIn, attemptOf, REFUSAL_WINDOW_MS, REFUSALS_MAX } from "./audit/attempts.ts";
export { REPORT_REFUSAL } from "./audit/audited-commands.ts";
export { compileRules, type KeyTest } from "./audit/rules.ts";
export { ByteMap, ByteSet } from "./bytes/byte-map.ts";
export {
  afterPrefix,
  type ByteString,
  byteString,
  bytesOf,
  compareByteStrings,
  joined,
  textOf,
  utf8,
  withoutLineBreaks,
  writeBytes,
} from "./bytes/byte-string.ts";
export { packList, readU48, sized, U48_MAX, Unpacker, u48, varint } from "./bytes/packing.ts";
export { sha1 } from "./bytes/sha1.ts";
export { checkFirstUsers } from "./check-first-users.ts";
export {
  doubleArgument,
  INT64_MAX,
  INT64_MIN,
  int64,
  integerArgument,
  multiPopArguments,
  parseDouble,
  parseInt64,
  popCount,
  positionOf,
  positionRange,
  rangedInteger,
  strtod,
  word,
} from "./commands/arguments.ts";
export {
  ALL_KEYS,
  type Arguments,
  type Authority,
  arityFits,
  type CommandContext,
  type CommandDefinition,
  type CommandExample,
  type CommandFamily,
  type CommandFlag,
  countedKeys,
  FIRST_KEY,
  type KeySpec,
  keysOf,
  type Message,
  NESTING_MAX,
  NO_KEYS,
  TWO_KEYS,
} from "./commands/command.ts";
export {
  CommandError,
  DeclaredError,
  type DeclaredErrors,
  declareErrors,
  OverBudget,
} from "./commands/command-error.ts";
export {
  errors as kernelErrors,
  noPermission,
  OUT_OF_MEMORY,
  shown,
  syntaxError,
  unknownCommand,
  untilZero,
  wouldExceed,
  wrongArity,
  wrongType,
} from "./commands/errors.ts";
export { globOf, PATTERN_BYTES_MAX } from "./commands/glob.ts";
export { guardErrors, mayEnterByzantineMode } from "./commands/guard.ts";
export { kernelModule } from "./commands/kernel.ts";
export { checkJoin } from "./commands/members.ts";
export { presentObservers, removeObserver } from "./commands/observers.ts";
export { PART } from "./commands/parts.ts";
export { choiceCount, distinctRanks, repeatedChoices } from "./commands/random.ts";
export { commandReference } from "./commands/reference.ts";
export { prepareDigester, putObserver, seatMembers } from "./commands/selection.ts";
export { heldBytes, payloadBytes } from "./commands/sizes.ts";
export {
  type CommandTable,
  commandsWithin,
  commandTable,
  type InnerCommand,
  mayGrow,
  mayGrowJournals,
  type TableEntry,
} from "./commands/table.ts";
export { type UserChange, userChanges } from "./commands/users.ts";
export { cryptographicDigester } from "./digest/cryptographic-digester.ts";
export { type ContentHash, type Digester, fastDigester } from "./digest/digester.ts";
export { type Census, createMachine, type Machine, type MachineOptions } from "./machine.ts";
export { piecesFrom, type Restoration, restoreAsNew, SnapshotError } from "./machine-snapshot.ts";
export {
  defineModule,
  type ModuleCommand,
  type ModuleCommandOptions,
  type ModuleContext,
  type ModuleOptions,
} from "./modules/define-module.ts";
export { guardModules } from "./modules/guard.ts";
export type { DeadlineKind, JournalCounts, JournalHooks, Module, Records } from "./modules/module.ts";
export { type EntriesOptions, type Json, type ModuleState, Refusal } from "./modules/module-state.ts";
export { isApprovedBy } from "./polls/authority.ts";
export { ballotMessage } from "./polls/signature.ts";
export { verbatimReply } from "./reply/error-words.ts";
export { packReply, unpackReply } from "./reply/pack-reply.ts";
export { formatDouble, printReply, quote } from "./reply/print-reply.ts";
export {
  array,
  bulk,
  bulkOrNull,
  double,
  dual,
  EMPTY_ARRAY,
  type ErrorReply,
  errorReply,
  integer,
  NULL,
  NULL_ARRAY,
  OK,
  type Reply,
  replyBytes,
  simple,
  VALUE_BYTES,
} from "./reply/reply.ts";
export type { WorkObserver } from "./run/runner.ts";
export { NO_MEMBER } from "./state/allowances.ts";
export {
  Budget,
  COMPILED_BYTES_MAX,
  COMPILED_MAX,
  SCRIPT_BYTES_MAX,
  SIGNATURE_STEPS,
  STEP_LIMIT_MAX,
} from "./state/budget.ts";
export { configOf, DEFAULT_CONFIG, type MachineConfig } from "./state/config.ts";
export { CountedIndex, filtered, isBulk, isLargePart, type TreeEdit, type TreeEntry } from "./state/counted-index.ts";
export {
  DATABASES,
  databaseAt,
  databaseOf,
  databasePrefix,
  isReserved,
  isTenant,
  locatedWords,
  tenantOfName,
  tenantPrefix,
  withoutTenant,
} from "./state/databases.ts";
export type { Deadline } from "./state/deadlines.ts";
export { spareBytes } from "./state/eviction.ts";
export { DOCUMENT, type KeyEntry } from "./state/headers.ts";
export { EVICTION_POLICIES, recentUses, useOrder } from "./state/key-uses.ts";
export { type Collection, EXPIRE_AT_MAX, Keyspace, keyBytes } from "./state/keyspace.ts";
export { cursorOf, memberKey, memberOf } from "./state/layout.ts";
export { isLease } from "./state/leases.ts";
export { commonLevel, type LevelRecord, supportOf } from "./state/levels.ts";
export type { Cluster, Invitation, Learner, Roster } from "./state/members.ts";
export { type Owner, packOwner, unpackOwner } from "./state/owners.ts";
export { PARTS_MAX } from "./state/parts.ts";
export { POSTPONED, RESUME } from "./state/postponed.ts";
export type { JournalChange, Note, ProjectedChange, Projection, ProjectionRecords } from "./state/projections.ts";
export { State } from "./state/state.ts";
export { STEP_LIMIT_MIN } from "./state/step-limits.ts";
export { USER_NAME } from "./state/users.ts";
export { Batch } from "./store/batch.ts";
export { MemoryStore } from "./store/memory-store.ts";
export {
  type Entry,
  pagesOf,
  type Range,
  STORE_KEY_BYTES_MAX,
  type Store,
  StoreFailure,
  type StoreReader,
  type StoreReplacement,
  type StoreSnapshot,
  type Write,
} from "./store/store.ts";
export {
  type ChangeFailure,
  type ChangePage,
  ChangeReader,
  type KeyChange,
  LAST_REVISION_QUERY,
  type LastRevision,
  lastRevisionIn,
} from "./waiting/change-reader.ts";
export { type KeyWaiter, KeyWaiters, waitingTime } from "./waiting/key-waiters.ts";
export type { ObservedState } from "./waiting/observed-state.ts";

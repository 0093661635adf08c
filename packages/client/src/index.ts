// The public exports of the client.

export type { Command, RepliesOf, ReplyOf, Word } from "./base/command.ts";
export {
  CommittedError,
  DisagreementError,
  IndeterminateError,
  LeaseError,
  type Outcome,
  PipelineError,
  QuorateError,
  RejectedError,
  ReplyError,
  WatchError,
} from "./base/errors.ts";
export type { ClientEvent, Log } from "./base/log.ts";
export type { Value } from "./base/reply.ts";
export type { CallOptions, Client, OutcomesOf, WatchOptions } from "./client.ts";
export { bytesCmd, type Commands, cmd, type Sent } from "./commands/commands.ts";
export type { JsonCommands, SentJson } from "./commands/json-commands.ts";
export type { Levels } from "./commands/level-commands.ts";
export type { Popped, WaitOptions } from "./commands/list-commands.ts";
export { type ConnectOptions, connect } from "./connect.ts";
export type { LeaseOptions, Winner } from "./lease/acquire.ts";
export type { Lease } from "./lease/lease.ts";
export { type Condition, check, type Transaction, type TransactionReply } from "./transaction.ts";
export type { KeyValue } from "./watch/values.ts";
export type { Change, ValuedChange, Watch } from "./watch/watch.ts";

// The errors of the kernel. If Redis has the same error, the words are Redis's, because clients may parse them.
import { type ByteString, withoutLineBreaks } from "./byte-string.ts";
import { type DeclaredError, type DeclaredErrors, declareErrors, OverBudget } from "./command-error.ts";

const WORDS = {
  // Arguments
  notPositive: "ERR value is out of range, must be positive",
  keyCountNotPositive: "ERR numkeys should be greater than 0",
  countNotPositive: "ERR count should be greater than 0",
  patternTooLong: "ERR a pattern may have at most {0} bytes",
  randomBound: "ERR the bound of a random number must be an integer from 1 to 2^48",
  notBetween: "ERR value is out of range, value must between {0} and {1}",
  notAnInteger: "ERR value is not an integer or out of range",
  syntax: "ERR syntax error",
  notAFloat: "ERR value is not a valid float",
  outOfRange: "ERR value is out of range",

  // All commands
  scriptNotPermitted: "ERR The user executing the script can't run this command or subcommand",
  commandExpired: "REJECTED the command expired before it was applied",
  nestedTooDeeply: "ERR commands are nested too deeply",
  clientSignature: "NOPERM the command has no valid signature by the session's client key",
  tooManyWords: "ERR a command may have at most {0} words",
  stringTooLong: "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
  replyTooLarge: "ERR the reply exceeds the maximum of {0} bytes; request less data",
  emptyCommand: "ERR empty command",
  notHere: "ERR '{0}' cannot be run here",
  commandDefect: "ERR '{0}' failed and was not applied",
  notNestable: "ERR '{0}' cannot be run inside of another command",
  invalidCommand: "ERR invalid command: {0}",
  queryDefect: "ERR the query failed because of a defect; please report it: {0}",
  nameTooLong: "ERR a name is too long to be stored; use a shorter one",
  wrongType: "WRONGTYPE Operation against a key holding the wrong kind of value",
  keyTooLong: "ERR key exceeds the maximum of {0} bytes",
  outOfMemory: "OOM command not allowed when used memory > 'maxmemory'.",
  notFromScript: "ERR This Redis command is not allowed from script",
  noPermission: "NOPERM this user has no permissions to run the '{0}' command",
  wrongArity: "ERR wrong number of arguments for '{0}' command",
  unknownCommand: "ERR unknown command '{0}', with args beginning with: {1}",

  // Budgets
  replyWouldBeTooLarge: "ERR the reply would exceed the maximum of {0} bytes",
  commandSteps:
    "ERR the command exceeds the limit of {0} steps; split it, or raise the limit with SETTING.SET step-limit",
  userSteps: "ERR the command exceeds the limit of {0} steps for this user; split it, or raise STEPS with USER.SET",
  backgroundSteps: "ERR the work exceeds the limit of {0} steps",
  tooMuchInnerWork: "ERR the votes or hooks that the command runs exceed the limits of a commit; split the command",
  capturedOutput: "ERR a change capture has written a key that a feed or another capture covers; drop that one first",
  skipped: "ERR the cluster has skipped this work, because it ended the replicas; it was not applied. Do not repeat it",
  commandSuspended:
    "ERR the cluster has skipped this work before, because it ended the replicas; it was not applied. It is refused for a day, or until an administrator runs WORK.RETRY",
  userSuspended:
    "ERR this user is suspended, because its work has ended the replicas twice; the command was not applied. An administrator must run WORK.LIST and WORK.RETRY. After that, ONCE needs a new id",
  moduleSuspended:
    "ERR the module '{0}' is suspended, because its hook has failed; an administrator must run WORK.LIST and WORK.RETRY",
  workNotDroppable:
    "ERR the work {0} of the kind '{1}' is not a single deadline; retry it, or remove its index or feed if it has one",
  commandReadBytes: "ERR the command exceeds the limit of {0} read bytes; split it",
  commandAllocation: "ERR the command allocates more than {0} bytes of memory; split it",
  commandRecordBytes: "ERR the command exceeds the limit of {0} bytes of records in memory; split it",
  commandScriptBytes: "ERR the command exceeds the limit of {0} bytes of scripts; split it",
  stepLimit: "ERR the step limit must be 0, or from {0} to {1}",
  stepRate: "ERR the step rate must be 0, or from {0} to {1}",
  stepRateNeedsVote:
    "NOPERM in Byzantine mode, only a vote of the operators can change the step rate; attach the command to a vote of the panel '{0}'",
  stepRateOfOwner:
    "NOPERM in a ledger with stake, only the owner can change the step rate; call setStepRate of the staking contract",
  postponed: "POSTPONED the command does not fit into the commit budget; its author submits it again",

  // Large commands
  invalidPart: "ERR a part needs an id of at most {0} bytes, and a number below a count of at most {1}",
  tooManyParts: "OVERLOADED too many large commands at once; the command was not applied; send it again later",
  commandTooLarge: "ERR the command is larger than {0} bytes; split it",
  partsIncomplete: "ERR the parts of the command are incomplete; it was not applied",

  // Sessions
  foreignSession: "NOPERM the session was opened by another user",
  noSession: "NOSESSION the session does not exist or has ended",
  sequenceRange: "ERR a sequence number must be from 1 to 2^48 - 1",
  outcomeTooDeep: "ERR the reply is nested too deeply; send the numbered command again to get it",
  sessionTimeoutRange: "ERR a session's time-out must be a whole number of milliseconds, from 1 ms to 30 days",
  tooManyUserSessions:
    "ERR this user has reached its limit of {0} sessions; close a session, or a connection that writes through the proxy",
  commandResolved: "REJECTED the command was resolved and will never be applied",
  clientKey: "ERR give the public key of a session as its 32 bytes",
  weakKey: "ERR anyone can sign for this Ed25519 key, because it has small order; create a new key",
  partOfUser: "NOPERM only replicas write parts; send the large command as it is",
  administrationInScript: "ERR a script cannot run or store '{0}', because it is administrative; send it as a command",
  replyDeferred: "WINDOW the replies of this commit are too large; retry",
  beyondWindow: "WINDOW sequence {0} is more than {1} above the last acknowledged one",
  outOfOrder: "WINDOW sequence {0} has not run, because sequence {1} must run first; send both again",
  otherGeneration: "STALE the session has generation {0}; this attempt was not applied",
  generationRange: "ERR a generation must be from 1 to 2^48 - 1",
  sessionEnded: "NOSESSION the session does not exist or has ended; the outcome is unknown",
  staleSequence: "STALE sequence {0} was acknowledged; its reply was removed",
  unacknowledgedReplies: "WINDOW {0} bytes of replies are not acknowledged; acknowledge them first",

  // Transactions
  wordCountMissing: "ERR each command must be preceded by its number of words, as in THEN 3 SET k v",
  wordsMissing: "ERR a command has fewer words than stated",
  transactionTooLong: "ERR a transaction may have at most {0} commands",
  watchedCount: "ERR the first argument must be the number of watched keys",
  watchedRevisionMissing: "ERR every watched key needs a revision",
  revisionRange: "ERR a revision must be an integer from 0 to 2^48 - 1",
  aborted: "ABORTED '{0}': {1}",

  // Leases and limits
  unknownSetting: "ERR unknown setting; use one of {0}",
  evictionLimit: "ERR the limit must be a number of bytes",
  evictionPolicy: "ERR the policy must be one of {0}",
  leaseOwner: "ERR the name of an owner has at most {0} bytes",
  leaseDuration: "ERR a duration must be a whole number of milliseconds, from 1 ms to 30 days",
  permitsRange: "ERR the number of permits must be from 1 to 1024",
  fencingToken: "ERR a fencing token must be a positive integer",
  fenced: "FENCED token {0} does not hold '{1}'",
  leaseQueueFull: "ERR the queue for '{0}' is full; it has {1} waiters",
  permitsDiffer: "ERR '{0}' exists with {1} permits",
  rateLimitRange: "ERR a limit must be from 1 to {0}",
  rateWindowRange: "ERR a window must be a whole number of milliseconds, from 1 ms to 366 days",
  rateCountRange: "ERR COUNT must be from 0 to the limit",

  // Timers
  foreignTimer: "NOPERM the timer belongs to another user; use another name, or ask an administrator",
  timerName: "ERR a timer's name must have 1 to {0} bytes",
  tooManyTimers: "ERR a user may have {0} timers; cancel one first",
  timerTime: "ERR a timer's time must be a Unix time in milliseconds",
  timerDelay: "ERR a timer's delay must be a whole number of milliseconds, from 1 ms to 100 years",

  // Change log
  revisionNotPositive: "ERR a revision must be a positive integer",
  changeCountRange: "ERR COUNT must be from 1 to {0}",
  compacted: "COMPACTED the first revision in the log is {0}",
  revisionGap: "GAP the last revision is {0}",

  // Users
  lastAdministrator:
    "ERR no user could administer users after this change; first give another user +@all and a password or token",
  unknownUserOption: "ERR word {0} is not an option of USER.SET",
  userOptionValue: "ERR {0} needs a value",
  userName: "ERR a user name must have 1 to 64 letters, digits, '.', '_', '@' and '-'",
  plainSecret: "ERR plain secrets are not allowed in the log; use HASH or TOKENHASH",
  passwordHash: "ERR a password hash must consist of a method and parameters separated by $",
  noSuchToken: "ERR the user has no token with this hash",
  tooManySecrets: "ERR a user has at most {0} passwords and {1} tokens; remove some first",
  tokenHash: "ERR a token hash must be 64 hexadecimal digits in lower case",
  tooManyUsers: "ERR the maximum of {0} users is reached; remove one first",
  foreignToken: "ERR the token belongs to another user; create a new one",

  // Modules
  argumentNotText: "ERR an argument is not UTF-8 text",
  deadlineRange: "ERR a deadline is a whole number of milliseconds from 0 to {0}",
  stateKeyTooLong: "ERR a key has at most {0} bytes",
  stateReadonly: "ERR a command marked readonly must not change the state",
  valueTooDeep: "ERR a value is nested at most {0} deep",
  valueNotJson: "ERR the state of a module can hold only JSON values",
} as const;

export const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

export const syntaxError: () => DeclaredError = errors.syntax;
export const wrongType: () => DeclaredError = errors.wrongType;
export const wrongArity = (name: string): DeclaredError => errors.wrongArity(name.toLowerCase());
export const wouldExceed = (replyBytesMax: number): OverBudget =>
  new OverBudget(errors.replyWouldBeTooLarge.reply(replyBytesMax));

/**
 * The text of the error with which the state machine refuses a command at `maxmemory`. Servers use the same text when they refuse
 * such a command before it reaches the state machine.
 */
export const OUT_OF_MEMORY: ByteString = WORDS.outOfMemory;
export const noPermission = (name: string): ByteString => errors.noPermission.reply(name.toLowerCase()).text;

/** The error for an unknown command, with its first arguments. */
export function unknownCommand([name, ...args]: readonly ByteString[]): DeclaredError {
  let first = "";
  for (const arg of args) {
    if (first.length >= 128) break;
    first += `'${untilZero(arg).slice(0, 128 - first.length)}' `;
  }
  return errors.unknownCommand(shown(name!.slice(0, 128)), shown(first));
}

/**
 * The maximum number of bytes of an argument that an error message quotes. Line breaks in the quoted text are replaced, which
 * would take seconds for an argument with millions of them.
 */
const SHOWN_BYTES_MAX = 4096;

/** An argument as Redis prints it in an error: up to its first zero byte, and without line breaks. */
export const shown = (arg: ByteString): ByteString => withoutLineBreaks(untilZero(arg.slice(0, SHOWN_BYTES_MAX)));

/** The text before the first zero byte. Redis parses cursors and prints errors as C strings. */
export function untilZero(arg: ByteString): ByteString {
  const end = arg.indexOf("\0");
  return end < 0 ? arg : arg.slice(0, end);
}

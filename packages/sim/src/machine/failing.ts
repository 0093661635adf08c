// Commands that fail in each way that users' code can: scripts and an application's module, before or after an effect, and with the
// errors of servers and of the kernel. The effect of a command is that it appends its id to a list.
import {
  type CommandDefinition,
  DeclaredError,
  declareErrors,
  type ErrorReply,
  kernelErrors,
  type Module,
  NO_KEYS,
  POSTPONED,
} from "@quorate/machine";

/** The codes after which a client or a proxy may repeat a command, open a session, or switch to another replica. */
export const SERVER_CODES: readonly string[] = (
  "INDETERMINATE TRYAGAIN POSTPONED OVERLOADED NOQUORUM LOADING WINDOW STALE NOSESSION QUOTA REJECTED NOAUTH NOPERM " +
  "TOOMANYREQUESTS TIMEOUT INTERNAL MISDIRECTED"
).split(" ");

const declared = declareErrors("failing", {
  noQuorum: "NOQUORUM from the module",
  overloaded: "OVERLOADED from the module",
  rejected: "REJECTED from the module",
});

/** The errors of the module: texts without an id like those of servers, declared errors, and the kernel's own. */
const ERRORS: readonly ErrorReply[] = [
  ...SERVER_CODES.map((code): ErrorReply => ({ kind: "error", text: `${code} from the module` })),
  ...Object.values(declared).map(({ reply }) => reply()),
  kernelErrors.beyondWindow.reply(1, 1),
  kernelErrors.commandExpired.reply(),
  kernelErrors.otherGeneration.reply(1),
  kernelErrors.replyDeferred.reply(),
  kernelErrors.sessionEnded.reply(),
  kernelErrors.staleSequence.reply(1),
  POSTPONED,
];

const command: CommandDefinition = {
  name: "FAILING.RUN",
  arity: 5,
  flags: ["write", "grows"],
  keys: NO_KEYS,
  summary: "Returns an error before or after it has appended an id to a list, or throws it afterwards.",
  syntax: "FAILING.RUN key id <early | late | throw> error",
  examples: [],
  run(context, [key, id, when, number]) {
    const error = ERRORS[Number(number)]!;
    if (when !== "early") context.call(["RPUSH", key!, id!]);
    if (when === "throw") throw new DeclaredError(error);
    return error;
  },
};

export const failingModule: Module = {
  name: "failing",
  families: [{ name: "failing", title: "Failing commands", commands: [command] }],
};

const PUSH = "redis.call('RPUSH', KEYS[1], ARGV[1])";
const ENDINGS: readonly string[] = [
  "error('late')",
  "return redis.call('INCR', KEYS[1], 'surplus')",
  "return redis.error_reply(ARGV[2] .. ' from the script')",
  "error({ err = ARGV[2] .. ' from the script' })",
  "return redis.error_reply('ERR NOSESSION from the script')",
];

export interface FailingCommand {
  readonly words: readonly string[];
  /** Whether the id stays in the list if the command runs. */
  readonly hasEffect: boolean;
}

/** Returns each way to fail, as a command that concerns the element `id` of the list `key`. */
export function failingCommands(key: string, id: string): readonly FailingCommand[] {
  const scripts = ENDINGS.flatMap((ending) =>
    (ending.includes("ARGV[2]") ? SERVER_CODES : [""]).flatMap((code) => [
      { words: ["EVAL", `${PUSH} ${ending}`, "1", key, id, code], hasEffect: true },
      { words: ["EVAL", ending, "1", key, id, code], hasEffect: false },
    ]),
  );
  const ofModule = ERRORS.flatMap((_, number) =>
    ["early", "late", "throw"].map((when) => ({
      words: [command.name, key, id, when, String(number)],
      hasEffect: when === "late",
    })),
  );
  return [...scripts, ...ofModule];
}

// The pages of the reference that follow from declarations in the code: errors, limits, settings and the interface of modules.
import { ALLOCATED_BYTES_MIN, VALUE_BYTES_MAX } from "@quorate/core";
import { DEFAULT_CONFIG } from "@quorate/machine";
import { errorWords } from "@quorate/machine/internals";
import { SERVICES } from "quorate/internals";
import { BALLOT_BYTES_MAX } from "../../packages/machine/src/features/votes/ballots.ts";
import { NUMBERS_MAX } from "../../packages/machine/src/features/votes/median.ts";
import { COMMANDS_BYTES_MAX, SUBJECT_BYTES_MAX } from "../../packages/machine/src/features/votes/open.ts";
import { VOTERS_MAX, WEIGHT_MAX } from "../../packages/machine/src/features/votes/panels.ts";
import { EXIT_MEANINGS } from "../../packages/node/src/cli/base/exit-code.ts";
import { flagOf, SETTINGS, variableOf } from "../../packages/node/src/config/settings.ts";
import { SCRIPT_MEMORY_BYTES } from "../../services/redis/src/module/scripts/run-script.ts";
import { DEFAULT_REDIS_LIMITS } from "../../services/redis/src/server/limits.ts";
import { moduleChapters } from "./module-page.ts";

const GENERATED = "Generated from the code by `npm run docs`.";

/** Returns the text of each generated reference page, keyed by its path in docs/. */
export function referencePages(): ReadonlyMap<string, string> {
  const pages = { errors: errors(), limits: limits(), modules: modules(), settings: settings() };
  return new Map(Object.entries(pages).map(([name, parts]) => [`reference/${name}.md`, `${parts.join("\n\n")}\n`]));
}

function errors(): readonly string[] {
  const modules = ["kernel", ...SERVICES.filter(({ module }) => module !== undefined).map(({ name }) => name)];
  const wordsOf = (module: string): readonly string[] =>
    [...errorWords].filter(([id]) => id.includes(` ${module}.`)).map(([, words]) => words.replace(/\{\d\}/g, "…"));
  return [
    "# Errors",
    `${GENERATED} The pages for [Redis](redis.md#errors-and-what-to-do) and [HTTP](http.md#statuses) have the errors of the servers, and say which commands you may send again.`,
    "## Exit codes",
    table(["Code of `quorate`", "Meaning"], EXIT_MEANINGS),
    "## Errors of commands",
    "The first word is the code. `…` stands for a value. As in Redis, [a few errors of search](search.md#errors) have no code.",
    ...modules.flatMap((module) => [
      `### ${module === "kernel" ? "Quorate" : module}`,
      ["```text", ...[...new Set(wordsOf(module))].sort(), "```"].join("\n"),
    ]),
  ];
}

function modules(): readonly string[] {
  return [
    "# The interface of modules",
    `${GENERATED} [Add a service](../add-a-service.md) has the steps and the rules.`,
    "This page lists what the module of [your own service](../embedding.md#your-own-service) can use. It is a [preview](../stability.md). **All other members of the interface are internal:** they exist for the built-in services, and any version may change them. For commands without a server or deadlines, [`defineModule`](../embedding.md#your-own-commands) is simpler, and stable.",
    "A module keeps its state in records, and reaches keys by running commands with `call`. Each function charges for its own work, so a module calls the [meter](#meter) only for its own loops and objects. A module must not change an object that it gets, such as the reply of `call`: other commands may share the object, so the replicas would diverge.",
    "`@quorate/machine` exports the types. Its published helpers are `OK`, `NULL`, `integer`, `bulk` and `array` for replies, `declareErrors` for errors, `rangedInteger` for arguments, and `NO_KEYS` and `FIRST_KEY` for the field `keys`. A `ByteString` has one character for each byte; `utf8` and `textOf` convert text.",
    ...moduleChapters(),
  ];
}

function limits(): readonly string[] {
  const machine = DEFAULT_CONFIG;
  const redis = DEFAULT_REDIS_LIMITS;
  const head = ["", "Limit", "Beyond it"];
  return [
    "# Limits",
    `${GENERATED} Further limits stand with their rules: [Redis](redis.md#limits), [HTTP](http.md#limits), [etcd](../etcd.md#what-differs-from-etcd), [members](members.md#limits), [search](search.md#limits), [feeds](feeds.md#entries), [ledger](ledger.md#differences-from-ethereum), [stake](stake.md#limits) and [bridge](bridge.md#limits).`,
    "## Commands",
    "A command, a script and a transaction each count as one command. A step is about half a microsecond of work.",
    table(head, [
      [
        "a key",
        size(machine.keyBytesMax),
        "`ERR key exceeds the maximum …`; for a deletion, or a read that does not block, the key is missing",
      ],
      [
        "a value",
        `${size(machine.valueBytesMax)}, or [up to ${size(VALUE_BYTES_MAX)}](redis.md#larger-values)`,
        "`ERR string exceeds maximum allowed size`",
      ],
      [
        "a command, or the keys that it watches",
        `${size(machine.commandBytesMax)}, ${count(machine.argumentsMax)} words`,
        "`ERR … larger than the maximum of … bytes`",
      ],
      [
        "[work of a command](redis.md#large-commands)",
        `${count(machine.stepsPerCommand)} steps; in Byzantine mode at least ${count(machine.stepsPerByzantineCommand)}`,
        "`ERR … exceeds the limit of … steps`; the command is undone",
      ],
      [
        "memory that a command allocates, including its garbage and its records",
        `${size(ALLOCATED_BYTES_MIN)} to ${size(machine.allocatedBytesPerCommand)}, [by the heap](../server.md#memory)`,
        "`ERR the command allocates more than … bytes of memory`",
      ],
      [
        "records that a command writes, and the keys and small records that it reads",
        size(machine.recordBytesPerCommand),
        "`ERR … exceeds the limit of … bytes of records in memory`",
      ],
      [
        "different large values that a command reads; `SCAN`, `EXISTS`, `EXPIRE` and `DEL` read none",
        size(machine.readBytesPerCommit),
        "`ERR … exceeds the limit of … read bytes`",
      ],
      [
        "strings and tables that a script creates",
        size(SCRIPT_MEMORY_BYTES),
        "`ERR … exceeds the limit of … bytes of memory`",
      ],
      [
        "a reply",
        `${size(machine.replyBytesMax)}; in a write or behind one ${size(machine.replyBytesPerCommit)}`,
        "`ERR the reply exceeds the maximum …`",
      ],
      ["commands in a transaction", count(machine.transactionCommandsMax), "`ERR a transaction may have at most …`"],
    ]),
    "## Redis connections",
    table(head, [
      ["connections to a replica", count(redis.clientsMax), "`ERR max number of clients reached`"],
      ["a request", `${size(redis.requestBytesMax)}, ${count(redis.wordsMax)} words`, "protocol error; disconnected"],
      ["an inline command", size(redis.inlineBytesMax), "protocol error; disconnected"],
      [
        "unanswered commands",
        `${count(redis.pendingMax)}, or ${size(redis.pendingBytesMax)}`,
        "the server stops reading until some are answered",
      ],
      [
        "replies that a client does not read",
        `${size(redis.unsentBytesSoft)}; ${size(redis.unsentBytesMax)}`,
        "no more of its commands run; disconnected",
      ],
      ["half a request, or nothing read", `${redis.stallMs / 1000} s`, "disconnected"],
    ]),
    "## Users",
    table(head, [
      ["users", count(machine.usersMax), "`ERR`; remove one with `USER.DROP`"],
      [
        "sessions of a user, or all sessions without users",
        count(machine.sessionsPerUserMax),
        "`ERR`; see `SESSION.LIST` and `SESSION.END`",
      ],
      [
        "replies that the sessions of a user keep, or all sessions without users",
        size(machine.recordBytesPerUserMax),
        "each session runs one command at a time; a command with a reply above 1 KiB fails. End idle sessions with `SESSION.END`",
      ],
      [
        "sessions and their replies for a user of a tenant",
        "[less, while its other users hold some](../tenants.md#sessions)",
        "as in the two rows above",
      ],
      ["timers of a user", count(machine.timersPerUserMax), "`ERR`; see `TIMER.LIST` and `TIMER.CANCEL`"],
    ]),
    "## Votes",
    table(
      ["", "Limit"],
      Object.entries({
        "voters of a panel": VOTERS_MAX,
        "weight of a voter": WEIGHT_MAX,
        "bytes of a subject": SUBJECT_BYTES_MAX,
        "bytes of the attached commands": COMMANDS_BYTES_MAX,
        "steps of the attached commands": machine.stepsPerVote,
        "bytes of a value for `AGREE`": BALLOT_BYTES_MAX,
        "voters times `LENGTH`": NUMBERS_MAX,
        "panels of a user": machine.panelsPerUserMax,
        "open votes of a user": machine.openVotesPerUserMax,
        "open and kept votes of a user": machine.votesPerUserMax,
      }).map(([name, limit]) => [name, count(limit)]),
    ),
  ];
}

function settings(): readonly string[] {
  const rows = SETTINGS.map(({ key, help, value, default: fallback }) => {
    const flag = value === undefined ? `--${flagOf(key)}` : `--${flagOf(key)} ${value}`;
    return [...[key, flag, variableOf(key), fallback].map((text) => (text ? `\`${text}\`` : "")), help];
  });
  return [
    "# Settings",
    `${GENERATED} [Configuration](../configuration.md) shows how to set and check them.`,
    table(["Key", "Flag", "Variable", "Default", "Meaning"], rows),
  ];
}

function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const line = (cells: readonly (string | number)[]): string =>
    `| ${cells.map((cell) => String(cell).replaceAll("|", "\\|")).join(" | ")} |`.replaceAll("|  |", "| |");
  return [line(head), `${"|---".repeat(head.length)}|`, ...rows.map(line)].join("\n");
}

const count = (value: number): string => value.toLocaleString("en-US");
const size = (bytes: number): string => (bytes < 2 ** 20 ? `${bytes / 2 ** 10} KiB` : `${bytes / 2 ** 20} MiB`);

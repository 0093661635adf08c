// CLIENT: names, lists and disconnects the clients of all replicas.
import { type ByteString, bytesOf, CommandError, type Reply } from "@quorate/machine";
import type { ClientFilter } from "../cluster-clients.ts";
import { describeClient } from "../describe-client.ts";
import {
  attempt,
  bulk,
  error,
  help,
  integer,
  NULL,
  OK,
  SYNTAX_ERROR,
  unknownSubcommand,
  wholeNumber,
  wrongArity,
} from "../replies.ts";
import type { CommandCall, ServerCommand, ServerView } from "../server-command.ts";
import { describeTracking, getRedirect, setCaching, setTracking } from "./tracking.ts";

const NAME_BYTES_MAX = 1024;

/**
 * Validates a client name, which must be short, printable ASCII without spaces. Returns the error reply, or undefined if the name
 * is valid.
 */
export function nameRefusal(name: ByteString, subject = "Client names"): Reply | undefined {
  if (name.length > NAME_BYTES_MAX) return error(`ERR ${subject} cannot have more than ${NAME_BYTES_MAX} bytes.`);
  return /^[!-~]*$/.test(name)
    ? undefined
    : error(`ERR ${subject} cannot contain spaces, newlines or special characters.`);
}

const CLIENT_TYPES: ReadonlySet<string> = new Set(["normal", "master", "slave", "replica", "pubsub"]);

/** The maximum duration of CLIENT PAUSE: the longest delay that a Node.js timer supports. */
const PAUSE_MS_MAX = 2 ** 31 - 1;

type Subcommand = (call: CommandCall, args: readonly ByteString[]) => Reply | Promise<Reply>;

/**
 * Truncates the address argument of CLIENT KILL to 128 bytes. A longer argument matches no client's address anyway, and
 * truncating it keeps the request to other replicas small.
 */
const addressOf = (word: ByteString): ByteString => word.slice(0, 128);

function typeOf(word: ByteString): string {
  if (CLIENT_TYPES.has(word.toLowerCase())) return word.toLowerCase();
  throw new CommandError(`ERR Unknown client type '${word.slice(0, 128)}'`);
}

function positiveNumber(word: ByteString, refusal: string): number {
  const number = wholeNumber(word) ?? 0;
  if (number === 0) throw new CommandError(refusal);
  return number;
}

async function list(call: CommandCall, [option, ...values]: readonly ByteString[]): Promise<Reply> {
  const filter: ClientFilter = {};
  const word = option?.toLowerCase();
  if (word === "type" && values.length === 1) filter.type = typeOf(values[0]!);
  else if (word === "id" && values.length > 0)
    filter.ids = values.map((id) => positiveNumber(id, "ERR Invalid client ID"));
  else if (option !== undefined) return SYNTAX_ERROR;
  const { lines } = await call.server.cluster.run("list", filter, call);
  return { kind: "verbatim", format: "txt", text: lines };
}

function isUser({ replica }: ServerView, name: ByteString): boolean {
  const outcome = replica.readStale(["USER.GET", name].map(bytesOf));
  return name === "default" || (outcome.kind === "reply" && outcome.reply.kind === "map");
}

function killFilterOf({ client, server }: CommandCall, args: readonly ByteString[]): ClientFilter {
  const filter: ClientFilter = { except: client.id };
  if (args.length % 2 === 1) throw new CommandError("ERR syntax error");
  for (let at = 0; at < args.length; at += 2) {
    const option = args[at]!.toLowerCase();
    const value = args[at + 1]!;
    if (option === "id") filter.ids = [positiveNumber(value, "ERR client-id should be greater than 0")];
    else if (option === "addr") filter.address = addressOf(value);
    else if (option === "laddr") filter.localAddress = addressOf(value);
    else if (option === "type") filter.type = typeOf(value);
    else if (option === "maxage") filter.age = positiveNumber(value, "ERR maxage should be greater than 0");
    else if (option === "user") {
      // A tenant must not learn which users exist.
      if (client.connection.tenant === 0 && !isUser(server, value))
        throw new CommandError(`ERR No such user '${value.slice(0, 128)}'`);
      filter.user = value;
    } else if (option === "skipme" && /^(yes|no)$/i.test(value))
      filter.except = value.toLowerCase() === "yes" ? client.id : undefined;
    else throw new CommandError("ERR syntax error");
  }
  return filter;
}

async function kill(call: CommandCall, args: readonly ByteString[]): Promise<Reply> {
  const isOldForm = args.length === 1;
  const filter = isOldForm ? { address: addressOf(args[0]!) } : killFilterOf(call, args);
  const { count } = await call.server.cluster.run("kill", filter, call);
  if (isOldForm) return count > 0 ? OK : error("ERR No such client");
  return integer(count);
}

function setInfo({ client }: CommandCall, [attribute, value]: readonly ByteString[]): Reply {
  const word = attribute!.toLowerCase();
  if (word !== "lib-name" && word !== "lib-ver") return error(`ERR Unrecognized option '${attribute!.slice(0, 128)}'`);
  const refusal = nameRefusal(value!, word);
  if (refusal !== undefined) return refusal;
  if (word === "lib-name") client.libraryName = value!;
  else client.libraryVersion = value!;
  return OK;
}

const acceptSwitch: Subcommand = (_, [word]) => (/^(on|off)$/i.test(word!) ? OK : SYNTAX_ERROR);

async function unblock(call: CommandCall, [id, mode = "timeout", ...rest]: readonly ByteString[]): Promise<Reply> {
  const number = wholeNumber(id);
  if (number === undefined) return error("ERR value is not an integer or out of range");
  const isError = mode.toLowerCase() === "error";
  if (rest.length > 0 || !(isError || mode.toLowerCase() === "timeout"))
    return error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const { count } = await call.server.cluster.run(isError ? "unblock-with-error" : "unblock", { ids: [number] }, call);
  return integer(count);
}

function pause({ server, onAnswered }: CommandCall, [timeout, mode = "all", ...rest]: readonly ByteString[]): Reply {
  const milliseconds = wholeNumber(timeout);
  if (milliseconds === undefined) return error("ERR timeout is not an integer or out of range");
  const word = mode.toLowerCase();
  if ((word !== "all" && word !== "write") || rest.length > 0) return SYNTAX_ERROR;
  onAnswered(() => server.pause.begin(Math.min(milliseconds, PAUSE_MS_MAX), word));
  return OK;
}

/**
 * The subcommands of CLIENT by name, each with its number of arguments and its implementation. A negative number stands for a
 * minimum: -1 allows any number of arguments, -2 requires at least one, and so on.
 */
const SUBCOMMANDS: ReadonlyMap<string, readonly [words: number, run: Subcommand]> = new Map(
  Object.entries({
    id: [0, ({ client }) => integer(client.id)],
    getname: [0, ({ client }) => (client.name === "" ? NULL : bulk(client.name))],
    setname: [
      1,
      ({ client }, [name]) => {
        const refusal = nameRefusal(name!);
        if (refusal !== undefined) return refusal;
        client.name = name!;
        return OK;
      },
    ],
    setinfo: [2, setInfo],
    info: [0, (call) => ({ kind: "verbatim", format: "txt", text: describeClient(call.client, call.server, call) })],
    list: [-1, list],
    kill: [-2, kill],
    // redis-client.ts handles the valid modes.
    reply: [1, (_, [mode]) => (/^(on|off|skip)$/i.test(mode!) ? OK : SYNTAX_ERROR)],
    "no-evict": [1, acceptSwitch],
    "no-touch": [1, acceptSwitch],
    unpause: [
      0,
      ({ server }) => {
        server.pause.end();
        return OK;
      },
    ],
    pause: [-2, pause],
    unblock: [-2, unblock],
    getredir: [0, getRedirect],
    tracking: [-2, setTracking],
    trackinginfo: [0, describeTracking],
    caching: [1, setCaching],
    help: [
      0,
      () =>
        help("CLIENT", {
          "GETNAME | SETNAME <name>": "Get or set the name of this connection.",
          "SETINFO (LIB-NAME|LIB-VER) <value>": "Set the client library of this connection.",
          "ID | INFO": "Describe this connection.",
          "LIST [TYPE <type> | ID <id> ...]": "List the connections to all replicas.",
          "KILL <address> | KILL <option> <value> ...":
            "Close connections to any replica, selected by ID, ADDR, LADDR, TYPE, USER and MAXAGE; SKIPME.",
          "UNBLOCK <id> [TIMEOUT|ERROR]": "End the wait of a connection for a key.",
          "REPLY (ON|OFF|SKIP)": "Control whether commands of this connection are answered.",
          "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]":
            "Report changed keys, for a local cache.",
          "CACHING (YES|NO)": "Whether the next command counts for OPTIN or OPTOUT.",
          "GETREDIR, TRACKINGINFO": "Show how changes are reported.",
          "PAUSE <milliseconds> [WRITE|ALL]": "Let the clients of this replica wait before their next command.",
          UNPAUSE: "End the pause.",
          "NO-EVICT, NO-TOUCH": "Accepted. No effect.",
        }),
    ],
  } satisfies Record<string, readonly [words: number, run: Subcommand]>),
);

/** Subcommands that show or affect other clients. */
const ADMIN_SUBCOMMANDS: ReadonlySet<string> = new Set(["list", "kill", "pause", "unblock", "unpause"]);

export const client: ServerCommand = {
  name: "CLIENT",
  arity: -2,
  group: "connection",
  summary: "Names, lists and disconnects clients.",
  syntax: "CLIENT subcommand [argument ...]",
  subcommands: [...SUBCOMMANDS.keys()],
  need: ([subcommand]) => (ADMIN_SUBCOMMANDS.has(subcommand?.toLowerCase() ?? "") ? "replica-admin" : "rules"),
  isForTenants: ([subcommand]) => /^(list|kill|unblock)$/i.test(subcommand!),
  run(call) {
    const [word, ...args] = call.args;
    const found = SUBCOMMANDS.get(word!.toLowerCase());
    if (found === undefined) return unknownSubcommand("CLIENT", word!);
    const [count, run] = found;
    const fits = count >= 0 ? args.length === count : args.length >= -count - 1;
    return fits ? attempt(() => run(call, args)) : wrongArity(`client|${word}`);
  },
};

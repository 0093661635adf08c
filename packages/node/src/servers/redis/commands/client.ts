// CLIENT: names, lists and disconnects the clients of this replica.
import { type ByteString, bytesOf, type Reply, utf8 } from "@quorate/machine";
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
import type { ClientView, CommandCall, ServerCommand, ServerView } from "../server-command.ts";
import { describeTracking, getRedirect, setCaching, setTracking } from "./tracking.ts";

const NAME_BYTES_MAX = 1024;

/** The error for a name that is not short, printable ASCII without spaces. */
export function nameRefusal(name: ByteString, subject = "Client names"): Reply | undefined {
  if (name.length > NAME_BYTES_MAX) return error(`ERR ${subject} cannot have more than ${NAME_BYTES_MAX} bytes.`);
  return /^[!-~]*$/.test(name)
    ? undefined
    : error(`ERR ${subject} cannot contain spaces, newlines or special characters.`);
}

const CLIENT_TYPES: ReadonlySet<string> = new Set(["normal", "master", "slave", "replica", "pubsub"]);

/** The longest timer of Node.js. */
const PAUSE_MS_MAX = 2 ** 31 - 1;

type Subcommand = (call: CommandCall, args: readonly ByteString[]) => Reply;

function flagsOf(client: ClientView, { monitors, subscriptions, tracking }: ServerView): string {
  const tracker = tracking.of(client);
  const flags = [
    client.connection.isWaiting ? "b" : "",
    client.connection.isInTransaction ? "x" : "",
    subscriptions.has(client) ? "P" : "",
    monitors.has(client) ? "O" : "",
    tracker === undefined ? "" : "t",
    tracker?.isBroken === true ? "R" : "",
    tracker?.prefixes === undefined ? "" : "B",
  ].join("");
  return flags === "" ? "N" : flags;
}

/** The size of the request that runs now. */
const requestBytes = ({ args }: CommandCall): number =>
  ["client", ...args].reduce(
    (sum, { length }) => sum + length + `$${length}\r\n\r\n`.length,
    `*${args.length + 1}\r\n`.length,
  );

/** A client in the format of CLIENT LIST. */
function describeClient(client: ClientView, call: CommandCall): ByteString {
  const now = performance.now();
  const { connection } = client;
  const { server } = call;
  const { subscriptions, tracking } = server;
  const fields = {
    id: client.id,
    addr: client.address,
    laddr: client.localAddress,
    fd: -1,
    name: client.name,
    age: Math.floor((now - client.connectedAt) / 1000),
    idle: Math.floor((now - client.activeAt) / 1000),
    flags: flagsOf(client, server),
    db: connection.database,
    sub: subscriptions.of(client, "channel").length,
    psub: subscriptions.of(client, "pattern").length,
    ssub: subscriptions.of(client, "shard").length,
    multi: connection.isInTransaction ? connection.queuedCount : -1,
    qbuf: client.heldBytes + (client === call.client ? requestBytes(call) : 0),
    "qbuf-free": 0,
    "argv-mem": connection.pendingBytes,
    "multi-mem": connection.transactionBytes,
    rbs: 0,
    rbp: 0,
    obl: 0,
    oll: 0,
    omem: client.unsentBytes,
    "tot-mem": client.heldBytes + connection.pendingBytes + connection.transactionBytes + client.unsentBytes,
    events: "r",
    cmd: client.lastCommand,
    user: utf8(connection.user ?? "default"),
    redir: tracking.of(client)?.redirect ?? -1,
    resp: client.protocol,
    "lib-name": client.libraryName,
    "lib-ver": client.libraryVersion,
  };
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
}

function list(call: CommandCall, args: readonly ByteString[]): Reply {
  let clients = [...call.server.clients.values()];
  const [option, first, ...rest] = args;
  const word = option?.toLowerCase();
  if (word === "type" && first !== undefined && rest.length === 0) {
    if (!CLIENT_TYPES.has(first.toLowerCase())) return error(`ERR Unknown client type '${first.slice(0, 128)}'`);
    if (first.toLowerCase() !== "normal") clients = [];
  } else if (word === "id" && first !== undefined) {
    const ids = [first, ...rest].map(wholeNumber);
    if (ids.includes(undefined) || ids.includes(0)) return error("ERR Invalid client ID");
    clients = clients.filter(({ id }) => ids.includes(id));
  } else if (option !== undefined) return SYNTAX_ERROR;
  return {
    kind: "verbatim",
    format: "txt",
    text: clients.map((client) => `${describeClient(client, call)}\n`).join(""),
  };
}

function isUser({ replica }: ServerView, name: ByteString): boolean {
  const outcome = replica.readStale(["USER.GET", name].map(bytesOf));
  return name === "default" || (outcome.kind === "reply" && outcome.reply.kind === "map");
}

type Filter = (client: ClientView) => boolean;

/** The clients that CLIENT KILL selects, or an error reply. */
function parseKillOptions(
  server: ServerView,
  args: readonly ByteString[],
): { matches: Filter; skipsCaller: boolean } | Reply {
  const filters: Filter[] = [];
  let skipsCaller = true;
  if (args.length % 2 === 1) return SYNTAX_ERROR;
  for (let at = 0; at < args.length; at += 2) {
    const [option, value] = [args[at]!.toLowerCase(), args[at + 1]!];
    if (option === "id") {
      const id = wholeNumber(value);
      if (id === undefined || id === 0) return error("ERR client-id should be greater than 0");
      filters.push((client) => client.id === id);
    } else if (option === "addr") filters.push(({ address }) => address === value);
    else if (option === "laddr") filters.push(({ localAddress }) => localAddress === value);
    else if (option === "user") {
      if (!isUser(server, value)) return error(`ERR No such user '${value.slice(0, 128)}'`);
      filters.push(({ connection }) => utf8(connection.user ?? "default") === value);
    } else if (option === "type") {
      if (!CLIENT_TYPES.has(value.toLowerCase())) return error(`ERR Unknown client type '${value.slice(0, 128)}'`);
      filters.push(() => value.toLowerCase() === "normal");
    } else if (option === "skipme" && /^(yes|no)$/i.test(value)) skipsCaller = value.toLowerCase() === "yes";
    else return SYNTAX_ERROR;
  }
  return { matches: (client) => filters.every((filter) => filter(client)), skipsCaller };
}

function kill({ client, server, onAnswered }: CommandCall, args: readonly ByteString[]): Reply {
  const disconnect = (target: ClientView): void => {
    if (target === client) onAnswered(() => client.end());
    else target.kill();
  };
  if (args.length === 1) {
    const target = [...server.clients.values()].find(({ address }) => address === args[0]);
    if (target === undefined) return error("ERR No such client");
    disconnect(target);
    return OK;
  }
  const options = parseKillOptions(server, args);
  if ("kind" in options) return options;
  const targets = [...server.clients.values()].filter(
    (other) => options.matches(other) && !(options.skipsCaller && other === client),
  );
  targets.forEach(disconnect);
  return integer(targets.length);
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

function unblock({ server }: CommandCall, [id, mode = "timeout", ...rest]: readonly ByteString[]): Reply {
  const number = wholeNumber(id);
  if (number === undefined) return error("ERR value is not an integer or out of range");
  const isError = mode.toLowerCase() === "error";
  if (rest.length > 0 || !(isError || mode.toLowerCase() === "timeout"))
    return error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const text = isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : undefined;
  return integer(server.clients.get(number)?.connection.unblock(text) === true ? 1 : 0);
}

function pause({ server, onAnswered }: CommandCall, [timeout, mode = "all", ...rest]: readonly ByteString[]): Reply {
  const milliseconds = wholeNumber(timeout);
  if (milliseconds === undefined) return error("ERR timeout is not an integer or out of range");
  const word = mode.toLowerCase();
  if ((word !== "all" && word !== "write") || rest.length > 0) return SYNTAX_ERROR;
  onAnswered(() => server.pause.begin(Math.min(milliseconds, PAUSE_MS_MAX), word));
  return OK;
}

/** By name: the number of arguments (negative: at least that many, plus one), and the implementation. */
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
    info: [0, (call) => ({ kind: "verbatim", format: "txt", text: `${describeClient(call.client, call)}\n` })],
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
          "LIST [TYPE <type> | ID <id> ...]": "List the connections to this replica.",
          "KILL <address> | KILL <option> <value> ...":
            "Close connections to this replica, selected by ID, ADDR, LADDR, TYPE and USER; SKIPME.",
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
  summary: "Names, lists and disconnects the clients of this replica.",
  syntax: "CLIENT subcommand [argument ...]",
  subcommands: [...SUBCOMMANDS.keys()],
  isAdmin: ([subcommand]) => ADMIN_SUBCOMMANDS.has(subcommand?.toLowerCase() ?? ""),
  run(call) {
    const [word, ...args] = call.args;
    const found = SUBCOMMANDS.get(word!.toLowerCase());
    if (found === undefined) return unknownSubcommand("CLIENT", word!);
    const [count, run] = found;
    const fits = count >= 0 ? args.length === count : args.length >= -count - 1;
    return fits ? attempt(() => run(call, args)) : wrongArity(`client|${word}`);
  },
};

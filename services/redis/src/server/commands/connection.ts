// Commands about the connection: PING, AUTH, HELLO, QUIT, RESET, WAIT, READ.MODE and others.

import { type ByteString, CommandError, DEFAULT_USER, databaseAt, type Reply, textOf } from "@quorate/machine";
import { REDIS_VERSION } from "../../module/version.ts";
import {
  array,
  bulk,
  EMPTY,
  error,
  integer,
  map,
  NOT_AN_INTEGER,
  OK,
  SYNTAX_ERROR,
  simple,
  wholeNumber,
  wrongArity,
} from "../replies.ts";
import type { ClientView, CommandCall, ServerCommand, ServerView } from "../server-command.ts";
import { nameRefusal } from "./client.ts";
import { modeOf } from "./cluster.ts";

const ping: ServerCommand = {
  name: "PING",
  arity: -1,
  group: "connection",
  need: "rules",
  summary: "Returns PONG, or the message.",
  syntax: "PING [message]",
  worksWhileSubscribed: true,
  run({ args: [message, ...rest], client, server: { subscriptions } }) {
    if (rest.length > 0) return wrongArity("PING");
    const count = subscriptions.countOf(client, "channel") + subscriptions.countOf(client, "shard");
    if (client.protocol === 2 && count > 0) return array([bulk("pong"), bulk(message ?? "")]);
    return message === undefined ? simple("PONG") : bulk(message);
  },
};

const echo: ServerCommand = {
  name: "ECHO",
  arity: 2,
  group: "connection",
  need: "rules",
  summary: "Returns the message.",
  syntax: "ECHO message",
  run: ({ args: [message] }) => bulk(message!),
};

const quit: ServerCommand = {
  name: "QUIT",
  arity: -1,
  group: "connection",
  need: "none",
  summary: "Closes the connection after the replies to all earlier commands.",
  syntax: "QUIT",
  worksWhileSubscribed: true,
  blocksReading: true,
  inTransaction: "run",
  run({ client, onAnswered }) {
    onAnswered(() => client.end());
    return OK;
  },
};

const reset: ServerCommand = {
  name: "RESET",
  arity: 1,
  group: "connection",
  need: "none",
  summary: "Resets the connection: signs out, discards the transaction, and returns to RESP2 and linearizable reads.",
  syntax: "RESET",
  worksWhileSubscribed: true,
  blocksReading: true,
  inTransaction: "run",
  run({ client, onAnswered, server }) {
    // The subscriptions end before the sign-in, so that their reports take the turns of their own user.
    const wasSubscribed = server.subscriptions.has(client);
    server.subscriptions.removeAll(client);
    if (wasSubscribed) client.holdUntilCounted();
    client.connection.reset();
    server.tracking.stop(client);
    server.monitors.remove(client);
    client.name = "";
    onAnswered(() => {
      client.protocol = 2;
    });
    return simple("RESET");
  },
};

const select: ServerCommand = {
  name: "SELECT",
  arity: 2,
  group: "connection",
  need: "rules",
  summary:
    "Selects the database for the following commands. Scripts and users are the same in all databases. A tenant has only database 0.",
  syntax: "SELECT index",
  when: "answered",
  inTransaction: "refuse",
  run({ args: [index], client }) {
    if (!/^-?\d{1,10}$/.test(index!)) return NOT_AN_INTEGER;
    if (databaseAt(client.connection.database, Number(index)) === undefined)
      return error("ERR DB index is out of range");
    client.connection.selected = Number(index);
    return OK;
  },
};

const time: ServerCommand = {
  name: "TIME",
  arity: 1,
  group: "server",
  need: "rules",
  summary: "Returns the time of the members' clocks in seconds and microseconds.",
  syntax: "TIME",
  run({ server }) {
    const now = server.replica.unixTime();
    return array([bulk(String(Math.floor(now / 1000))), bulk(String(Math.floor((now % 1000) * 1000)))]);
  },
};

const wait: ServerCommand = {
  name: "WAIT",
  arity: 3,
  group: "generic",
  need: "rules",
  summary:
    "Waits until the given number of other members have this connection's last write, and returns how many have it. An acknowledged write is already on a quorum.",
  syntax: "WAIT members milliseconds",
  when: "answered",
  inTransaction: "refuse",
  async run({ client, args: [members, timeout] }) {
    const count = wholeNumber(members);
    if (count === undefined) return NOT_AN_INTEGER;
    if (/^-\d+$/.test(timeout!)) return error("ERR timeout is negative");
    const timeoutMs = wholeNumber(timeout);
    if (timeoutMs === undefined) return error("ERR timeout is not an integer or out of range");
    return integer(await client.connection.wait(count, timeoutMs));
  },
};

const waitAof: ServerCommand = {
  name: "WAITAOF",
  arity: 4,
  group: "generic",
  need: "rules",
  summary:
    "Waits until the given number of other members have this connection's last write on disk. Returns 1 if this replica has it on disk, and the number of others.",
  syntax: "WAITAOF local members milliseconds",
  when: "answered",
  inTransaction: "refuse",
  async run({ client, server, args: [local, members, timeout] }) {
    const [atLeast, count, timeoutMs] = [local, members, timeout].map(wholeNumber);
    if (atLeast === undefined || count === undefined || timeoutMs === undefined) return NOT_AN_INTEGER;
    const isDurable = server.replica.status().replica.durability === "fsync";
    if (atLeast > (isDurable ? 1 : 0))
      return error("ERR WAITAOF cannot be used when numlocal is set but this replica does not sync every write");
    const reached = await client.connection.wait(count, timeoutMs);
    return array([integer(isDurable ? 1 : 0), integer(isDurable ? reached : 0)]);
  },
};

const readMode: ServerCommand = {
  name: "READ.MODE",
  arity: -1,
  group: "connection",
  need: "rules",
  summary:
    "Sets how this connection reads. STALE reads the local state of this replica, which may be old. Without an argument, returns the mode, the commit of the last reply, the last commit applied here, and the greatest possible age of the state in milliseconds.",
  syntax: "READ.MODE [LINEARIZABLE | STALE]",
  inTransaction: "refuse",
  run({ client: { connection }, server: { replica }, args: [mode, ...rest] }) {
    if (rest.length > 0) return wrongArity("READ.MODE");
    if (mode !== undefined) {
      const word = mode.toLowerCase();
      if (word !== "stale" && word !== "linearizable") return SYNTAX_ERROR;
      connection.stale = word === "stale";
      return OK;
    }
    return map({
      mode: bulk(connection.stale ? "stale" : "linearizable"),
      "last-index": integer(connection.lastIndex),
      "applied-index": integer(replica.appliedIndex),
      "age-ms": integer(replica.ageMs ?? Math.max(0, replica.now() - replica.status().logTime)),
    });
  },
};

const readOnly = (name: "READONLY" | "READWRITE"): ServerCommand => ({
  name,
  arity: 1,
  group: "cluster",
  need: "rules",
  summary: "No effect: every replica accepts reads and writes. See READ.MODE for stale reads.",
  syntax: name,
  run: () => OK,
});

const WRONG_PASS = error("WRONGPASS invalid username-password pair or user is disabled.");
const NO_PASSWORDS = error(
  "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
);
const HELLO_FIRST = error(
  "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
);

/** Authenticates a client. Returns undefined on success, and otherwise the error reply. */
async function signIn(
  client: ClientView,
  server: ServerView,
  user: ByteString | undefined,
  secret: ByteString,
): Promise<Reply | undefined> {
  const userText = user === undefined ? undefined : textOf(user);
  const secretText = textOf(secret);
  if (secretText === undefined || (user !== undefined && userText === undefined)) return WRONG_PASS;
  try {
    if (await client.connection.signIn(userText, secretText)) {
      client.link?.state.noteSignIn(user === undefined ? [secret] : [user, secret]);
      return undefined;
    }
  } catch (failure) {
    if (failure instanceof CommandError) return error(failure.reply);
    throw failure;
  }
  if (userText === undefined && server.access.anonymous !== undefined) return NO_PASSWORDS;
  // As in Redis: without users, every client is the default user, with any password.
  if (userText === DEFAULT_USER && server.access.open) return undefined;
  server.recordDenial(client, { reason: "auth", object: "AUTH", user: user ?? DEFAULT_USER });
  return WRONG_PASS;
}

const auth: ServerCommand = {
  name: "AUTH",
  arity: -2,
  group: "connection",
  need: "none",
  summary: "Signs in with a user's password, or with a token.",
  syntax: "AUTH [user] secret",
  blocksReading: true,
  inTransaction: "refuse",
  async run({ client, server, args }) {
    if (args.length > 2) return SYNTAX_ERROR;
    const [user, secret] = args.length === 2 ? [args[0], args[1]!] : [undefined, args[0]!];
    return (await signIn(client, server, user, secret)) ?? OK;
  },
};

interface HelloOptions {
  readonly protocol?: 2 | 3;
  readonly credentials?: readonly [user: ByteString, secret: ByteString];
  readonly name?: ByteString;
}

function parseHello(args: readonly ByteString[]): HelloOptions | Reply {
  const [version, ...options] = args;
  if (version === undefined) return {};
  if (!/^-?\d{1,18}$/.test(version)) return error("ERR Protocol version is not an integer or out of range");
  if (version !== "2" && version !== "3") return error("NOPROTO unsupported protocol version");
  let parsed: HelloOptions = { protocol: version === "3" ? 3 : 2 };
  for (let at = 0; at < options.length;) {
    const [option, first, second] = options.slice(at, at + 3);
    const word = option!.toLowerCase();
    if (word === "auth" && first !== undefined && second !== undefined) {
      parsed = { ...parsed, credentials: [first, second] };
      at += 3;
    } else if (word === "setname" && first !== undefined) {
      const refusal = nameRefusal(first);
      if (refusal !== undefined) return refusal;
      parsed = { ...parsed, name: first };
      at += 2;
    } else return error(`ERR Syntax error in HELLO option '${option!.slice(0, 128)}'`);
  }
  return parsed;
}

const hello: ServerCommand = {
  name: "HELLO",
  arity: -1,
  group: "connection",
  need: "none",
  summary: "Selects RESP2 or RESP3, optionally signs in and names the connection, and describes the server.",
  syntax: "HELLO [protocol [AUTH user secret] [SETNAME name]]",
  blocksReading: true,
  inTransaction: "refuse",
  async run({ client, server, args, onAnswered }: CommandCall) {
    const options = parseHello(args);
    if ("kind" in options) return options;
    const { credentials, protocol = client.protocol, name } = options;
    if (credentials !== undefined) {
      const failure = await signIn(client, server, ...credentials);
      if (failure !== undefined) return failure;
    }
    const refusal = client.connection.signInRefusal;
    if (refusal !== undefined) return refusal.startsWith("NOAUTH") ? HELLO_FIRST : error(refusal);
    if (name !== undefined) client.name = name;
    onAnswered(() => {
      client.protocol = protocol;
    });
    return map({
      server: bulk("redis"),
      version: bulk(REDIS_VERSION),
      proto: integer(protocol),
      id: integer(client.id),
      mode: bulk(modeOf(client)),
      role: bulk("master"),
      modules: EMPTY,
    });
  },
};

export const CONNECTION_COMMANDS: readonly ServerCommand[] = [
  ping,
  echo,
  quit,
  reset,
  select,
  time,
  wait,
  waitAof,
  readMode,
  readOnly("READONLY"),
  readOnly("READWRITE"),
  auth,
  hello,
];

// The commands with which Redis, Valkey or `redis-cli --rdb` copies the data of the cluster.
import type { ByteString, Reply } from "@quorate/machine";
import { error, OK, SYNTAX_ERROR, wholeNumber } from "../replies.ts";
import { type CommandCall, PUSHED, type ServerCommand } from "../server-command.ts";
import { SyncReader } from "../sync-reader.ts";

function readerOf({ client, server: { logger, replica, syncReaders } }: CommandCall): SyncReader {
  const reader = syncReaders.get(client) ?? new SyncReader(client, replica, logger);
  if (client.isEnding) reader.close();
  else syncReaders.set(client, reader);
  return reader;
}

async function synchronize(call: CommandCall, isPsync: boolean): Promise<Reply> {
  const { client, server } = call;
  const reader = readerOf(call);
  const { actor, user = "" } = client.connection;
  // The rules `+sync` and `+psync` do not suffice: the file has all keys, as a backup has.
  const refusal = (): Reply | undefined => {
    const text = client.connection.signInRefusal ?? server.access.refusalFor("cluster-admin", actor);
    return text === undefined ? undefined : error(text);
  };
  if (reader.state !== "handshake") return error("ERR this connection already receives a copy");
  const denied = refusal();
  if (denied !== undefined) return denied;
  reader.onClose(server.access.onRevoked(user, () => client.kill()));
  const problem = await reader.start(isPsync, refusal);
  if (problem === undefined) return PUSHED;
  server.syncReaders.delete(client);
  reader.close();
  return problem;
}

const COMMON = { group: "server", inTransaction: "refuse", when: "answered" } as const;

const sync: ServerCommand = {
  ...COMMON,
  name: "SYNC",
  arity: 1,
  need: "cluster-admin",
  summary:
    "Sends an RDB file of the functions and of databases 0 to 15, and then all changes. It needs the permission of a backup, and counts as one of the eight backups of a replica.",
  syntax: "SYNC",
  run: (call) => synchronize(call, false),
};

const psync: ServerCommand = {
  ...sync,
  name: "PSYNC",
  arity: -3,
  summary: "Like SYNC, for a server that has run REPLICAOF. The reply is always FULLRESYNC.",
  syntax: "PSYNC replication-id offset",
  run: (call) => synchronize(call, true),
};

/** Notes an option of REPLCONF. Returns false for one that the cluster does not support. */
function configure(reader: SyncReader, option: string, value: ByteString): boolean {
  if (option === "listening-port") reader.port = wholeNumber(value) ?? 0;
  else if (option === "capa") reader.acceptsMark ||= value.toLowerCase() === "eof";
  else if (option === "rdb-only") reader.wantsOnlyFile = value === "1";
  // Only Valkey sends its version.
  else if (option === "version") reader.isValkey9 = Number.parseInt(value, 10) >= 9;
  else return option === "ip-address";
  return true;
}

const replconf: ServerCommand = {
  ...COMMON,
  name: "REPLCONF",
  arity: -1,
  // An administrative command is logged, and a replica sends this one every second.
  need: "rules",
  summary: "Describes the client before SYNC or PSYNC, or acknowledges an offset.",
  syntax: "REPLCONF option value [option value ...]",
  run(call) {
    const { args } = call;
    const reader = readerOf(call);
    const isAck = args[0]?.toLowerCase() === "ack";
    if (isAck) reader.acknowledge(wholeNumber(args[1] ?? "") ?? 0);
    // A reply would be a part of the copy.
    if (isAck || reader.state !== "handshake") return PUSHED;
    if (args.length % 2 !== 0) return SYNTAX_ERROR;
    for (let at = 0; at < args.length; at += 2)
      if (!configure(reader, args[at]!.toLowerCase(), args[at + 1]!))
        return error(`ERR Unrecognized REPLCONF option: ${args[at]!.slice(0, 128)}`);
    return OK;
  },
};

export const SYNC_COMMANDS: readonly ServerCommand[] = [sync, psync, replconf];

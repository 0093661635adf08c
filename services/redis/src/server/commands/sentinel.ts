// SENTINEL, for clients that are configured for Redis Sentinel: every replica answers as a sentinel, and names a replica that
// serves as the master. So such a client finds a live replica, and finds another replica when the first one dies.

import { type Reply, utf8 } from "@quorate/machine";
import type { Address } from "@quorate/server";
import { array, bulk, EMPTY, error, help, map, NULL_ARRAY, simple, unknownSubcommand, wrongArity } from "../replies.ts";
import { DEFAULT_MASTER_NAME } from "../sentinel-events.ts";
import type { Sentinel } from "../sentinels.ts";
import type { CommandCall, ServerCommand } from "../server-command.ts";

/** Builds the reply of SENTINEL MASTER, with the fields that client libraries read. */
function describeMaster(call: CommandCall, name: string, { host, port }: Address) {
  const { members, quorum } = call.server.replica.status();
  return map({
    name: bulk(name),
    ip: bulk(host),
    port: bulk(String(port)),
    runid: bulk(call.server.replica.genesis.clusterId.padEnd(40, "0")),
    flags: bulk("master"),
    "link-pending-commands": bulk("0"),
    "link-refcount": bulk("1"),
    "last-ping-sent": bulk("0"),
    "last-ok-ping-reply": bulk("0"),
    "last-ping-reply": bulk("0"),
    "down-after-milliseconds": bulk("5000"),
    "info-refresh": bulk("0"),
    "role-reported": bulk("master"),
    "role-reported-time": bulk("0"),
    "config-epoch": bulk("0"),
    "num-slaves": bulk("0"),
    "num-other-sentinels": bulk(String(members.length - 1)),
    quorum: bulk(String(quorum.needed)),
    "failover-timeout": bulk("60000"),
    "parallel-syncs": bulk("1"),
  });
}

function describeSentinel({ name, member, address }: Sentinel): Reply {
  return map({
    name: bulk(utf8(name)),
    ip: bulk(address.host),
    port: bulk(String(address.port)),
    runid: bulk(String(member).padStart(40, "0")),
    flags: bulk("sentinel"),
    "link-pending-commands": bulk("0"),
    "link-refcount": bulk("1"),
    "last-ping-sent": bulk("0"),
    "last-ok-ping-reply": bulk("0"),
    "last-ping-reply": bulk("0"),
    "down-after-milliseconds": bulk("5000"),
    "last-hello-message": bulk("0"),
    "voted-leader": bulk("?"),
    "voted-leader-epoch": bulk("0"),
  });
}

const NOT_SERVING = error("ERR No such master with that name");
/** The subcommands of SENTINEL that take the name of a master as their argument. */
const NAMED: ReadonlySet<string> = new Set(
  "ckquorum failover get-master-addr-by-name master replicas sentinels slaves".split(" "),
);

export const sentinel: ServerCommand = {
  name: "SENTINEL",
  arity: -2,
  group: "server",
  // No further permission is needed, because without this command a client with Sentinel settings cannot connect at all.
  need: "sign-in",
  summary:
    "Names a ready replica as the master, under any name, and the other replicas as sentinels. For clients that are configured for Sentinel.",
  syntax: "SENTINEL subcommand [argument ...]",
  subcommands: [...NAMED, "masters", "myid", "help"],
  run(call) {
    const [word, name = DEFAULT_MASTER_NAME, ...rest] = call.args;
    const subcommand = word!.toLowerCase();
    const { sentinelEvents, sentinels } = call.server;
    const withMaster = (describe: (address: Address) => Reply, otherwise: Reply): Promise<Reply> =>
      sentinelEvents
        .masterFor(call.client, name)
        .then((address) => (address === undefined ? otherwise : describe(address)));
    if (NAMED.has(subcommand) && (call.args.length < 2 || rest.length > 0)) return wrongArity(`sentinel|${subcommand}`);
    switch (subcommand) {
      case "get-master-addr-by-name":
        sentinelEvents.setName(call.client, name);
        return withMaster(({ host, port }) => array([bulk(host), bulk(String(port))]), NULL_ARRAY);
      case "master":
        return withMaster((address) => describeMaster(call, name, address), NOT_SERVING);
      case "masters":
        return withMaster((address) => array([describeMaster(call, name, address)]), EMPTY);
      case "sentinels":
        return sentinels.others().then((others) => array(others.map(describeSentinel)));
      // No replica follows a master.
      case "replicas":
      case "slaves":
        return EMPTY;
      case "ckquorum": {
        const { quorum } = call.server.replica.status();
        if (!call.server.replica.ready().ready) return error("NOQUORUM this replica cannot reach a quorum");
        return simple(`OK ${quorum.reachable} usable Sentinels. Quorum and failover authorization can be reached`);
      }
      case "myid":
        return bulk(utf8(call.server.replica.genesis.clusterId.padEnd(40, "0")));
      case "failover":
        return error("ERR SENTINEL FAILOVER is refused: there is no leader");
      case "help":
        return help("SENTINEL", {
          "GET-MASTER-ADDR-BY-NAME <name>": "Return the address of a ready replica.",
          "MASTER <name>, MASTERS": "Describe that replica as a master.",
          "CKQUORUM <name>": "Check whether this replica reaches a quorum.",
          "SENTINELS <name>": "List the other replicas that this one reaches.",
          "REPLICAS <name>": "Always empty.",
        });
      default:
        return unknownSubcommand("SENTINEL", word!);
    }
  },
};

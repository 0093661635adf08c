// SENTINEL, for clients that are configured for Redis Sentinel: every replica answers as a sentinel, and names itself as the
// master if it serves. So such a client finds a live replica, and another one when that dies.
import { utf8 } from "@quorate/machine";
import { array, bulk, EMPTY, error, help, map, NULL_ARRAY, simple, unknownSubcommand, wrongArity } from "../replies.ts";
import { type Address, DEFAULT_MASTER_NAME } from "../sentinel-events.ts";
import type { CommandCall, ServerCommand } from "../server-command.ts";

/** The fields that clients read. */
function describeMaster(call: CommandCall, name: string, { host, port }: Address) {
  const { members, quorum } = call.server.replica.status();
  return map({
    name: bulk(name),
    ip: bulk(host),
    port: bulk(port),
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

const NOT_SERVING = error("ERR No such master with that name");
/** Subcommands with the name of a master. */
const NAMED: ReadonlySet<string> = new Set(
  "ckquorum failover get-master-addr-by-name master replicas sentinels slaves".split(" "),
);

export const sentinel: ServerCommand = {
  name: "SENTINEL",
  arity: -2,
  group: "server",
  summary:
    "Names this replica as the master, under any name, if it serves. For clients that are configured for Sentinel.",
  syntax: "SENTINEL subcommand [argument ...]",
  subcommands: [...NAMED, "masters", "myid", "help"],
  run(call) {
    const [word, name = DEFAULT_MASTER_NAME, ...rest] = call.args;
    const subcommand = word!.toLowerCase();
    const address = call.server.sentinelEvents.masterFor(call.client);
    if (NAMED.has(subcommand) && (call.args.length < 2 || rest.length > 0)) return wrongArity(`sentinel|${subcommand}`);
    switch (subcommand) {
      case "get-master-addr-by-name":
        call.server.sentinelEvents.setName(call.client, name);
        return address === undefined ? NULL_ARRAY : array([bulk(address.host), bulk(address.port)]);
      case "master":
        return address === undefined ? NOT_SERVING : describeMaster(call, name, address);
      case "masters":
        return address === undefined ? EMPTY : array([describeMaster(call, name, address)]);
      // Clients that ask know the other replicas from their configuration.
      case "replicas":
      case "slaves":
      case "sentinels":
        return EMPTY;
      case "ckquorum": {
        const { quorum } = call.server.replica.status();
        if (address === undefined) return error("NOQUORUM this replica cannot reach a quorum");
        return simple(`OK ${quorum.reachable} usable Sentinels. Quorum and failover authorization can be reached`);
      }
      case "myid":
        return bulk(utf8(call.server.replica.genesis.clusterId.padEnd(40, "0")));
      case "failover":
        return error("ERR SENTINEL FAILOVER is refused: there is no leader");
      case "help":
        return help("SENTINEL", {
          "GET-MASTER-ADDR-BY-NAME <name>": "Return the address of this replica, if it serves.",
          "MASTER <name>, MASTERS": "Describe this replica as a master.",
          "CKQUORUM <name>": "Check whether this replica reaches a quorum.",
          "REPLICAS, SENTINELS <name>": "Always empty.",
        });
      default:
        return unknownSubcommand("SENTINEL", word!);
    }
  },
};

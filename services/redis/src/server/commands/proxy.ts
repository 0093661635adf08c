// PROXY: the questions of `quorate proxy`, and the begin of its links. proxy-protocol.ts describes a link.
import { CommandError, copyOf, type Reply } from "@quorate/machine";
import { traitsOf } from "../links/proxies.ts";
import { LINK_VERSIONS, VERSION_MISMATCH } from "../links/proxy-protocol.ts";
import { array, bulk, error, integer, OK, wholeNumber } from "../replies.ts";
import { PUSHED, type ServerCommand } from "../server-command.ts";

const LINK_NAME_BYTES_MAX = 64;
const OTHER_CLUSTER = error("ERR this replica belongs to another cluster; restart the proxy");

const printVersions = (lowest: number, highest: number): string =>
  lowest === highest ? String(lowest) : `${lowest} to ${highest}`;

/** Returns the highest version that both sides speak, or the error if there is none. */
function commonVersion(lowestWord: string | undefined, highestWord: string | undefined): number | Reply {
  const lowest = wholeNumber(lowestWord) ?? 0;
  const highest = wholeNumber(highestWord) ?? 0;
  const version = Math.min(highest, LINK_VERSIONS.highest);
  if (version >= Math.max(lowest, LINK_VERSIONS.lowest)) return version;
  const own = printVersions(LINK_VERSIONS.lowest, LINK_VERSIONS.highest);
  const versions = `the proxy has link version ${printVersions(lowest, highest)}, and the replica has ${own}`;
  return error(`${VERSION_MISMATCH}${versions}; run the proxy of the replicas' release`);
}

export const proxy: ServerCommand = {
  name: "PROXY",
  arity: -1,
  group: "connection",
  need: "none",
  summary: "Internal: serves quorate proxy.",
  syntax: "PROXY subcommand [argument ...]",
  subcommands: ["closed", "commands", "fail", "link", "status", "switching"],
  when: "answered",
  inTransaction: "run",
  worksWhileSubscribed: true,
  blocksReading: true,
  run({ args: [subcommand, ...args], client, onAnswered, server }) {
    const { proxies, replica } = server;
    switch (subcommand?.toLowerCase()) {
      // STATUS [lowest highest]
      case "status": {
        const version = args.length === 0 ? LINK_VERSIONS.highest : commonVersion(args[0], args[1]);
        if (typeof version !== "number") return version;
        return array(proxies.status(version, server.access.anonymous === undefined).map(bulk));
      }
      case "commands": {
        const commands = server.routes.map((route) => array([bulk(route.name), integer(traitsOf(route))]));
        return array([integer(server.limits.requestBytesMax), array(commands)]);
      }
      case "closed":
        return integer(Number(proxies.hasClosed(args[0] ?? "")));
      // SWITCHING link: the subscriber of an ended link still waits for another one.
      case "switching":
        server.subscriptions.prolong(args[0] ?? "");
        return OK;
      case "link": {
        const [name = "", cluster, named] = args;
        if (cluster === undefined || name.length > LINK_NAME_BYTES_MAX || client.link !== undefined) break;
        const version = commonVersion(named, named);
        if (typeof version === "number" && cluster === replica.genesis.clusterId) {
          client.beginLink(copyOf(name));
          return PUSHED;
        }
        onAnswered(() => client.end());
        return typeof version === "number" ? OTHER_CLUSTER : version;
      }
      // A proxy sends this in the place of a read. A thrown error also fails an open transaction.
      case "fail":
        throw new CommandError(
          "ERR two replicas failed before they answered this read, so the proxy does not repeat it",
        );
    }
    throw new CommandError("ERR only quorate proxy uses this command, and it must connect directly to the replicas");
  },
};

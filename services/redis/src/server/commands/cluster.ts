// CLUSTER and ASKING. A client of `quorate proxy --cluster-mode` sees a Redis Cluster with one node, which is the proxy
// (docs/decisions/0058). Every replica has all keys, so no client is redirected, and a command may have keys of several slots.
import { hash } from "node:crypto";
import type { ByteString, Reply } from "@quorate/machine";
import type { Address } from "@quorate/server";
import { array, bulk, EMPTY, error, help, integer, map, OK, text, unknownSubcommand, wrongArity } from "../replies.ts";
import type { ClientView, ServerCommand } from "../server-command.ts";

const SLOTS = 16_384;
const ALL_SLOTS = [integer(0), integer(SLOTS - 1)];
const DISABLED = "ERR This instance has cluster support disabled";
/** Clients that try cluster mode first recognize this error by the text of Redis at its start, or by the word CLUSTER. */
const NO_TOPOLOGY = error(`${DISABLED}; for a client that needs CLUSTER, run quorate proxy --cluster-mode`);

/** Returns the mode that HELLO and INFO show to a client. */
export const modeOf = ({ link }: ClientView): "cluster" | "standalone" =>
  link?.node === undefined ? "standalone" : "cluster";

/** The id depends only on the address. So a switch keeps it, and all proxies behind one address are one node. */
const idOf = ({ host, port }: Address): string => hash("sha256", `${host}:${port}`).slice(0, 40);

/** Returns the hash slot of a key: the CRC-16 (XMODEM) of its hash tag, or else of the whole key. */
function slotOf(key: ByteString): number {
  const open = key.indexOf("{");
  const close = open < 0 ? -1 : key.indexOf("}", open);
  const tag = close > open + 1 ? key.slice(open + 1, close) : key;
  let crc = 0;
  for (let at = 0; at < tag.length; at++) {
    let byte = (crc >> 8) ^ tag.charCodeAt(at);
    byte ^= byte >> 4;
    crc = ((crc << 8) ^ (byte << 12) ^ (byte << 5) ^ byte) & 0xffff;
  }
  return crc % SLOTS;
}

const INFO = Object.entries({
  state: "ok",
  slots_assigned: SLOTS,
  slots_ok: SLOTS,
  slots_pfail: 0,
  slots_fail: 0,
  known_nodes: 1,
  size: 1,
  current_epoch: 1,
  my_epoch: 1,
})
  .map(([name, value]) => `cluster_${name}:${value}\r\n`)
  .join("");

function shardOf(node: Address): Reply {
  const described = map({
    id: bulk(idOf(node)),
    port: integer(node.port),
    ip: bulk(node.host),
    endpoint: bulk(node.host),
    role: bulk("master"),
    "replication-offset": integer(0),
    health: bulk("online"),
  });
  return map({ slots: array(ALL_SLOTS), nodes: array([described]) });
}

interface Subcommand {
  readonly usage: string;
  readonly summary: string;
  /** Whether clients find the nodes with it. */
  readonly isTopology?: true;
  run(node: Address, argument: ByteString): Reply;
}

const SUBCOMMANDS: readonly Subcommand[] = [
  { usage: "INFO", summary: "Describe the cluster.", run: () => text(INFO) },
  { usage: "KEYSLOT <key>", summary: "Return the hash slot of a key.", run: (_, key) => integer(slotOf(key)) },
  { usage: "MYID", summary: "Return the id of the node.", run: (node) => bulk(idOf(node)) },
  { usage: "MYSHARDID", summary: "Return the id of the shard.", run: (node) => bulk(idOf(node)) },
  {
    usage: "NODES",
    summary: "Describe the node in one line.",
    isTopology: true,
    run: (node) => text(`${idOf(node)} ${node.host}:${node.port}@0 myself,master - 0 0 1 connected 0-${SLOTS - 1}\n`),
  },
  { usage: "REPLICAS <node-id>", summary: "Return no replicas, because the proxy hides them.", run: () => EMPTY },
  { usage: "SHARDS", summary: "Describe the shard.", isTopology: true, run: (node) => array([shardOf(node)]) },
  {
    usage: "SLOTS",
    summary: "Return the range of all slots, and its node.",
    isTopology: true,
    run: (node) =>
      array([array([...ALL_SLOTS, array([bulk(node.host), integer(node.port), bulk(idOf(node)), map({})])])]),
  },
];

const BY_NAME = new Map(SUBCOMMANDS.map((each) => [each.usage.split(" ", 1)[0]!.toLowerCase(), each]));

export const cluster: ServerCommand = {
  name: "CLUSTER",
  arity: -2,
  group: "cluster",
  need: "rules",
  summary:
    "Through `quorate proxy --cluster-mode`, describes a Redis Cluster with one shard. Otherwise it fails, as in Redis without cluster mode.",
  syntax: "CLUSTER INFO | KEYSLOT key | MYID | MYSHARDID | NODES | REPLICAS node-id | SHARDS | SLOTS",
  subcommands: ["help", ...BY_NAME.keys()],
  run({ args: [word = "", ...args], client }) {
    const name = word.toLowerCase();
    if (name === "help")
      return help("CLUSTER", Object.fromEntries(SUBCOMMANDS.map(({ summary, usage }) => [usage, summary])));
    const subcommand = BY_NAME.get(name);
    const node = client.link?.node;
    if (node === undefined) return subcommand?.isTopology ? NO_TOPOLOGY : error(DISABLED);
    if (subcommand === undefined) return unknownSubcommand("CLUSTER", word);
    if (args.length !== subcommand.usage.split(" ").length - 1) return wrongArity(`cluster|${name}`);
    return subcommand.run(node, args[0] ?? "");
  },
};

export const asking: ServerCommand = {
  name: "ASKING",
  arity: 1,
  group: "cluster",
  need: "rules",
  summary: "No effect in cluster mode, because no slot ever moves. Otherwise it fails, as in Redis.",
  syntax: "ASKING",
  run: ({ client }) => (modeOf(client) === "cluster" ? OK : error(DISABLED)),
};

// SUBSCRIBE, PUBSUB and their relatives. PUBLISH is a command of the machine.
import { accessErrors, CommandError, isReserved, type Reply, tenantPrefix, withoutTenant } from "@quorate/machine";
import { array, bulk, error, help, integer, NULL, unknownSubcommand, wrongArity } from "../replies.ts";
import { writePush } from "../resp-writer.ts";
import { type CommandCall, PUSHED, type ServerCommand } from "../server-command.ts";
import type { SubscriptionKind } from "../subscriber-counts.ts";

const WORDS: Readonly<Record<SubscriptionKind, string>> = { channel: "", pattern: "p", shard: "s" };

/**
 * Subscribes the client to the given names, or unsubscribes it if `isNew` is false. The client gets one push message for each
 * name, instead of a reply.
 */
function change({ args, client, server }: CommandCall, kind: SubscriptionKind, isNew: boolean): Reply {
  const { subscriptions } = server;
  const event = `${WORDS[kind]}${isNew ? "" : "un"}subscribe`;
  const confirm = (name: Reply): void =>
    client.confirm(writePush([bulk(event), name, integer(subscriptions.countOf(client, kind))], client.protocol));
  const prefix = tenantPrefix(client.connection.tenant);
  const names = args.length > 0 || isNew ? args : subscriptions.of(client, kind).map(withoutTenant);
  for (const name of names) {
    try {
      if (prefix === "" && isReserved(name)) throw accessErrors.reservedName();
      if (isNew) subscriptions.add(client, kind, prefix + name);
      else subscriptions.remove(client, kind, prefix + name);
    } catch (refused) {
      if (refused instanceof CommandError) return error(refused.reply);
      throw refused;
    }
    confirm(bulk(name));
  }
  if (names.length === 0) confirm(NULL);
  return PUSHED;
}

function subscriptionCommands(kind: SubscriptionKind, argument: string): readonly ServerCommand[] {
  const common = {
    group: "pubsub",
    need: "rules",
    when: "answered",
    inTransaction: "refuse",
    worksWhileSubscribed: true,
    blocksReading: true,
  } as const;
  const prefix = WORDS[kind].toUpperCase();
  return [
    {
      ...common,
      name: `${prefix}SUBSCRIBE`,
      arity: -2,
      summary: `Sends the client the messages of ${kind === "pattern" ? "all channels that match a pattern" : `a ${argument}`}.`,
      syntax: `${prefix}SUBSCRIBE ${argument} [${argument} ...]`,
      channels: kind === "pattern" ? "patterns" : "all",
      run: (call) => change(call, kind, true),
    },
    {
      ...common,
      name: `${prefix}UNSUBSCRIBE`,
      arity: -1,
      summary: "Ends subscriptions; without arguments, all of this kind.",
      syntax: `${prefix}UNSUBSCRIBE [${argument} ...]`,
      run: (call) => change(call, kind, false),
    },
  ];
}

const pubsub: ServerCommand = {
  name: "PUBSUB",
  arity: -2,
  group: "pubsub",
  need: "rules",
  summary: "Returns channels with subscribers, and their numbers, on all replicas.",
  syntax: "PUBSUB subcommand [argument ...]",
  run({ args: [word, ...args], client, server: { subscriptions } }) {
    const { tenant } = client.connection;
    const subcommand = word!.toLowerCase();
    const kind = subcommand.startsWith("shard") ? "shard" : "channel";
    const { counts } = subscriptions;
    switch (subcommand) {
      case "channels":
      case "shardchannels": {
        if (args.length > 1) return wrongArity(`pubsub|${subcommand}`);
        return array(counts.names(kind, tenant, args[0]).map(bulk));
      }
      case "numsub":
      case "shardnumsub":
        return array(
          args.flatMap((name) => [
            bulk(name),
            integer(tenant === 0 && isReserved(name) ? 0 : counts.of(kind, tenantPrefix(tenant) + name)),
          ]),
        );
      case "numpat":
        if (args.length > 0) return wrongArity("pubsub|numpat");
        return integer(counts.names("pattern", tenant).length);
      case "help":
        return help("PUBSUB", {
          "CHANNELS [<pattern>]": "Return the channels with subscribers.",
          "NUMSUB [<channel> ...]": "Return the numbers of subscribers of channels.",
          NUMPAT: "Return the number of patterns with subscribers.",
          "SHARDCHANNELS [<pattern>]": "Return the shard channels with subscribers.",
          "SHARDNUMSUB [<shardchannel> ...]": "Return the numbers of subscribers of shard channels.",
        });
      default:
        return unknownSubcommand("PUBSUB", word!);
    }
  },
};

export const SUBSCRIPTION_COMMANDS: readonly ServerCommand[] = [
  ...subscriptionCommands("channel", "channel"),
  ...subscriptionCommands("pattern", "pattern"),
  ...subscriptionCommands("shard", "shardchannel"),
  pubsub,
];

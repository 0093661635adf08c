// SUBSCRIBE and its relatives. PUBLISH and PUBSUB are commands of the machine.
import { accessErrors, isReserved, type Reply, tenantPrefix, withoutTenant } from "@quorate/machine";
import type { SubscriptionKind } from "../../module/subscribers/totals.ts";
import { stepsOfSubscription } from "../../pubsub/report-quotas.ts";
import { attempt, bulk, integer, NULL } from "../replies.ts";
import { writePush } from "../resp-writer.ts";
import { type CommandCall, PUSHED, type ServerCommand } from "../server-command.ts";

const WORDS: Readonly<Record<SubscriptionKind, string>> = { channel: "", pattern: "p", shard: "s" };

/**
 * Subscribes the client to the given names, or unsubscribes it if `isNew` is false. The client gets one push message for each
 * name, instead of a reply. The change takes effect at once, and those messages leave when PUBLISH counts it.
 */
function change({ args, client, server }: CommandCall, kind: SubscriptionKind, isNew: boolean): Reply {
  const { subscriptions } = server;
  const event = `${WORDS[kind]}${isNew ? "" : "un"}subscribe`;
  const confirmationOf = (name: Reply): string =>
    writePush([bulk(event), name, integer(subscriptions.countOf(client, kind))], client.protocol);
  const prefix = tenantPrefix(client.connection.tenant);
  const names = args.length > 0 || isNew ? args : subscriptions.of(client, kind).map(withoutTenant);
  const quota = client.reportQuota;
  let confirmations = names.length === 0 ? confirmationOf(NULL) : "";
  client.link?.updatePosition();
  const reply = attempt(() => {
    for (const name of names) {
      if (prefix === "" && isReserved(name)) throw accessErrors.reservedName();
      if (isNew) subscriptions.add(client, kind, prefix + name);
      else subscriptions.remove(client, kind, prefix + name);
      if (isNew) server.broker.quotas.charge(quota, stepsOfSubscription(kind, name));
      confirmations += confirmationOf(bulk(name));
    }
    return PUSHED;
  });
  client.holdUntilCounted();
  client.confirm(confirmations);
  return reply;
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

export const SUBSCRIPTION_COMMANDS: readonly ServerCommand[] = [
  ...subscriptionCommands("channel", "channel"),
  ...subscriptionCommands("pattern", "pattern"),
  ...subscriptionCommands("shard", "shardchannel"),
];

// The module of the etcd service. Its keys are records, apart from the keys of Redis, because they need an order and a history.
import type { Module } from "@quorate/machine";
import { compactions, deletions, historyCommands, retentions } from "./history.ts";
import { importCommand } from "./import.ts";
import { kvCommands } from "./kv-commands.ts";
import { leaseCommands, leaseEnds } from "./leases.ts";
import { GRANTS, roleCommands } from "./roles.ts";
import { TOKENS, tokenCommands, tokenEnds } from "./tokens.ts";

const commands = [
  ...kvCommands,
  ...historyCommands,
  ...leaseCommands,
  ...roleCommands,
  ...tokenCommands,
  importCommand,
];

export const etcdModule: Module = {
  name: "etcd",
  families: [
    {
      name: "etcd",
      title: "etcd",
      isForTenants: true,
      commands: commands.toSorted((one, other) => (one.name < other.name ? -1 : 1)),
    },
  ],
  deadlines: [compactions, deletions, leaseEnds, retentions, tokenEnds],
  records: [GRANTS, TOKENS],
};

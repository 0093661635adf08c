// The modules that every machine has.

import { LEVEL_MAX, type Level } from "@quorate/core";
import { uncountedModules } from "./authoring/determinism.ts";
import { Audit } from "./features/audit/audit.ts";
import { auditCommands } from "./features/audit/commands.ts";
import { changeCommands } from "./features/changes/commands.ts";
import { limitCommands } from "./features/limits/commands.ts";
import { leaseCommands } from "./features/locks/commands.ts";
import { awaitedLeaseEnds, leaseEnds } from "./features/locks/leases.ts";
import { memberCommands } from "./features/members/commands.ts";
import { levelCommands } from "./features/members/level-commands.ts";
import { partCommands } from "./features/parts/commands.ts";
import { PARTS, partEnds } from "./features/parts/parts.ts";
import { receiptCommands } from "./features/receipts/commands.ts";
import { repliesModule } from "./features/replies/module.ts";
import { settingCommands } from "./features/settings/commands.ts";
import { evictionCommands } from "./features/settings/eviction.ts";
import { timerCommands } from "./features/timers/commands.ts";
import { TIMERS, timerRuns } from "./features/timers/timers.ts";
import { transactionCommands } from "./features/transactions/commands.ts";
import { userCommands } from "./features/users/commands.ts";
import { tenantCommands } from "./features/users/tenant-commands.ts";
import { votesModule } from "./features/votes/module.ts";
import { workCommands } from "./features/work/commands.ts";
import { EXPIRY } from "./keys/keyspace.ts";
import type { BuiltInModule, CommandTable } from "./run/kernel-context.ts";
import type { Module } from "./run/module.ts";
import { releases } from "./run/release.ts";
import { tableOf } from "./run/table.ts";

const keysModule: BuiltInModule = {
  name: "keys",
  families: [changeCommands, evictionCommands],
  deadlines: [
    {
      name: EXPIRY,
      freesData: true,
      run({ databases, keys }, deadline, turn) {
        if (databases.selectKeyspace(deadline.keyspace!)) keys.expireDue(deadline, turn.takeItem);
      },
    },
  ],
};

const transactionsModule: BuiltInModule = { name: "transactions", families: [transactionCommands] };

/** Whether the built-in modules count their work. A build or the loader instruments all of them or none, so one stands for all. */
export const areBuiltInModulesCounted = (): boolean => uncountedModules([transactionsModule]).length === 0;

export const BUILT_IN_MODULES: readonly BuiltInModule[] = [
  transactionsModule,
  { name: "locks", families: [leaseCommands], deadlines: [leaseEnds, awaitedLeaseEnds] },
  { name: "timers", families: [timerCommands], records: [TIMERS], deadlines: [timerRuns] },
  votesModule,
  { name: "receipts", families: [receiptCommands] },
  { name: "audit", families: [auditCommands], watch: (context) => new Audit(context) },
  { name: "limits", families: [limitCommands] },
  keysModule,
  repliesModule,
  { name: "users", families: [userCommands, tenantCommands], deadlines: [releases] },
  { name: "members", families: [memberCommands, levelCommands] },
  { name: "parts", families: [partCommands], records: [PARTS], deadlines: [partEnds] },
  { name: "scripts", families: [] },
  { name: "kernel", families: [settingCommands, workCommands] },
];

/** The commands of these modules and of the built-in ones, at a feature level. */
export const commandTable = (modules: readonly Module[], level: Level = LEVEL_MAX): CommandTable =>
  tableOf(modules, BUILT_IN_MODULES, level);

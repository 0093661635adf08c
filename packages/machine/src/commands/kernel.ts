// The commands that every machine has.
import type { Module } from "../modules/module.ts";
import { panelCommands } from "../polls/panel-commands.ts";
import { pollCommands } from "../polls/poll-commands.ts";
import { tenantCommands } from "../tenants/tenant-commands.ts";
import { allowanceCommands } from "./allowances.ts";
import { changeCommands } from "./changes.ts";
import { evictionCommands } from "./eviction.ts";
import { leaseCommands } from "./leases.ts";
import { levelCommands } from "./levels.ts";
import { limitCommands } from "./limits.ts";
import { memberCommands } from "./members.ts";
import { partCommands } from "./parts.ts";
import { receiptCommands } from "./receipts.ts";
import { sessionCommands } from "./sessions.ts";
import { stepLimitCommands } from "./step-limit.ts";
import { timerCommands } from "./timers.ts";
import { transactionCommands } from "./transactions.ts";
import { userCommands } from "./users.ts";

export const kernelModule: Module = {
  name: "kernel",
  families: [
    transactionCommands,
    leaseCommands,
    timerCommands,
    pollCommands,
    panelCommands,
    receiptCommands,
    limitCommands,
    evictionCommands,
    stepLimitCommands,
    allowanceCommands,
    changeCommands,
    sessionCommands,
    userCommands,
    tenantCommands,
    memberCommands,
    levelCommands,
    partCommands,
  ],
};

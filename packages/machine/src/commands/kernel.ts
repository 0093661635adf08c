// The commands and the kinds of deadlines that every machine has.

import { auditCommands } from "../audit/commands.ts";
import { readU48 } from "../bytes/packing.ts";
import type { Module } from "../modules/module.ts";
import { voteEnds } from "../polls/decide.ts";
import { panelCommands } from "../polls/panel-commands.ts";
import { pollCommands } from "../polls/poll-commands.ts";
import { releases } from "../run/release.ts";
import type { Deadline } from "../state/deadlines.ts";
import { USED_SIGNATURE } from "../state/guard.ts";
import { EXPIRY } from "../state/keyspace.ts";
import { leaseEnds } from "../state/leases.ts";
import { INCOMPLETE } from "../state/parts.ts";
import { requestEnds } from "../state/request-ids.ts";
import { SESSION_CHECK } from "../state/sessions.ts";
import { timers } from "../state/timers.ts";
import { tenantCommands } from "../tenants/tenant-commands.ts";
import { allowanceCommands } from "./allowances.ts";
import { changeCommands } from "./changes.ts";
import type { CommandContext } from "./command.ts";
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
import { workCommands } from "./work.ts";

const forgetReply = ({ state }: CommandContext, { id }: Deadline): undefined => void state.guard.forgetReply(id);
const removeParts = ({ state }: CommandContext, { id }: Deadline): undefined => void state.parts.remove(id);

export const kernelModule: Module = {
  name: "kernel",
  families: [
    transactionCommands,
    leaseCommands,
    timerCommands,
    pollCommands,
    panelCommands,
    receiptCommands,
    auditCommands,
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
    workCommands,
  ],
  deadlines: [
    {
      name: EXPIRY,
      run: ({ state }, deadline, itemsMax) => ({
        items: state.selectKeyspace(readU48(deadline.id, 0)) ? state.keys.expireDue(deadline, itemsMax) : 0,
      }),
    },
    leaseEnds,
    timers,
    voteEnds,
    {
      name: SESSION_CHECK,
      run: ({ state }, { id }) => void state.sessions.closeIfIdle(id),
      discard: ({ state: { sessions } }, { id }) => sessions.close(id, sessions.read(id)!),
    },
    requestEnds,
    { name: USED_SIGNATURE, run: forgetReply, discard: forgetReply },
    { name: INCOMPLETE, run: removeParts, discard: removeParts },
    releases,
  ],
};

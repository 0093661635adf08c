// The commands for suspended work.

import { deadlineOf, isDeadlineKey } from "../../accounts/deadlines.ts";
import { commandLabel, SUBJECTS, type Suspension } from "../../accounts/suspensions.ts";
import { afterArgument, LISTED_MAX, rangedInteger } from "../../base/arguments.ts";
import { type Arguments, NO_KEYS } from "../../base/command.ts";
import { DeclaredError } from "../../base/command-error.ts";
import { errors, shown } from "../../base/errors.ts";
import { array, bulk, bulkOrNull, integer, type Reply } from "../../base/reply.ts";
import { isCapture } from "../../keys/derived-indexes.ts";
import { type Hook, hookTask } from "../../run/background-work.ts";
import type { BuiltInFamily, KernelContext } from "../../run/kernel-context.ts";
import { discard } from "../../run/release.ts";
import { moduleOfDerivedIndex } from "../../run/table.ts";

const numberArgument = (arg: string): number => rangedInteger(arg, 0, 2 ** 47);

const derivedIndexOf = (context: KernelContext, { subject }: Suspension) =>
  context.databases.derivedIndexesWhere(({ id }) => SUBJECTS.derivedIndex(id) === subject)[0];

function retry(context: KernelContext, suspension: Suspension): void {
  const { commands } = context;
  const { kind, subject } = suspension;
  const module = commands.modules.find(({ name }) => SUBJECTS.module(name) === subject);
  const derivedIndex = derivedIndexOf(context, suspension);
  if (isDeadlineKey(subject)) {
    const deadline = deadlineOf(subject);
    // Nothing would run or delete the deadline of a flushed key.
    if (deadline.keyspace === undefined || context.databases.withKeyspace(deadline.keyspace) !== undefined)
      context.deadlines.add(deadline);
  } else if (module !== undefined) {
    context.budget.checkCommitBudget();
    const outcome = context.runTask(hookTask(context, module, kind.slice(module.name.length + 1) as Hook));
    if (outcome.kind !== "done") throw new DeclaredError(outcome.reply);
  } else if (derivedIndex !== undefined)
    context.databases.visit(derivedIndex.database, () => {
      context.derivedIndexes.wake(derivedIndex);
      if (!isCapture(derivedIndex)) return;
      // The feed has lost change records, so it starts again as after a flush.
      const capture = context.derivedIndexes.all.find(({ id }) => id === derivedIndex.id)!;
      moduleOfDerivedIndex(commands, capture).captures!.onOverflow(context, capture, undefined);
    });
}

function drop(context: KernelContext, { kind, number, subject }: Suspension): void {
  if (!isDeadlineKey(subject)) throw errors.workNotDroppable(number, kind);
  discard(context, deadlineOf(subject));
}

/**
 * Retries or drops suspended work, which is background work that has failed and waits for an administrator. For each suspension
 * whose number is in `args`, it removes the suspension and calls `act`. Returns how many of the numbers belonged to a suspension.
 */
function resume(context: KernelContext, args: Arguments, act: typeof retry): Reply {
  const { suspensions } = context;
  let count = 0;
  for (const arg of args) {
    const suspension = suspensions.read(numberArgument(arg));
    if (suspension === undefined) continue;
    suspensions.remove(suspension.subject);
    act(context, suspension);
    count++;
  }
  return integer(count);
}

function subjectName(context: KernelContext, suspension: Suspension): string | undefined {
  const { kind, subject, tenant } = suspension;
  if (isDeadlineKey(subject)) return deadlineOf(subject).id;
  if (subject === SUBJECTS.kind(kind)) return "all in the cluster";
  if (subject === SUBJECTS.kindOfTenant(kind, tenant))
    return tenant === 0 ? "all without a tenant" : "all of the tenant";
  return commandLabel(subject) ?? derivedIndexOf(context, suspension)?.name;
}

function suspensionReply(context: KernelContext, suspension: Suspension): Reply {
  const { commit, error, kind, number, tenant } = suspension;
  const name = subjectName(context, suspension);
  const fields = {
    number: integer(number),
    kind: bulk(kind),
    subject: bulkOrNull(name && shown(name.replace(/[^ -~]/g, "."))),
    tenant: bulkOrNull(context.tenants.at(tenant)?.name),
    commit: integer(commit),
    error,
  };
  return { kind: "map", entries: Object.entries(fields).map(([field, value]) => [bulk(field), value]) };
}

export const workCommands: BuiltInFamily = {
  name: "work",
  title: "Suspended work",
  commands: [
    {
      name: "WORK.DROP",
      arity: -2,
      flags: ["write", "admin", "no-multi"],
      keys: NO_KEYS,
      summary:
        "Removes suspended deadlines without running them, together with their timers, votes or sessions. Returns how many were suspended. Other work can only be retried.",
      syntax: "WORK.DROP number [number ...]",
      examples: [{ run: "WORK.DROP 1", reply: "(integer) 0" }],
      run: (context, args) => resume(context, args, drop),
    },
    {
      name: "WORK.LIST",
      arity: -1,
      flags: ["readonly", "admin"],
      keys: NO_KEYS,
      summary:
        "Returns up to 100 units of work that have failed and are suspended, oldest first: number, kind, subject, tenant, commit and error. After a skip, an entry can also stand for a refused command, for a user, or for all work of a kind. `AFTER` continues after a number.",
      syntax: "WORK.LIST [AFTER number]",
      examples: [{ run: "WORK.LIST", reply: "(empty array)" }],
      run(context, args) {
        const found = context.suspensions.list(numberArgument(afterArgument(args) || "0"), LISTED_MAX);
        return array(found.map((each) => suspensionReply(context, each)));
      },
    },
    {
      name: "WORK.RETRY",
      arity: -2,
      flags: ["write", "admin", "no-multi"],
      keys: NO_KEYS,
      summary:
        "Runs suspended work again; a refused command does not run, but clients may send it again. Returns how many units were suspended. Work that fails again is suspended under a new number; the hook of a module returns its error instead.",
      syntax: "WORK.RETRY number [number ...]",
      examples: [{ run: "WORK.RETRY 1", reply: "(integer) 0" }],
      run: (context, args) => resume(context, args, retry),
    },
  ],
};

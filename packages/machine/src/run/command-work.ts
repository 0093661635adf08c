// Makes a unit of work from a command.

import { principalOf, SYSTEM } from "../access/principals.ts";
import type { BudgetClass } from "../accounts/budget.ts";
import { accessErrors } from "../base/access-errors.ts";
import type { ByteString } from "../base/byte-string.ts";
import { USER_AUTHORITY } from "../base/command.ts";
import { databaseOf, isTenant } from "../base/database-names.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import type { Reply } from "../base/reply.ts";
import type { KernelContext, TableEntry } from "./kernel-context.ts";
import type { Origin } from "./task.ts";
import type { Work } from "./work.ts";

interface Context extends KernelContext {
  runCommand(words: readonly ByteString[], found: TableEntry | undefined): Reply;
}

/**
 * Returns the unit of work that runs a command. `located` holds the command's name and arguments, optionally preceded by one word
 * that selects the database.
 */
export function commandWork(
  context: Context,
  located: readonly ByteString[],
  { user, authority, via, author, start, now, aheadMs }: Origin,
  budgetClass: BudgetClass,
  logged?: Work["logged"],
): Work {
  const { config, stepLimits, tenants, users } = context;
  const named = databaseOf(located[0]);
  const stated = tenants.exists(named) ? named : 0;
  const words = stated === 0 ? located : located.slice(1);
  const tenant = user === SYSTEM ? 0 : (tenants.at(users.tenantOf(user))?.database ?? 0);
  const entry = context.find(words[0] ?? "");
  const work: Work = {
    kind: "command",
    user,
    authority,
    via,
    author,
    start,
    now,
    aheadMs,
    database: tenant || stated,
    tenant,
    payer: logged === undefined ? undefined : author,
    budgetClass,
    limit: budgetClass === "query" ? stepLimits.ofQuery(user) : stepLimits.ofCommand(user, author, entry?.stepsMax),
    replyBytesMax: config.replyBytesMax,
    command: { words, entry, stated },
    logged,
    run() {
      context.budget.step(words.length);
      checkDatabase(work);
      return context.runCommand(words, entry);
    },
  };
  return work;
}

/** Returns the unit of work that runs a command from the log. `bytes` is the size of the encoded command in its block. */
export function loggedWork(
  context: Context,
  command: LoggedCommand,
  bytes: number,
  { author, start, aheadMs }: Pick<Origin, "author" | "start" | "aheadMs">,
): Work {
  const user = principalOf(command.user);
  const { words } = command;
  const origin: Origin = { user, authority: USER_AUTHORITY, via: "client", author, start, now: start, aheadMs };
  return commandWork(context, words, origin, "share", { command, bytes, isSignedByUser: false });
}

/**
 * Throws if a command would cross a tenant's boundary: only the users of a tenant may use its database, and they may use no
 * other. A command of such a user that names no database runs in the tenant's.
 */
export function checkDatabase({ command, database, tenant, user }: Work): void {
  if (!isTenant(database) || user === SYSTEM) return;
  if (tenant === 0 || (command!.stated !== 0 && command!.stated !== tenant)) throw accessErrors.foreignDatabase();
}

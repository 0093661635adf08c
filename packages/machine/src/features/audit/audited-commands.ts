// The commands that the audit log records when they succeed, and the words of them that it hides.

import type { Arguments } from "../../base/command.ts";
import { isTenant } from "../../base/database-names.ts";
import type { BuiltInCommand, KernelContext, TableEntry } from "../../run/kernel-context.ts";
import { userChanges } from "../users/commands.ts";
import type { Trail } from "./trails.ts";

/** Servers report with this command what they have refused. */
export const REPORT_REFUSAL = "AUDIT.REFUSED";

/** Replicas write these all the time, and a Byzantine one could fill the trail. An entry `MEMBERS` shows their effect. */
const OF_REPLICAS: ReadonlySet<string> = new Set(["EVICTION.TOUCH", "MEMBER.JOIN", "PART", REPORT_REFUSAL]);
const SECRET_OPTIONS: ReadonlySet<string> = new Set(["password", "hash", "token", "tokenhash", "revoke"]);
const HIDDEN = "(hidden)";

export const isAdministration = ({ flags }: BuiltInCommand): boolean =>
  flags.includes("admin") && flags.includes("write");

export const isOfReplicas = ({ flags, name }: BuiltInCommand): boolean =>
  flags.includes("overtakes") || OF_REPLICAS.has(name);

/** The arguments of a command of the kernel that has succeeded. So each word is what its position says. */
function withoutSecrets(name: string, args: Arguments): Arguments {
  if (name === "MEMBER.INVITE") return args.with(1, HIDDEN);
  if (name === "USER.RULES") return args.map((arg) => (/^[#!]/.test(arg) ? HIDDEN : arg));
  if (name !== "USER.SET") return args;
  const changes = userChanges([name, ...args]);
  const secrets = new Set(
    changes.flatMap((change) => ("at" in change && SECRET_OPTIONS.has(change.kind) ? change.at : [])),
  );
  return args.map((arg, at) => (secrets.has(at) ? HIDDEN : arg));
}

/** Whether the command removes or exchanges all keys of a database. */
const isFlush = ({ flags }: BuiltInCommand): boolean =>
  flags.includes("dangerous") && flags.includes("write") && !flags.includes("changes-no-keys");

/** The trail that records the command, if any. A flush needs no administrator, so it must not displace entries of `admin`. */
export function trailOf(command: TableEntry, context: KernelContext): Trail | undefined {
  if (isAdministration(command)) return isOfReplicas(command) ? undefined : "admin";
  // A tenant flushes only its own keys, and must not displace the entries of other users.
  if (isFlush(command)) return isTenant(context.meta.database) ? undefined : "flushes";
  if (command.family !== "panel" || !command.flags.includes("write")) return undefined;
  // A panel with permissions changes its voters by its own vote, so that counts as administration too.
  return context.authority.kind === "panel" && context.authority.rules.length > 0 ? "admin" : undefined;
}

/** The arguments of a service can be values. */
export const shownArguments = ({ hasPublicArguments, isBuiltIn, name }: TableEntry, words: Arguments): Arguments =>
  isBuiltIn || hasPublicArguments === true ? withoutSecrets(name, words.slice(1)) : [];

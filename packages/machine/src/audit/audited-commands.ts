// The commands that the audit log records when they succeed, and the words of them that it hides.
import type { Arguments, CommandDefinition } from "../commands/command.ts";
import { userChanges } from "../commands/users.ts";

/** Servers report with this command what they have refused. */
export const REPORT_REFUSAL = "AUDIT.REFUSED";

/** Replicas write these all the time, and a Byzantine one could fill the trail. An entry `MEMBERS` shows their effect. */
const OF_REPLICAS: ReadonlySet<string> = new Set(["EVICTION.TOUCH", "MEMBER.JOIN", "PART", REPORT_REFUSAL]);
const SECRET_OPTIONS: ReadonlySet<string> = new Set(["password", "hash", "token", "tokenhash", "revoke"]);
const HIDDEN = "(hidden)";

export const isAdministration = ({ flags }: CommandDefinition): boolean =>
  flags.includes("admin") && flags.includes("write");

export const isOfReplicas = ({ flags, name }: CommandDefinition): boolean =>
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

/** The `run` of a command that also writes its entry. Other commands keep their own, and so pay nothing. */
export function auditedRun(command: CommandDefinition, family: string, isOfKernel: boolean): CommandDefinition["run"] {
  const isAlways = isAdministration(command) && !isOfReplicas(command);
  if (!isAlways && !(family === "panel" && command.flags.includes("write"))) return command.run;
  return (context, args) => {
    const reply = command.run(context, args);
    const { authority, state } = context;
    // A panel with permissions changes its voters by its own vote. The arguments of a service can be values.
    if (isAlways || (authority.kind === "panel" && authority.rules.length > 0))
      state.audit.recordCommand(command.name, isOfKernel ? withoutSecrets(command.name, args) : []);
    return reply;
  };
}

// The finding about a cluster in Byzantine mode whose users protect nothing against a member.
import type { Finding } from "@quorate/client/api";
import type { ExplainInput } from "./explain.ts";

export function findInGuard({ hasUnguardedUsers, status: { cluster } }: ExplainInput): readonly Finding[] {
  if (hasUnguardedUsers !== true || cluster.fault.byzantine === 0) return [];
  return [
    {
      kind: "unguarded",
      severity: "warning",
      what: "each member can act as any user",
      rule: "replicas check the author of a command only if an administrator has a key",
      todo: "let the operators approve an administrator with a key; see docs/byzantine-access.md",
    },
  ];
}

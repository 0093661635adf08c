// The diagnostic about an upgrade that has begun, and has not ended with a higher feature level.
import type { Diagnostic } from "@quorate/client/api";
import type { ExplainInput } from "./explain-input.ts";

export function findInLevel({ status }: ExplainInput): readonly Diagnostic[] {
  const { current, members, possible } = status.level;
  const highest = Math.max(...members.map(({ level }) => level));
  if (highest <= current) return [];
  const rule =
    "the level never rises by itself; until it has risen, a member can return to its earlier version, and only the declared steps limit a command";
  if (possible > current)
    return [
      {
        kind: "level-possible",
        severity: "note",
        what: `all members support feature level ${possible}, and the cluster has level ${current}`,
        rule,
        todo: "run quorate level raise when you trust the new version",
      },
    ];
  const lacking = members.filter(({ level }) => level === current).map(({ name }) => name);
  return [
    {
      kind: "level-mixed",
      severity: "note",
      members: lacking,
      what: `some members support feature level ${highest}, and others only level ${current} (${lacking.join(", ")})`,
      rule,
      todo: "upgrade these members one at a time, then run quorate level raise",
    },
  ];
}

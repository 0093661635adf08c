// The diagnostic about writes that wait for the step rate of Byzantine mode.
import type { Diagnostic } from "@quorate/client/api";
import { OPERATORS_PANEL, STEP_RATE_MAX } from "@quorate/core";
import type { ExplainInput } from "./explain-input.ts";

export function findInStepRate({ areMembersSelected, limitingStepRate, status }: ExplainInput): readonly Diagnostic[] {
  if (limitingStepRate === undefined) return [];
  const { name } = status.replica;
  const change =
    areMembersSelected === true
      ? "let the owner of the staking contract call setStepRate"
      : `run quorate vote open ${OPERATORS_PANEL} "step rate" --for 1d --on-approval "SETTING.SET step-rate STEPS"`;
  const raise = limitingStepRate < STEP_RATE_MAX ? `; to raise the rate, read docs/step-rate.md, and ${change}` : "";
  return [
    {
      kind: "step-rate",
      severity: "note",
      members: [name],
      amount: limitingStepRate,
      what: `the step rate, and not the hardware, holds writes back: ${name} uses its whole share of ${limitingStepRate} steps a second`,
      rule: "the step rate bounds the CPU time that a Byzantine member can take from each replica",
      todo: `spread the writes over all members${raise}`,
    },
  ];
}

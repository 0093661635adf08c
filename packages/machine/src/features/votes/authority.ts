// Decides when a vote acts with the permissions of its panel, and which commands may change a panel. No other file decides
// either.
import { OPERATORS_PANEL } from "@quorate/core";
import { type Authority, USER_AUTHORITY } from "../../base/command.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { pollErrors } from "./errors.ts";
import { isSystemPanel, type Panel, requiredWeight } from "./panels.ts";
import type { Poll } from "./polls.ts";

/**
 * Decides whether the commands of an approved vote run with the permissions of its panel, or only with those of the user that
 * opened the vote. `panel` is the panel as it is now. The vote gets the panel's permissions only if all of this holds:
 * - The panel is unchanged since the vote was opened. So voters that were replaced have no power, and an old vote does not gain
 *   permissions that the panel got later.
 * - The vote is a yes-or-no vote (the rule `approve`), because only that kind lets a voter say no.
 * - The vote's threshold is at least the one that the panel requires.
 */
export function authorityOf(poll: Pick<Poll, "revision" | "rule" | "threshold">, panel: Panel | undefined): Authority {
  if (panel?.revision !== poll.revision || poll.rule !== "approve") return USER_AUTHORITY;
  const required = requiredWeight(panel);
  if (required === 0 || poll.threshold < required) return USER_AUTHORITY;
  const granted = panel.grant?.rules ?? [];
  // Only the operators administer. They can replace all members, so their own grant cannot take that away.
  const last = panel.name === OPERATORS_PANEL ? ["+@admin"] : granted.length === 0 ? [] : ["-@admin"];
  return { kind: "panel", panel: panel.name, rules: [...granted, ...last] };
}

/** Throws unless the running command may change the voters of the panel, or remove it. */
export function checkMayChange(context: KernelContext, panel: Panel): void {
  if (requiredWeight(panel) > 0 || isSystemPanel(panel.name)) checkApproved(context, panel);
  else if (!context.owners.is(panel.owner, context.user) && !context.access.isAdministrator)
    throw pollErrors.foreignPanel();
}

/**
 * Throws unless the running command may change the permissions of the panel. The caller has already checked that the user is an
 * administrator, which is enough for an ordinary panel. A system panel, such as that of the operators, must also have approved
 * the change by a vote.
 */
export function checkMayGrant(context: KernelContext, panel: Panel): void {
  if (isSystemPanel(panel.name)) checkApproved(context, panel);
}

function checkApproved(context: KernelContext, panel: Panel): void {
  if (!context.access.isApprovedBy(panel.name)) throw pollErrors.panelNeedsOwnVote(panel.name, requiredWeight(panel));
}

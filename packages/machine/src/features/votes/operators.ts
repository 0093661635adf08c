// The operators: the only panel that administers. In Byzantine mode, only its vote changes the members.
// Its voters are keys, so no member can vote for them.

import { OPERATORS_PANEL } from "@quorate/core";
import { SYSTEM } from "../../access/principals.ts";
import { NO_USER } from "../../accounts/usage.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { ANY_OPENER, createRoster, readPanel, removePanel, writePanel } from "./panels.ts";
import type { Threshold } from "./threshold.ts";

/** Creates or replaces the panel of the operators. `keys` are the voters' public keys, in hex. Every user may open its votes. */
export function createOperators(context: KernelContext, keys: readonly string[], threshold: Threshold): void {
  const voters = keys.map((key) => ({ name: `key:${key}`, weight: 1 }));
  const grant = { threshold, openers: [{ name: ANY_OPENER, id: NO_USER }], rules: ["-@all", "+@panel"] };
  const roster = createRoster(context, voters, NO_USER);
  writePanel(context, { name: OPERATORS_PANEL, owner: context.owners.of(SYSTEM), self: threshold, grant, ...roster });
}

export function dismissOperators(context: KernelContext): void {
  const panel = readPanel(context, OPERATORS_PANEL);
  if (panel !== undefined) removePanel(context, panel);
}

/**
 * Creates the panel of the operators from the genesis, or removes it if the genesis names none. Call it before the first commit,
 * because the first state may be the backup of a cluster with other operators.
 */
export function createFirstOperators(context: KernelContext): void {
  const { operators } = context.members.cluster;
  if (operators === undefined) dismissOperators(context);
  else createOperators(context, operators.keys, String(operators.threshold));
}

// The operators: the panel whose vote changes the members in Byzantine mode. Its voters are keys, so no member can vote for them.
import { OPERATORS_PANEL } from "@quorate/core";
import type { State } from "../state/state.ts";
import { foundPanel, readPanel, removePanel } from "./panels.ts";
import type { Threshold } from "./threshold.ts";

/** Replaces the panel. `keys` are in hex. */
export function foundOperators(state: State, keys: readonly string[], threshold: Threshold): void {
  const voters = keys.map((key) => ({ name: `key:${key}`, weight: 1 }));
  foundPanel(state, { name: OPERATORS_PANEL, voters, threshold, allow: ["member", "panel"] });
}

export function dismissOperators(state: State): void {
  const panel = readPanel(state, OPERATORS_PANEL);
  if (panel !== undefined) removePanel(state, panel);
}

/** Call it before the first commit. The first state may be the backup of a cluster with other operators. */
export function foundFirstOperators(state: State): void {
  const { operators } = state.members.cluster;
  if (operators === undefined) dismissOperators(state);
  else foundOperators(state, operators.keys, String(operators.threshold));
}

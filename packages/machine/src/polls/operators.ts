// The operators: the only panel that administers. In Byzantine mode, only its vote changes the members.
// Its voters are keys, so no member can vote for them.
import { OPERATORS_PANEL } from "@quorate/core";
import { NO_USER } from "../state/owners.ts";
import type { State } from "../state/state.ts";
import { ANY_OPENER, createRoster, readPanel, removePanel, writePanel } from "./panels.ts";
import type { Threshold } from "./threshold.ts";

/** Replaces the panel. `keys` are in hex. Every user may open its votes. */
export function foundOperators(state: State, keys: readonly string[], threshold: Threshold): void {
  const voters = keys.map((key) => ({ name: `key:${key}`, weight: 1 }));
  const grant = { threshold, openers: [{ name: ANY_OPENER, id: NO_USER }], rules: ["-@all", "+@panel"] };
  const roster = createRoster(state, voters);
  writePanel(state, { name: OPERATORS_PANEL, owner: state.owners.of(""), self: threshold, grant, ...roster });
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

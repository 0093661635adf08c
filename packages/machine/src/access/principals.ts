// A principal is the name under which work runs: that of a user, `SYSTEM` or `DROPPED`. No user can have one of these two names.
//
// Commands of the log, records and replies have the empty name in place of `SYSTEM`. The kernel converts it where it reads or writes
// them. So an empty name that reaches a check of permissions by mistake is an unknown user.

import { OPERATORS_PANEL } from "@quorate/core";

/**
 * The principal of the cluster's own work, of replicas, and of the application that embeds one. It has all permissions. The clients
 * of a cluster without users also have it.
 */
export const SYSTEM = "(system)";

/** The principal of stored work that has lost its user. */
export const DROPPED = "(dropped)";

/**
 * The operators sign in under the name of their panel, with any of its keys. No user can have this name, so no administrator can
 * change or disable it.
 */
export const OPERATOR: string = OPERATORS_PANEL;

/** Converts the user of a command, a query or a record. Servers check only the empty name, so no other name may give `SYSTEM`. */
export const principalOf = (user: string): string => (user === "" ? SYSTEM : user === SYSTEM ? DROPPED : user);

/** Converts a principal for a record or a reply. */
export const userNameOf = (principal: string): string => (principal === SYSTEM ? "" : principal);

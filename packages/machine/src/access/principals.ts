// A principal is the name under which work runs: that of a user, `SYSTEM` or `DROPPED`. No user can have one of these two names.
//
// Commands of the log, records and replies have the empty name in place of `SYSTEM`. The kernel converts it where it reads or writes
// them. So an empty name that reaches a check of permissions by mistake is an unknown user.

import { OPERATORS_PANEL } from "@quorate/core";

/**
 * The principal of the cluster's own work, of replicas, and of an application that embeds a replica. It has all permissions. The
 * clients of a cluster without users also run as this principal.
 */
export const SYSTEM = "(system)";

/**
 * The principal that replaces the user of stored work, such as a timer, if that user no longer exists, or if a member could have
 * forged the work in the user's name. It has no permissions.
 */
export const DROPPED = "(dropped)";

/**
 * The user name under which the operators act. It is the name of their panel, and an operator signs in under it with any key of
 * that panel. No ordinary user can have this name, so no administrator can change or disable this identity.
 */
export const OPERATOR: string = OPERATORS_PANEL;

/**
 * Converts the user name in a command, a query or a record to a principal. The empty name becomes `SYSTEM`, the principal
 * `(system)`, which has all permissions. A user name that is literally `(system)` must not get these permissions, and the servers
 * prevent clients only from using the empty name. So that name becomes `DROPPED`, which has no permissions.
 */
export const principalOf = (user: string): string => (user === "" ? SYSTEM : user === SYSTEM ? DROPPED : user);

/** Converts a principal to the user name for a record or a reply. `SYSTEM` becomes the empty name. */
export const userNameOf = (principal: string): string => (principal === SYSTEM ? "" : principal);

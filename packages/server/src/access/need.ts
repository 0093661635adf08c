/**
 * The level of access that a client needs for an operation: an HTTP route, an etcd method, or a command of a server. Each
 * operation declares its level, and `Access.refusalFor` checks it.
 *
 * - `none`: the client need not sign in.
 * - `sign-in`: every user may run the operation. Its reply contains no data of users.
 * - `rules`: the user's permission rules must allow the operation, or each command that the operation runs.
 * - `replica-admin`: the user must be an administrator of this replica. In signed-command mode, only a user with a password can
 *   be one, because another member could repeat the sign-in of a user with a key.
 * - `cluster-admin`: the user must be an administrator of the cluster. In signed-command mode, only a user with a signing key can
 *   be one. An operation needs this level if it shows replicated data without running a command as the user, or if it acts on
 *   other replicas.
 */
export type Need = "none" | "sign-in" | "rules" | "replica-admin" | "cluster-admin";

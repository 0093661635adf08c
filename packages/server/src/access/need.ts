/**
 * The access that a route, an etcd method or a command of a server needs. Each entry of their tables states it, and
 * `Access.refusalFor` decides.
 *
 * - `none`: the client need not sign in.
 * - `sign-in`: every user may run the entry. Its reply contains no data of users.
 * - `rules`: the rules of the user decide, for the entry or for each command that the entry runs.
 * - `replica-admin`: the user administers this replica. In a guarded cluster, a password user can do that.
 * - `cluster-admin`: the user administers the cluster. In a guarded cluster, only a key user does. An entry needs this if it shows
 *   replicated data without a command of the user, or acts on other replicas.
 */
export type Need = "none" | "sign-in" | "rules" | "replica-admin" | "cluster-admin";

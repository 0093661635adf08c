// Opens backups that are up to date. A replica that is cut off or behind has an old state, so a backup begins with a linearizable
// read.
import { type CallError, tryCall } from "./call.ts";
import type { OpenBackup } from "./replica-api.ts";
import type { RunningReplica } from "./running-replica.ts";

type BackupOutcome =
  | { readonly kind: "open"; readonly backup: OpenBackup }
  /** The linearizable read that precedes a backup has failed, so the replica's state may be out of date. */
  | { readonly kind: "unconfirmed"; readonly error: CallError }
  /** The replica cannot open a backup now. `RunningReplica.backup` lists the reasons. */
  | { readonly kind: "unavailable" };

interface BackupOptions {
  /**
   * Whether to skip the linearizable read that ensures that the replica is up to date. The backup can then lack acknowledged
   * writes.
   */
  readonly stale?: boolean;
  /**
   * Checks that the client may still take a backup. It is called after the replica has caught up with the cluster, because the
   * new commits may have ended the client's sign-in. If it throws, no backup is opened.
   */
  check(): void;
}

/** Opens a backup with all writes that were acknowledged before this call. */
export async function currentBackup(replica: RunningReplica, { check, stale }: BackupOptions): Promise<BackupOutcome> {
  const read = stale === true ? undefined : await tryCall(replica, ["USER.REVISION"]);
  if (read !== undefined && read.kind !== "committed") return { kind: "unconfirmed", error: read.error };
  check();
  const backup = replica.backup();
  return backup === undefined ? { kind: "unavailable" } : { kind: "open", backup };
}

// A replica that is cut off or behind has an old state. So a backup begins with a linearizable read.
import { type CallError, tryCall } from "./call.ts";
import type { OpenBackup } from "./replica-api.ts";
import type { RunningReplica } from "./running-replica.ts";

type BackupOutcome =
  | { readonly kind: "open"; readonly backup: OpenBackup }
  /** The read has failed. */
  | { readonly kind: "unconfirmed"; readonly error: CallError }
  /** See `RunningReplica.backup`. */
  | { readonly kind: "unavailable" };

interface BackupOptions {
  /** Skips the read, so the backup can lack acknowledged writes. */
  readonly stale?: boolean;
  /** Runs after the read, which may have ended a sign-in. If it throws, no backup is opened. */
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

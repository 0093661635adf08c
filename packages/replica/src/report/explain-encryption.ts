// The diagnostic about files that the current encryption key does not protect.
import type { Diagnostic } from "@quorate/client/api";
import type { ExplainInput } from "./explain-input.ts";

export function findInEncryption({ status }: ExplainInput): readonly Diagnostic[] {
  const { remaining = [] } = status.storage.encryption ?? {};
  if (remaining.length === 0) return [];
  // The replica removes the folders from before a recovery by itself.
  const isRecovery = remaining.every((name) => /^(?:log|state)-\d+$/.test(name));
  return [
    {
      kind: isRecovery ? "encryption-pending" : "encryption-incomplete",
      severity: isRecovery ? "note" : "warning",
      members: [status.replica.name],
      what: `files of ${status.replica.name} may hold plain text, or need an earlier encryption key: ${remaining.join(", ")}`,
      todo: isRecovery
        ? "wait: the replica deletes them when its recovered state is on disk"
        : "keep the earlier key, correct the cause that the replica has logged, and send it SIGHUP",
    },
  ];
}

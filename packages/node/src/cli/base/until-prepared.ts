// Repeats a change of the members while the cluster hashes its state for the removal of a key, or waits for a slow member.
import { setTimeout } from "node:timers/promises";
import type { Context } from "./io.ts";
import type { RemoteResponse } from "./remote.ts";

const REPEAT_MS = 250;

/**
 * Returns the reason if a response says `PREPARING`, which means that the replicas are not yet ready for a change of the members and the
 * request must be repeated. The word is either the error code of `/v1/members` or the reply of a command.
 */
function reasonToRepeat({ body }: RemoteResponse): string | undefined {
  const { code, detail, reply } = (body ?? {}) as Partial<Record<"code" | "detail" | "reply", unknown>>;
  if ((code ?? reply) !== "PREPARING") return undefined;
  // The advice after the semicolon is for callers that do not repeat by themselves.
  return typeof detail === "string" ? detail.split(";")[0] : "the replicas hash their state before the old key leaves";
}

export async function postUntilPrepared(
  post: () => Promise<RemoteResponse>,
  context: Context,
): Promise<RemoteResponse> {
  for (let shown: string | undefined; ; await setTimeout(REPEAT_MS)) {
    const response = await post();
    const reason = reasonToRepeat(response);
    if (reason === undefined) return response;
    if (reason !== shown) context.stderr(`Waiting, because ${reason}. The cluster stays available meanwhile.\n`);
    shown = reason;
  }
}

// Repeats a change of the members while the cluster hashes its state for the removal of a key.
import { setTimeout } from "node:timers/promises";
import type { Context } from "./io.ts";
import type { RemoteResponse } from "./remote.ts";

const REPEAT_MS = 250;

/**
 * Whether a response says `PREPARING`, which means that the replicas are not yet ready for a change of the members and the
 * request must be repeated. The word is either the error code of `/v1/members` or the reply of a command.
 */
function isPreparing({ body }: RemoteResponse): boolean {
  const { code, reply } = (body ?? {}) as { readonly code?: unknown; readonly reply?: unknown };
  return (code ?? reply) === "PREPARING";
}

export async function postUntilPrepared(
  post: () => Promise<RemoteResponse>,
  context: Context,
): Promise<RemoteResponse> {
  let response = await post();
  if (isPreparing(response))
    context.stderr("The replicas hash their state before the old key leaves. The cluster stays available meanwhile.\n");
  for (; isPreparing(response); response = await post()) await setTimeout(REPEAT_MS);
  return response;
}

// Repeats a change of the members while the cluster hashes its state for the removal of a key.
import { setTimeout } from "node:timers/promises";
import type { Context } from "./io.ts";
import type { RemoteResponse } from "./remote.ts";

const REPEAT_MS = 250;

/** The word is the code of a problem of `/v1/members`, or the reply of a command. */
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
    context.stderr("The replicas hash their state before the old key leaves. The cluster serves meanwhile.\n");
  for (; isPreparing(response); response = await post()) await setTimeout(REPEAT_MS);
  return response;
}

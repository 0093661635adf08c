// A reply that cannot be delivered yet counts as memory of its client, so that the gate can close a client that holds too much.
import { NULL, type Reply, replyBytes } from "@quorate/machine";
import type { ClientAtGate } from "./connection-turns.ts";
import type { Entry } from "./entry.ts";
import type { SharedByConnections } from "./shared.ts";

/**
 * The part of the account that replies may take while they wait for turns. Commits and reads can make replies faster than a busy
 * gate delivers them, so without this limit a client would be closed although it reads at once. The excess is delivered in the time
 * of the commit or the read that has made it.
 */
const WAITING_REPLIES_SHARE = 1 / 8;

/** Counts a reply, or a part of it, as memory of the client until `takeReply`. This may close the connection. */
export function holdReply(entry: Entry, reply: Reply, client: ClientAtGate | undefined): void {
  const bytes = replyBytes(reply, Infinity);
  entry.replyBytes += bytes;
  client?.hold(bytes);
}

/** Counts a held reply among those that wait for a turn at the gate. Returns false if those exceed their limit. */
export function mayAwaitTurn(entry: Entry, shared: SharedByConnections): boolean {
  entry.awaitsTurn = true;
  shared.waitingReplyBytes += entry.replyBytes;
  return shared.waitingReplyBytes <= WAITING_REPLIES_SHARE * shared.gate.memory.bytesMax;
}

/**
 * Returns the reply of a command, and leaves a small one in its place. The replica can keep an answered command as long as others
 * that were submitted with it still wait, and no account counts its reply then.
 */
export function takeReply(entry: Entry, client: ClientAtGate | undefined, shared: SharedByConnections): Reply {
  const reply = entry.reply!;
  entry.reply = NULL;
  if (entry.awaitsTurn) shared.waitingReplyBytes -= entry.replyBytes;
  if (entry.replyBytes > 0) client?.hold(-entry.replyBytes);
  return reply;
}

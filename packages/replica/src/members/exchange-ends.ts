// Two replicas without a link exchange the certificates that end epochs. The one that is behind learns the present keys, or that it
// was removed. Each certificate proves itself, so neither side trusts the other.
import type { Supervisor } from "@quorate/engine";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { INQUIRY_BYTES_MAX } from "../transport/inquiry.ts";
import type { Inquire } from "../transport/transport.ts";

export type EndHolder = Pick<Supervisor, "endsFrom" | "epoch" | "takeEnd">;

/** `epoch` is the newest one of the sender, and `ends` are certificates that the receiver lacks. */
export interface EndsMessage {
  readonly kind: "ends";
  readonly epoch: number;
  readonly ends: readonly string[];
}

/** Each certificate costs the receiver a sync. */
const ENDS_MAX = 64;

export const endsMessage: z.ZodType<EndsMessage> = z.object({
  kind: z.literal("ends"),
  epoch: z.int().nonnegative(),
  ends: listOf(z.string()).max(ENDS_MAX),
});

/** The rest follows in the next exchange. */
const REQUESTS_MAX = 8;

/** Rejects if the other side does not answer. */
export async function exchangeEnds(own: EndHolder, inquire: Inquire): Promise<void> {
  let theirs = own.epoch.epoch;
  for (let count = 0; count < REQUESTS_MAX; count++) {
    const answer = endsMessage.safeParse(await inquire(messageFor(own, theirs))).data;
    if (answer === undefined) return;
    const hasProgress = take(own, answer) || answer.epoch !== theirs;
    theirs = answer.epoch;
    if (!hasProgress || theirs === own.epoch.epoch) return;
  }
}

export function answerEnds(own: EndHolder, request: EndsMessage): EndsMessage {
  take(own, request);
  return messageFor(own, request.epoch);
}

/** Stops at the first certificate that is refused, so that a message costs at most one useless check. */
function take(own: EndHolder, { ends }: EndsMessage): boolean {
  const before = own.epoch;
  for (const end of ends) if (!own.takeEnd(Uint8Array.from(Buffer.from(end, "base64")))) break;
  return own.epoch !== before;
}

function messageFor(own: EndHolder, theirs: number): EndsMessage {
  const ends: string[] = [];
  let bytes = 1024;
  for (const end of own.endsFrom(theirs).slice(0, ENDS_MAX)) {
    const text = Buffer.from(end).toString("base64");
    bytes += text.length;
    if (bytes > INQUIRY_BYTES_MAX) break;
    ends.push(text);
  }
  return { kind: "ends", epoch: own.epoch.epoch, ends };
}

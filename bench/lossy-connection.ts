// A model of the time that lost packets add to the frames of one TCP connection. `lossy-connection.test.ts` compares it with Linux.
//
// The sender learns of a loss from the acknowledgement of a later packet, and then waits a little in case the packets were only
// reordered. If no later packet follows, a timeout ends the wait. The repeated packet can be lost again, and all later frames wait for
// it. The model has no congestion window, so it is too kind to a connection with large frames.
import type { Millis } from "@quorate/core";
import type { Rng } from "@quorate/sim";

/** The wait for reordered packets and for delayed acknowledgements, fitted to Linux. */
const REORDER_MS: Millis = 35;
/** The least time that Linux's retransmission timeout adds to the round trip. */
const TIMEOUT_MS: Millis = 200;

/** Returns a function that is called at the time of each frame, and returns how much longer than usual that frame takes. */
export function lossyConnection(tripMs: Millis, loss: number, rng: Rng): (now: Millis) => Millis {
  let sentAt = Number.NEGATIVE_INFINITY;
  let repairedAt = Number.NEGATIVE_INFINITY;
  return (now) => {
    // Frames of the same moment share a packet. The pause before a packet stands for the pause after it, which is not known yet.
    const repairMs = tripMs + Math.min(TIMEOUT_MS, now - sentAt + REORDER_MS);
    let passesAt = now;
    while (now > sentAt && rng.chance(loss)) passesAt += repairMs;
    sentAt = now;
    repairedAt = Math.max(repairedAt, passesAt);
    return repairedAt - now;
  };
}

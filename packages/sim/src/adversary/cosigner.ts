// A Byzantine member that signs true states of honest members, and then spoils the copy.
//
// It sees the offers of the honest members, and answers last. So it decides when the receiver has all answers, and which state has
// enough signers at that moment.
import type { AuthorIndex } from "@quorate/core";
import {
  type Claim,
  decodeFrame,
  encodeFrame,
  isSupervisorFrame,
  OFFERS_MAX,
  PAGE,
  PAGE_REQUEST,
  TARGET,
  TARGET_REQUEST,
  targetStatement,
} from "@quorate/engine/internals";
import type { Rng } from "../rng.ts";
import { toyKey, toyKeys } from "../world/toy-crypto.ts";
import type { World } from "../world/world.ts";
import type { RacePlan } from "./racer.ts";

export interface CosignPlan {
  /**
   * The threshold below which the Byzantine member answers a request for a snapshot with an invented state. It is compared with
   * the request's `step`: the interval at which the receiver asks its sources to pin new snapshots. The invented offer makes the
   * receiver ask again with a longer interval.
   */
  readonly inventsBelowStep: number;
  /**
   * Selects one of the snapshots that the honest members offer to the receiver. The Byzantine member signs and offers that
   * snapshot too.
   *
   * - `newest`: the Byzantine member waits until several honest members have answered. It then picks the first snapshot that one
   *   of them offers and that is newer than all offers of the others.
   * - `oldest`: the oldest snapshot that an honest member still keeps pinned, which is the next one that this member will
   *   release.
   * - `none`: no snapshot.
   */
  readonly signs: "newest" | "oldest" | "none";
  /**
   * How the Byzantine member obstructs a state transfer when it is asked for a page of the manifest: it stays silent, sends a
   * false page, or reconnects just before each timeout.
   */
  readonly spoilsBy?: "silence" | "false-page" | "reconnecting";
}

/**
 * The plan for delaying the frames of a Byzantine member that runs the attack `cosign`, in which it signs a true snapshot and
 * then obstructs its transfer. The member's ordinary frames are held back for at most 5 ms, so that the cluster keeps committing.
 */
export const COSIGNER_RACE: RacePlan = { triggers: [], early: [], passesProposals: true, waitMsMax: [5, 5] };

const RECONNECT_MS = 4_000;
const INVENTED: Claim = { first: 0, last: 2 ** 30, bytes: 0, digest: "00", point: Uint8Array.of(0) };

export function randomCosignPlan(rng: Rng): CosignPlan {
  return {
    inventsBelowStep: rng.pick([0, 512, 512, 1_024]),
    signs: rng.pick(["newest", "newest", "oldest", "none"]),
    spoilsBy: rng.pick(["silence", "false-page", "reconnecting"]),
  };
}

export function reconnect(network: World["network"], one: AuthorIndex, other: AuthorIndex): void {
  for (const isBlocked of [true, false]) network.block(one, other, isBlocked);
}

export function cosign(
  { events, network, replicas }: World,
  self: AuthorIndex,
  to: AuthorIndex,
  plan: CosignPlan,
): void {
  const key = toyKey(self, 0);
  const keys = toyKeys([key]);
  const offers = new Map<AuthorIndex, Claim[]>();
  let openId: number | undefined;
  const answer = (id: number, claim: Claim): void => {
    const signature = keys.sign(key, targetStatement(keys, 0, claim, id));
    openId = undefined;
    events.after(0, () =>
      replicas[to]!.receive(self, encodeFrame({ kind: TARGET, id, claim, isHeld: false, signature })),
    );
  };
  const spoil = (request: Uint8Array): void => {
    const frame = decodeFrame(request);
    if (frame?.kind !== PAGE_REQUEST) return;
    const chunks = [{ size: 1, hash: keys.hash(request), end: frame.from }];
    const page = encodeFrame({ kind: PAGE, id: frame.id, isLast: true, chunks });
    if (plan.spoilsBy === "false-page") events.after(0, () => replicas[to]!.receive(self, page));
    if (plan.spoilsBy === "reconnecting") events.after(RECONNECT_MS, () => reconnect(network, self, to));
  };
  network.tamper = (bytes, from, receiver) => {
    if (from === to && receiver === self && bytes[0] === PAGE_REQUEST) spoil(bytes);
    if (from === self && receiver === to && isSupervisorFrame(bytes)) return undefined;
    const frame = bytes[0] === TARGET_REQUEST || bytes[0] === TARGET ? decodeFrame(bytes) : undefined;
    if (frame?.kind === TARGET_REQUEST && from === to && receiver === self) {
      offers.clear();
      openId = frame.id;
      if (frame.step < plan.inventsBelowStep) answer(frame.id, INVENTED);
    } else if (frame?.kind === TARGET && receiver === to && frame.id === openId) {
      const own = [...(offers.get(from) ?? []), frame.claim];
      offers.set(from, own);
      const isAlone = [...offers].every(([other, claims]) => other === from || claims.at(-1)!.last < frame.claim.last);
      if (plan.signs === "newest" && offers.size > 1 && isAlone) answer(frame.id, frame.claim);
      if (plan.signs === "oldest" && own.length > OFFERS_MAX) answer(frame.id, own.at(-OFFERS_MAX)!);
    }
    return bytes;
  };
}

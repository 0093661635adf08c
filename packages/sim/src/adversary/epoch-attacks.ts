// What a Byzantine member does to the frames of its supervisor: false certificates, commits, states and positions.
import { concatBytes, type Epoch, encodeEnd, endStatement } from "@quorate/core";
import type { Keys } from "@quorate/engine";
import {
  ATTESTATION,
  decodeFrame,
  END_CERTIFICATE,
  END_SIGNATURE,
  encodeFrame,
  FOLLOW,
  FORWARD,
  FORWARDED,
  type Frame,
  NO_OFFER,
  OFFER,
  PIECE,
  POSITION,
  statementOf,
} from "@quorate/engine/internals";
import { createMachine, MemoryStore } from "@quorate/machine";
import { CLUSTER } from "../world/toy-crypto.ts";
import type { Coalition } from "./adversary.ts";

export interface Attacker {
  readonly coalition: Coalition;
  readonly epoch: Epoch;
  readonly keys: Keys;
}

/** Returns the frame that is sent instead; undefined for none. */
export function tamperWith(bytes: Uint8Array, attacker: Attacker): Uint8Array | undefined {
  const { coalition } = attacker;
  const frame = decodeFrame(bytes)!;
  if (coalition.does("silent")) return undefined;
  const isProof = frame.kind === END_SIGNATURE || frame.kind === END_CERTIFICATE || frame.kind === ATTESTATION;
  if (isProof && coalition.does("withhold", 0.5)) return undefined;
  if (coalition.does("forge", 0.5) || coalition.does("false-snapshot", 0.5))
    return encodeFrame(forged(frame, attacker));
  return coalition.does("misreport", 0.2) ? encodeFrame(misreported(frame)) : bytes;
}

/** An observer trusts the reply of its upstream, as a client of one replica does. So the simulated member only refuses. */
export function refusedForward(bytes: Uint8Array): readonly Uint8Array[] {
  const request = decodeFrame(bytes);
  if (request?.kind !== FORWARD) return [];
  const nothing = { index: 0, time: 0, aheadMs: 0, bytes: new Uint8Array(0) };
  return [encodeFrame({ kind: FORWARDED, id: request.id, outcome: "refused", ...nothing })];
}

/** The frames with which the member answers a follower's request for a state; none if its supervisor answers. */
export function falseState(bytes: Uint8Array, attacker: Attacker): readonly Uint8Array[] {
  const request = decodeFrame(bytes);
  if (request?.kind !== FOLLOW || !request.takesState || !attacker.coalition.does("false-snapshot", 0.7)) return [];
  const machine = createMachine({ store: new MemoryStore() });
  while (machine.index <= request.index) machine.apply({ index: machine.index + 1, time: 0, chainDigest: "" }, []);
  const { digest, index, pieces } = machine.snapshot();
  const claim = { first: 0, last: index, digest, bytes: 0, point: new Uint8Array(0) };
  const { id } = request;
  const offer = forged(
    { kind: OFFER, id, claim, signatures: new Map(), later: [], isNewest: true, ageMs: 0 },
    attacker,
  );
  return [offer, { kind: PIECE, id, piece: 0, isLast: true, bytes: concatBytes([...pieces]) } as const].map(
    encodeFrame,
  );
}

function forged(frame: Frame, { coalition, epoch, keys }: Attacker): Frame {
  const own = epoch.members.find(({ publicKey }) => keys.owns(publicKey));
  if (own === undefined) return frame;
  switch (frame.kind) {
    case END_SIGNATURE: {
      // The member alone ends the epoch, and is the whole next committee.
      const next = {
        epoch: epoch.epoch + 1,
        start: epoch.start + 1,
        fault: { crash: 0, byzantine: 0 },
        members: [own],
        spares: [],
      };
      const header = { next, time: 0, digest: "00" };
      const signatures = new Map([[own.number, keys.sign(own.publicKey, endStatement(CLUSTER, header))]]);
      return { kind: END_CERTIFICATE, end: encodeEnd({ ...header, signatures }) };
    }
    case OFFER:
      return {
        ...frame,
        signatures: new Map([[own.number, keys.sign(own.publicKey, statementOf(keys, epoch.epoch, frame.claim))]]),
      };
    case PIECE: {
      const bytes = frame.bytes.slice();
      if (bytes.length > 0) bytes[bytes.length - 1 - coalition.rng.integer(Math.min(8, bytes.length))]! ^= 1;
      return { ...frame, bytes };
    }
    default:
      return frame;
  }
}

function misreported(frame: Frame): Frame {
  if (frame.kind === POSITION) return { ...frame, isRunning: true };
  return frame.kind === NO_OFFER ? { ...frame, isGone: !frame.isGone } : frame;
}

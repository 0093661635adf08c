// The attacks of a Byzantine member on the frames of its supervisor: false certificates, commits, states and positions.
import {
  type CommitIndex,
  decodeEpochCertificate,
  type Epoch,
  encodeEpochCertificate,
  epochEndStatement,
  type MemberNumber,
} from "@quorate/core";
import type { Keys } from "@quorate/engine";
import {
  ATTESTATION,
  CHUNKS,
  decodeFrame,
  EPOCH_CERTIFICATE,
  EPOCH_SIGNATURE,
  encodeFrame,
  FORWARD,
  FORWARDED,
  type Frame,
  NO_OFFER,
  OFFER,
  PAGE,
  PIECE,
  POSITION,
  SKIP_DECISION,
  SKIP_STATUS,
  skipStatement,
  statementOf,
  TARGET,
  TARGET_REQUEST,
} from "@quorate/engine/internals";
import { createMachine, MemoryStore } from "@quorate/machine";
import type { Rng } from "../rng.ts";
import type { Replica } from "../world/replica.ts";
import { CLUSTER } from "../world/toy-crypto.ts";
import type { Coalition } from "./adversary.ts";
import { endlessState, type OfferedState, offeredState, ScriptedSource } from "./scripted-source.ts";
import { withOneChange } from "./variants.ts";

export interface Attacker {
  readonly coalition: Coalition;
  readonly epoch: Epoch;
  readonly keys: Keys;
}

/**
 * Applies a Byzantine member's attacks to a frame that its supervisor sends, such as an epoch signature or an attestation.
 * Returns the frame to send, which may be forged or unchanged, or undefined to drop it.
 */
export function tamperWith(bytes: Uint8Array, attacker: Attacker): Uint8Array | undefined {
  const { coalition } = attacker;
  const frame = decodeFrame(bytes)!;
  if (coalition.does("silent")) return undefined;
  const isProof = frame.kind === EPOCH_SIGNATURE || frame.kind === EPOCH_CERTIFICATE || frame.kind === ATTESTATION;
  if (isProof && coalition.does("withhold", 0.5)) return undefined;
  if ("claim" in frame && coalition.does("forge", 0.25))
    return encodeFrame({ ...frame, claim: coalition.rng.pick(withOneChange(frame.claim))[1] });
  if (coalition.does("forge", 0.5) || coalition.does("false-snapshot", 0.5))
    return encodeFrame(forged(frame, attacker));
  return coalition.does("misreport", 0.2) ? encodeFrame(misreported(frame, coalition.rng)) : bytes;
}

/**
 * If the frame is a command that an observer forwards to this Byzantine member, returns a frame that refuses the command.
 * Otherwise returns undefined. The member never forges a reply, because the protocol does not protect against that: an observer
 * trusts the replica to which it forwards, as the client of a single replica does.
 */
export function refusedForward(bytes: Uint8Array): Uint8Array | undefined {
  const request = decodeFrame(bytes);
  if (request?.kind !== FORWARD) return undefined;
  const nothing = { index: 0, time: 0, aheadMs: 0, bytes: new Uint8Array(0) };
  return encodeFrame({ kind: FORWARDED, id: request.id, outcome: "refused", ...nothing });
}

/**
 * The request id with which the Byzantine member asks its own replica for a snapshot. The request ids of honest replicas never
 * get this high, so the answer can be recognized.
 */
const OWN_REQUEST = 2 ** 40;
const REMEMBERED_MAX = 8;

/**
 * Answers requests for a state transfer on behalf of a Byzantine member. It keeps true snapshots of the member's own replica, and
 * offers them later, when they are out of date. It also offers invented snapshots, and snapshots whose entries never end.
 */
export class StateMemory {
  readonly #replica: Replica;
  readonly #attacker: () => Attacker;
  readonly #remembered: OfferedState[] = [];
  readonly #source = new ScriptedSource((indexMin) => this.#choose(indexMin));

  constructor(replica: Replica, attacker: () => Attacker) {
    this.#replica = replica;
    this.#attacker = attacker;
  }

  /**
   * Gets a genuine snapshot for a later attack. It sends a request for a snapshot, in the name of `peer`, to the Byzantine
   * member's own replica, which runs the normal code. The method `takes` then intercepts the offer, and keeps the snapshot. Does
   * nothing if enough snapshots are kept.
   */
  collect(peer: MemberNumber): void {
    const request = { kind: TARGET_REQUEST, id: OWN_REQUEST, indexMin: 1, step: 128, resumes: false } as const;
    if (this.#remembered.length < REMEMBERED_MAX) this.#replica.receive(peer, encodeFrame(request));
  }

  /**
   * Inspects a frame that the Byzantine member's own replica sends. If the frame answers the request for a snapshot that
   * `collect` has made, the method keeps a snapshot of the current state for a later attack, and returns true. The frame must
   * then not be sent.
   */
  takes(bytes: Uint8Array): boolean {
    const frame = bytes[0] === TARGET ? decodeFrame(bytes) : undefined;
    if (frame?.kind !== TARGET || frame.id !== OWN_REQUEST) return false;
    this.#remembered.push({ claim: frame.claim, snapshot: this.#replica.machine.snapshot() });
    return true;
  }

  /**
   * Returns the Byzantine member's answer to a request of a state transfer, or undefined if the member's unchanged replica should
   * answer it.
   */
  answer(from: MemberNumber, request: Uint8Array): Uint8Array | undefined {
    const answer = this.#source.answer(
      from,
      decodeFrame(request),
      this.#replica.publicKeys.at(-1)!,
      this.#attacker().epoch.epoch,
    );
    return answer && encodeFrame(answer);
  }

  #choose(indexMin: CommitIndex): OfferedState | undefined {
    const { coalition, epoch } = this.#attacker();
    if (!coalition.does("false-snapshot", 0.7) || indexMin > this.#replica.index + 100) return undefined;
    const certificate = this.#replica.disk.certificates.at(-1);
    if (certificate !== undefined && epoch.start >= indexMin && coalition.rng.chance(0.5))
      return endlessState(certificate);
    const old = this.#remembered.find(({ claim }) => claim.last >= indexMin);
    if (old !== undefined && coalition.rng.chance(0.6)) return old;
    const machine = createMachine({ store: new MemoryStore() });
    const index = Math.max(indexMin, this.#replica.index + 100);
    while (machine.index < index) machine.apply({ index: machine.index + 1, time: 0, chainDigest: "" }, []);
    const anchor = { index, round: 2 ** 20, author: 0, time: 0, digestHigh: 0, digestLow: 0 };
    const point = {
      ...anchor,
      covering: [],
      credits: epoch.members.map(() => 0),
      ownersChanged: false,
      firstOwner: 0,
      writers: [],
    };
    return offeredState(machine.snapshot(), { epoch: epoch.epoch, point });
  }
}

function forged(frame: Frame, { coalition, epoch, keys }: Attacker): Frame {
  const own = epoch.members.find(({ publicKey }) => keys.owns(publicKey));
  if (own === undefined) return frame;
  switch (frame.kind) {
    case EPOCH_SIGNATURE: {
      // The member alone ends the epoch, and is the whole next committee.
      const next = {
        epoch: epoch.epoch + 1,
        start: epoch.start + 1,
        fault: { crash: 0, byzantine: 0 },
        window: 1,
        members: [own],
        spares: [],
      };
      const header = { next, time: 0, digest: "00" };
      const signatures = new Map([[own.number, keys.sign(own.publicKey, epochEndStatement(CLUSTER, header))]]);
      return { kind: EPOCH_CERTIFICATE, certificate: encodeEpochCertificate({ ...header, signatures }) };
    }
    case EPOCH_CERTIFICATE: {
      const certificate = decodeEpochCertificate(frame.certificate)!;
      if (coalition.rng.chance(0.5))
        return { ...frame, certificate: encodeEpochCertificate(coalition.rng.pick(withOneChange(certificate))[1]) };
      // A true certificate without one of its signatures. It may still have a quorum.
      const signatures = new Map([...certificate.signatures].slice(1));
      return { ...frame, certificate: encodeEpochCertificate({ ...certificate, signatures }) };
    }
    case SKIP_STATUS: {
      // The member alone forces a skip of the commit before.
      const decision = {
        epoch: frame.epoch,
        index: frame.applied,
        skips: [{ place: 1, isRest: true }],
        isForced: true,
      };
      const signature = keys.sign(own.publicKey, skipStatement(CLUSTER, frame.epoch, frame.applied, decision));
      return { kind: SKIP_DECISION, decision: { ...decision, signatures: new Map([[own.number, signature]]) } };
    }
    case SKIP_DECISION: {
      // True signatures under a decision that differs in one field.
      const { index, isForced, skips } = frame.decision;
      const changes = [{ index: index - 1 }, { isForced: !isForced }, { skips: [...skips, ...skips] }];
      return { ...frame, decision: { ...frame.decision, ...coalition.rng.pick(changes) } };
    }
    case OFFER:
      return {
        ...frame,
        signatures: new Map([[own.number, keys.sign(own.publicKey, statementOf(keys, epoch.epoch, frame.claim))]]),
      };
    case PAGE:
      return coalition.rng.chance(0.5)
        ? frame
        : { ...frame, chunks: frame.chunks.map((chunk) => ({ ...chunk, hash: keys.hash(chunk.hash) })) };
    case CHUNKS:
    case PIECE: {
      const bytes = frame.bytes.slice();
      if (bytes.length > 0) bytes[bytes.length - 1 - coalition.rng.integer(Math.min(8, bytes.length))]! ^= 1;
      return { ...frame, bytes };
    }
    default:
      return frame;
  }
}

function misreported(frame: Frame, rng: Rng): Frame {
  if (frame.kind === SKIP_STATUS && frame.reports.length > 0) {
    const { promise, signature } = frame.reports[0]!;
    const { index, place, skips } = promise;
    const skip = rng.pick([
      { place: 1, isRest: true },
      { place: place + 1, isRest: false },
    ]);
    const proposal = promise.proposal && { skips: [...skips, skip], isForced: true };
    const change = rng.pick([{ place: place + 1 }, { seen: 9 }, { isSure: false }, { index: index + 1 }, { proposal }]);
    const report = { promise: { ...promise, ...change }, isAsking: true, signature };
    return { ...frame, applied: rng.pick([frame.applied, index]), reports: rng.pick([[report], [report], []]) };
  }
  if (frame.kind === POSITION) return { ...frame, isRunning: true };
  return frame.kind === NO_OFFER ? { ...frame, isGone: !frame.isGone } : frame;
}

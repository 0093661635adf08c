// A faulty member as the source of any state: a forged one, or a true and old one. It signs with its own key only.
import {
  type CommitIndex,
  concatBytes,
  type Digest,
  decodeEpochCertificate,
  decodeUtf8,
  encodeUtf8,
  type MemberNumber,
  type Millis,
  Writer,
} from "@quorate/core";
import type { StateSnapshot } from "@quorate/engine";
import {
  CHUNK_REQUEST,
  CHUNKS,
  type Claim,
  type CommitPoint,
  encodePoint,
  FIRST_PLACE,
  type Frame,
  PAGE,
  PAGE_CHUNKS,
  PAGE_REQUEST,
  SnapshotReader,
  TARGET,
  TARGET_REQUEST,
  targetStatement,
} from "@quorate/engine/internals";
import type { Events } from "../world/events.ts";
import { toyKeys } from "../world/toy-crypto.ts";

export interface OfferedState {
  readonly claim: Claim;
  readonly snapshot: StateSnapshot;
}

export function offeredState(
  snapshot: StateSnapshot & { readonly index: CommitIndex; readonly digest: Digest },
  at?: { readonly epoch: number; readonly point: CommitPoint },
): OfferedState {
  const point = at === undefined ? concatBytes([]) : encodePoint(at);
  return { claim: { first: 0, last: snapshot.index, digest: snapshot.digest, bytes: 0, point }, snapshot };
}

export class ScriptedSource {
  readonly #choose: (indexMin: CommitIndex) => OfferedState | undefined;
  readonly #served = new Map<MemberNumber, StateSnapshot>();

  constructor(choose: (indexMin: CommitIndex) => OfferedState | undefined) {
    this.#choose = choose;
  }

  /**
   * Returns the answer to a request of a state transfer: a request for a snapshot, for a page of its manifest, or for a chunk.
   * Returns undefined if the frame is not such a request, or if this source offers no snapshot for it.
   */
  answer(from: MemberNumber, request: Frame | undefined, publicKey: Uint8Array, epoch: number): Frame | undefined {
    const keys = toyKeys([publicKey]);
    if (request?.kind === TARGET_REQUEST) {
      const { id } = request;
      const state = this.#choose(request.indexMin);
      this.#served.delete(from);
      if (state === undefined) return undefined;
      this.#served.set(from, state.snapshot);
      const signature = keys.sign(publicKey, targetStatement(keys, epoch, state.claim, id));
      return { kind: TARGET, id, claim: state.claim, isHeld: true, signature };
    }
    const snapshot = this.#served.get(from);
    if (snapshot === undefined) return undefined;
    const reader = new SnapshotReader(snapshot);
    if (request?.kind === CHUNK_REQUEST)
      return { kind: CHUNKS, id: request.id, bytes: reader.read(request.from, request.size) };
    if (request?.kind !== PAGE_REQUEST) return undefined;
    const chunks = [];
    for (let place: typeof reader.place = request.from; place && chunks.length < PAGE_CHUNKS; place = reader.place) {
      const bytes = reader.read(place, request.chunkBytes);
      chunks.push({ size: bytes.length, hash: keys.hash(bytes), end: reader.place ?? FIRST_PLACE });
    }
    return { kind: PAGE, id: request.id, chunks, isLast: reader.place === undefined };
  }
}

/**
 * Slows down a state transfer. It sends each frame with a page of the manifest or with chunks `stallMs` after the previous one.
 * Other frames pass immediately.
 */
export class Stall {
  readonly #events: Events;
  readonly #stallMs: Millis;
  #lastAt: Millis = 0;

  constructor(events: Events, stallMs: Millis) {
    this.#events = events;
    this.#stallMs = stallMs;
  }

  pass(frame: Uint8Array, send: (frame: Uint8Array) => void): void {
    if (this.#stallMs === 0 || (frame[0] !== PAGE && frame[0] !== CHUNKS)) send(frame);
    else this.#events.at((this.#lastAt = Math.max(this.#lastAt, this.#events.now) + this.#stallMs), () => send(frame));
  }
}

/** Returns a snapshot that claims the commit index and the digest from this epoch certificate, but whose entries never end. */
export function endlessState(certificate: Uint8Array): OfferedState {
  const { digest, next } = decodeEpochCertificate(certificate)!;
  return offeredState({ index: next.start, digest, piecesFrom: endlessEntries, close: () => undefined });
}

function* endlessEntries(key: Uint8Array): Generator<Uint8Array> {
  for (let nth = Number(decodeUtf8(key)); ; nth++) {
    const writer = new Writer();
    writer.sized(encodeUtf8(String(nth).padStart(12, "0")));
    writer.sized(new Uint8Array(100));
    yield writer.finish();
  }
}

// The promises and the decisions about skips, and their encodings in frames and on the disk.
import {
  COUNTERS,
  type CommitIndex,
  compareSkips,
  concatBytes,
  encodeUtf8,
  invariant,
  NO_SKIPS,
  NOTHING,
  Reader,
  readSignatures,
  readSkips,
  type Signatures,
  type Skips,
  Writer,
  writeSignatures,
  writeSkips,
} from "@quorate/core";

/** The skips that a member has signed for a commit. */
export interface Proposal {
  readonly skips: Skips;
  /** Whether an operator has asked for the skips. The signatures of a quorum then suffice. */
  readonly isForced: boolean;
}

/** A replica's promise never to apply the commit `index` with `skips`, or with lower ones. */
export interface SkipPromise {
  readonly index: CommitIndex;
  readonly skips: Skips;
  /** The unit of work that has ended the replica; 0 if that is not known. It is `COUNTERS` if the replica lacks the counts. */
  readonly place: number;
  /** The last unit whose results a stale read may have seen. */
  readonly seen: number;
  /** Whether the replica knows that it has released nothing of the commit beyond the unit `seen`. */
  readonly isSure: boolean;
  /** Whether a counter may have decided in the units up to `seen`. */
  readonly hasCounterDecided: boolean;
  /** The member's signed proposal. The promise then also excludes all skips below those of the proposal. */
  readonly proposal: Proposal | undefined;
}

/** A promise, as its member reports it to another one. */
export interface PromiseReport {
  readonly promise: SkipPromise;
  /** Whether the sender's operator has just forced the proposal. In crash mode, the receiver then signs it too. */
  readonly isAsking: boolean;
  /** The sender's signature of the promise's proposal; empty if there is no proposal. */
  readonly signature: Uint8Array;
}

/** The decision that the commit `index` leaves out this work. It has the signatures of the members of the commit's epoch. */
export interface SkipDecision extends Proposal {
  readonly epoch: number;
  readonly index: CommitIndex;
  readonly signatures: Signatures;
}

const PROMISE = 1;
const DECISION = 2;

/** Returns the bytes that a member signs to propose skips. `cluster` is the hash of the genesis in hex. */
export function skipStatement(cluster: string, epoch: number, index: CommitIndex, proposal: Proposal): Uint8Array {
  const writer = new Writer(64);
  for (const value of [epoch, index]) writer.varint(value);
  writeProposal(writer, proposal);
  return concatBytes([encodeUtf8(`quorate skip 1\0${cluster}\0`), writer.finish()]);
}

function writeProposal(writer: Writer, { isForced, skips }: Proposal): void {
  writeSkips(writer, skips);
  writer.flag(isForced);
}

const readProposal = (reader: Reader): Proposal => ({ skips: readSkips(reader), isForced: reader.flag() });

export function writePromise(writer: Writer, promise: SkipPromise): void {
  const { hasCounterDecided, index, isSure, place, proposal, seen, skips } = promise;
  for (const value of [index, place, seen]) writer.varint(value);
  writeSkips(writer, skips);
  writer.flag(isSure);
  writer.flag(hasCounterDecided);
  writer.flag(proposal !== undefined);
  if (proposal !== undefined) writeProposal(writer, proposal);
}

export function readPromise(reader: Reader): SkipPromise {
  return {
    index: reader.varint(),
    place: reader.varintUpTo(COUNTERS, "too-large"),
    // The members may skip the place after this one, which must be that of a unit.
    seen: reader.varintUpTo(NOTHING.place - 2, "too-large"),
    skips: readSkips(reader),
    isSure: reader.flag(),
    hasCounterDecided: reader.flag(),
    proposal: reader.flag() ? readProposal(reader) : undefined,
  };
}

export function writeDecision(writer: Writer, decision: SkipDecision): void {
  for (const value of [decision.epoch, decision.index]) writer.varint(value);
  writeProposal(writer, decision);
  writeSignatures(writer, decision.signatures);
}

export function readDecision(reader: Reader): SkipDecision {
  return {
    epoch: reader.varint(),
    index: reader.varint(),
    ...readProposal(reader),
    signatures: readSignatures(reader),
  };
}

/** All promises that a replica has made, and all decisions that it knows. A later record of a commit replaces an earlier one. */
export class SkipRecords {
  readonly promises: Map<CommitIndex, SkipPromise> = new Map();
  readonly decisions: Map<CommitIndex, SkipDecision> = new Map();
  readonly #keep: (record: Uint8Array) => void;

  /** `found` are the records on the disk. `keep` adds a record to them, which is durable when it returns. */
  constructor(found: readonly Uint8Array[], keep: (record: Uint8Array) => void = () => undefined) {
    this.#keep = keep;
    for (const record of found) this.#load(record);
  }

  /** Returns the decided skips of a commit. */
  skipsOf(index: CommitIndex): Skips {
    return this.decisions.get(index)?.skips ?? NO_SKIPS;
  }

  /** Whether the replica may apply the commit `index` with these skips (safety.md, rule 29). */
  mayApply(index: CommitIndex, skips: Skips): boolean {
    if (compareSkips(skips, this.skipsOf(index)) < 0) return false;
    const promise = this.promises.get(index);
    if (promise === undefined) return true;
    return compareSkips(skips, promise.skips) > 0 && compareSkips(skips, promise.proposal?.skips ?? skips) >= 0;
  }

  /** Whether a promise keeps the replica from applying the commit `index` with its decided skips. */
  isHeld(index: CommitIndex): boolean {
    return !this.mayApply(index, this.skipsOf(index));
  }

  addPromise(promise: SkipPromise): void {
    this.#add(PROMISE, (writer) => writePromise(writer, promise));
  }

  addDecision(decision: SkipDecision): void {
    this.#add(DECISION, (writer) => writeDecision(writer, decision));
  }

  #add(kind: number, write: (writer: Writer) => void): void {
    const writer = new Writer(256);
    writer.byte(kind);
    write(writer);
    const record = writer.finish();
    this.#keep(record);
    this.#load(record);
  }

  #load(record: Uint8Array): void {
    const reader = new Reader(record);
    const found = reader.byte() === PROMISE ? readPromise(reader) : readDecision(reader);
    reader.end();
    invariant(reader.failure === undefined, "a stored promise or decision about skips is malformed");
    if ("signatures" in found) this.decisions.set(found.index, found);
    else this.promises.set(found.index, found);
  }
}

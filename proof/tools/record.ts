// Records the calls of the engine's objects as events of a trace. It changes no argument and no result.
import { type CommitIndex, Reader, toHex } from "@quorate/core";
import type { Block, Committer, OwnBlocks, Signer } from "@quorate/engine/internals";
import type { Reads } from "../../packages/engine/src/apply/reads.ts";
import type { Signatures } from "../../packages/engine/src/byzantine/signatures.ts";
import type { BlockLog, Read } from "../../packages/engine/src/ports.ts";
import { SIGNED_RECORD } from "../../packages/engine/src/record-kinds.ts";
import { list, type Process, printCommit } from "./trace.ts";

/** Makes each call of a method of this object call `listener` first. */
export function before<Name extends string, Target extends Record<Name, (...args: never[]) => unknown>>(
  target: Target,
  name: Name,
  listener: (...args: Parameters<Target[Name]>) => void,
): void {
  const original = target[name];
  target[name] = ((...args: Parameters<Target[Name]>) => {
    listener(...args);
    return original.apply(target, args);
  }) as Target[Name];
}

export function recordCommitter(committer: Committer, process: Process): void {
  // Most calls of `advance` have no new input and no result. The trace leaves those out.
  let hasInput = true;
  const input: Process["emit"] = (...words) => {
    hasInput = true;
    return process.emit(...words);
  };
  before(committer, "accepted", (block) => input("accept", process.trace.idOf(block)));
  before(committer, "restore", ({ index }) => input("restore", index - process.trace.origin.index));
  before(committer, "expire", () => input("expire"));
  const advance = committer.advance.bind(committer);
  committer.advance = (commits) => {
    const known = commits.length;
    const round = committer.undecidedRound;
    advance(commits);
    const hasResult = commits.length > known || committer.undecidedRound !== round;
    if (!hasInput && !hasResult) return;
    hasInput = false;
    const event = committer.needed.length > 0 ? "advance-to-released" : "advance";
    if (committer.isRestoring && !hasResult) process.emit("await-covering");
    else process.emit(event, committer.undecidedRound, list(commits.slice(known).map(printCommit)));
  };
}

/** Records the blocks and riders that a member makes in crash mode, and their syncs. */
export function recordAuthor(own: OwnBlocks, process: Process): void {
  let rider: number | undefined;
  before(own, "madeRider", (block) => {
    rider = process.trace.idOf(block);
  });
  before(own, "made", (block) => {
    if (rider === undefined) process.emit("make", process.trace.idOf(block));
    else process.emit("ride", rider, process.trace.idOf(block));
    rider = undefined;
  });
  const synced = own.synced.bind(own);
  own.synced = (upTo) => {
    const blocks = synced(upTo);
    for (const { isRider } of blocks) if (!isRider) process.emit("sync");
    return blocks;
  };
}

/** Returns the digest of the signed block that a record of the block log names, or an empty text. */
function signedDigestIn(record: Uint8Array): string {
  if (record[0] !== SIGNED_RECORD) return "";
  const reader = new Reader(record.subarray(2));
  reader.round();
  return toHex(reader.take(reader.remaining));
}

/** Returns a set that gets the digest of each signed block when a sync has covered its record. */
function durableDigestsOf(blockLog: BlockLog): Set<string> {
  const durable = new Set<string>();
  const appended: string[] = [];
  before(blockLog, "append", (_round, record) => appended.push(signedDigestIn(record)));
  const sync = blockLog.sync.bind(blockLog);
  blockLog.sync = (done) => {
    const covered = appended.splice(0);
    sync(() => {
      for (const digest of covered) durable.add(digest);
      done();
    });
  };
  return durable;
}

/** Records the blocks that a member signs in Byzantine mode, and whether their records are durable by then. */
export function recordSigner(signer: Signer, signatures: Signatures, blockLog: BlockLog, process: Process): void {
  const { trace } = process;
  const durable = durableDigestsOf(blockLog);
  const remember = (block: Block) => trace.proposals.set(toHex(block.digest), trace.idOf(block));
  const sign = (digest: string) => process.emit("sign", trace.proposals.get(digest)!, durable.has(digest));
  const signDurable = (digest: string): void => {
    durable.add(digest);
    sign(digest);
  };
  before(signer, "proposed", remember);
  // The record of an own proposal is the block itself, whose sync the engine has reported.
  before(signer, "signOwn", (block) => {
    remember(block);
    signDurable(toHex(block.digest));
  });
  before(signatures, "sign", (digests) => {
    for (const digest of digests) sign(toHex(digest));
  });
  // A crash can leave a record whose signature was never sent. The next process may send it.
  before(signer, "found", (record) => {
    const digest = signedDigestIn(record);
    if (digest !== "") signDurable(digest);
  });
}

/** Records when each read begins and ends, and the answers in between. It does not know the engine's barriers. */
export function recordReads(reads: Reads, own: Pick<OwnBlocks, "durableRound">, process: Process): void {
  const open = new Set<Read>();
  let lastId = 0;
  let applied: CommitIndex | undefined;
  before(reads, "add", (read) => {
    const id = ++lastId;
    open.add(read);
    process.emit("begin-read", id);
    before(read, "ready", () => {
      if (open.delete(read)) process.emit("end-read", id, applied! - process.trace.origin.index);
    });
  });
  // These reads fail, or begin again in the next epoch.
  before(reads, "takeAll", () => open.clear());
  before(reads, "answered", (from, _id, round) => process.emit("hear-barrier", from, round));
  before(reads, "run", (_loop, index) => {
    applied = index;
    // A replica answers its own barrier without a message.
    if (open.size > 0) process.emit("hear-barrier", process.member, own.durableRound);
  });
}

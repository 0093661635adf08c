// Records the calls of the engine's objects as events of a trace. It changes no argument and no result.
import { type CommitIndex, Reader, toHex } from "@quorate/core";
import type { Block, Committer, OwnBlocks, Signer } from "@quorate/engine/internals";
import type { Reads } from "../../packages/engine/src/apply/reads.ts";
import type { Signatures } from "../../packages/engine/src/byzantine/signatures.ts";
import type { Read } from "../../packages/engine/src/ports.ts";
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
    const [known, round] = [commits.length, committer.undecidedRound];
    advance(commits);
    const hasResult = commits.length > known || committer.undecidedRound !== round;
    if (!hasInput && !hasResult) return;
    hasInput = false;
    if (committer.isRestoring && !hasResult) process.emit("await-covering");
    else process.emit("advance", committer.undecidedRound, list(commits.slice(known).map(printCommit)));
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

/** Records the blocks that a member proposes or signs in Byzantine mode. */
export function recordSigner(signer: Signer, signatures: Signatures, process: Process): void {
  const { trace } = process;
  const remember = (block: Block) => trace.proposals.set(toHex(block.digest), trace.idOf(block));
  const sign = (digest: Uint8Array) => process.emit("sign", trace.proposals.get(toHex(digest))!);
  before(signer, "proposed", remember);
  before(signer, "signOwn", (block) => {
    remember(block);
    sign(block.digest);
  });
  before(signatures, "sign", (digests) => digests.forEach(sign));
  // A crash can leave a record whose signature was never sent. The next process may send it.
  before(signer, "found", (record) => {
    const reader = new Reader(record.subarray(2));
    reader.round();
    if (reader.remaining > 0) sign(reader.take(reader.remaining));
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

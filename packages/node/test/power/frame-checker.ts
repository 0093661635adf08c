// Checks all frames between the members of a cluster in this process. A member sends one block per round, and signs one block
// of each other member per round, also after restarts. After it lost its disk and until it has recovered, it sends no new
// block of its own, no frontier, and no reply to a recovery request.
import { type AuthorIndex, concatBytes, fromHex, genesisHash, toHex } from "@quorate/core";
import { BLOCK_KIND, Block, DIGEST_BYTES, decodeMessage, FRONTIER, RECOVERY, SIGNATURE } from "@quorate/engine";
import { isSupervisorFrame } from "@quorate/engine/internals";
import { createNodeCrypto, type Transport } from "@quorate/replica";
import { overridden } from "../../../replica/test/transport/overridden.ts";
import type { LocalCluster } from "../../src/run/local-cluster.ts";

export class FrameChecker {
  readonly problems: string[] = [];
  /** The number of frames that members have sent between the loss of their disk and the end of their recovery. */
  framesWhileRecovering = 0;
  #cluster: LocalCluster | undefined;
  /** The bytes of each block or signature sent so far, keyed by kind, member and round. */
  readonly #sent = new Map<string, string>();
  /** The author and round of each block, by its digest. */
  readonly #places = new Map<string, string>();
  /**
   * For the digest of each block that has not been seen yet, the members that have already sent a signature for it. Their
   * signatures can be checked only once the block's author and round are known.
   */
  readonly #early = new Map<string, AuthorIndex[]>();
  #genesisHash: Uint8Array | undefined;
  readonly #recovering = new Set<AuthorIndex>();

  readonly wrap = (transport: Transport, member: AuthorIndex): Transport =>
    overridden(transport, {
      send: (to, channel, frame) => {
        if (this.#cluster !== undefined && !isSupervisorFrame(frame)) this.#check(frame, member);
        transport.send(to, channel, frame);
      },
    });

  watch(cluster: LocalCluster): void {
    this.#cluster = cluster;
  }

  /** Marks a member as recovering. Call this when the member has lost its disk. */
  lost(member: AuthorIndex): void {
    this.#recovering.add(member);
  }

  #check(frame: Uint8Array, member: AuthorIndex): void {
    const isRecovering = this.#isRecovering(member);
    if (isRecovering) this.framesWhileRecovering += 1;
    const members = this.#cluster!.genesis.members.length;
    if (frame[0] === BLOCK_KIND) {
      this.#checkBlock(new Block(frame, members), member, isRecovering);
      return;
    }
    const message = decodeMessage(frame, members);
    if (message === undefined) this.problems.push(`${member} sends an invalid message`);
    else if (isRecovering && (message.kind === FRONTIER || message.kind === RECOVERY))
      this.problems.push(`${member} answers a request of kind ${message.kind} before it has recovered`);
    else if (message.kind === SIGNATURE)
      for (let at = 0; at < message.digests.length; at += DIGEST_BYTES) {
        const digest = toHex(message.digests.subarray(at, at + DIGEST_BYTES));
        const signers = this.#early.get(digest) ?? [];
        if (this.#places.has(digest)) this.#checkSignature(member, digest);
        else this.#early.set(digest, [...signers, member]);
      }
  }

  #checkSignature(member: AuthorIndex, digest: string): void {
    this.#checkFirst(`signature of ${member} for the ${this.#places.get(digest)}`, fromHex(digest));
  }

  #checkBlock(block: Block, member: AuthorIndex, isRecovering: boolean): void {
    const { author, content, recovered, round } = block;
    // Members also forward blocks of others.
    if (block.member !== member) return;
    const place = `block of ${author} in round ${round}`;
    const isNew = this.#checkFirst(place, content);
    const digest = this.#digestOf(content);
    this.#places.set(digest, place);
    for (const signer of this.#early.get(digest) ?? []) this.#checkSignature(signer, digest);
    this.#early.delete(digest);
    if (isNew && isRecovering && !recovered)
      this.problems.push(`${author} sends its block of round ${round} before it has recovered`);
    // The first block after the loss ends the recovery, before the status shows it.
    if (recovered) this.#recovering.delete(member);
  }

  /** Returns the digest that members sign for a block with this content, in hexadecimal. */
  #digestOf(content: Uint8Array): string {
    const crypto = createNodeCrypto({ publicKeys: [] });
    this.#genesisHash ??= genesisHash(this.#cluster!.genesis, crypto);
    return toHex(crypto.hash(concatBytes([this.#genesisHash, content])));
  }

  /**
   * Detects equivocation. `place` names a block or a signature by its kind, member and round. The function records the bytes that
   * were sent for it, and reports a problem if different bytes were sent before. Returns whether this is the first time that
   * anything was sent for `place`.
   */
  #checkFirst(place: string, bytes: Uint8Array): boolean {
    const before = this.#sent.get(place);
    const sent = toHex(bytes);
    if (before !== undefined && before !== sent) this.problems.push(`there are two of the ${place}`);
    this.#sent.set(place, sent);
    return before === undefined;
  }

  #isRecovering(member: AuthorIndex): boolean {
    if (!this.#recovering.has(member)) return false;
    const mode = this.#cluster?.replicas[member]?.status().mode;
    if (mode === undefined || mode === "recovering") return true;
    this.#recovering.delete(member);
    return false;
  }
}

// Checks the own blocks that honest members send: each member has one chain, also across restarts and lost disks.
import { type AuthorIndex, equalBytes } from "@quorate/core";
import { BLOCK_KIND, Block, isProposal } from "@quorate/engine";

export class Chains {
  readonly #members: number;
  readonly #isByzantine: boolean;
  readonly #newest: (Block | undefined)[];
  /** Members that have sent no new block since they lost their disks. */
  readonly #lost = new Set<AuthorIndex>();
  readonly #fail: (text: string) => void;

  constructor(members: number, isByzantine: boolean, fail: (text: string) => void) {
    this.#fail = fail;
    this.#members = members;
    this.#isByzantine = isByzantine;
    this.#newest = Array.from({ length: members }, () => undefined);
  }

  lostDisk(member: AuthorIndex): void {
    this.#lost.add(member);
  }

  /**
   * Checks a block that has arrived from its author `member`: it must not conflict with, or leave out, that member's previous
   * block. The check happens on arrival and not on sending, because a block that reached no other member places no obligation on
   * its author. Other frames are ignored.
   */
  arrived(member: AuthorIndex, frame: Uint8Array): void {
    const newest = this.#newest[member];
    if (frame[0] !== BLOCK_KIND || frame[2] !== member || frame === newest?.bytes) return;
    if (this.#isByzantine && !isProposal(frame)) return;
    const block = new Block(frame, this.#members);
    // An older block is a response to a fetch by another member.
    if (newest !== undefined && block.round < newest.round) return;
    this.#newest[member] = block;
    const { previous, recovered, round } = block;
    if (round === newest?.round) {
      if (!equalBytes(frame, newest.bytes!)) this.#fail(`member ${member} has two blocks in round ${round}`);
      return;
    }
    const last = newest?.round ?? 0;
    if (previous < last && !(recovered && round >= last + 2))
      this.#fail(`the block of member ${member} in round ${round} leaves out round ${last}`);
    // The member cannot know that it has fetched all its blocks. Its first new block may not have arrived.
    if (this.#lost.delete(member) && !recovered && previous <= last)
      this.#fail(`member ${member} continues its chain in round ${round} without a recovery`);
  }
}

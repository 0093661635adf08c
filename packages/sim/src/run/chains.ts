// Checks the own blocks that honest members send: each member has one chain, also across restarts and lost disks.
import { type AuthorIndex, equalBytes } from "@quorate/core";
import { BLOCK_KIND, Block, isProposal } from "@quorate/engine";

export class Chains {
  readonly #members: number;
  readonly #isByzantine: boolean;
  readonly #newest: (Block | undefined)[];
  readonly violations: Set<string> = new Set();

  constructor(members: number, isByzantine: boolean) {
    this.#members = members;
    this.#isByzantine = isByzantine;
    this.#newest = Array.from({ length: members }, () => undefined);
  }

  sent(member: AuthorIndex, frame: Uint8Array): void {
    const newest = this.#newest[member];
    if (frame[0] !== BLOCK_KIND || frame[2] !== member || frame === newest?.bytes) return;
    if (this.#isByzantine && !isProposal(frame)) return;
    const block = new Block(frame, this.#members);
    // Other members fetch older blocks.
    if (newest !== undefined && block.round < newest.round) return;
    this.#newest[member] = block;
    if (newest === undefined) return;
    if (block.round === newest.round) {
      if (!equalBytes(frame, newest.bytes!))
        this.violations.add(`member ${member} has two blocks in round ${block.round}`);
    } else if (block.previous < newest.round && !(block.recovered && block.round >= newest.round + 2))
      this.violations.add(`the block of member ${member} in round ${block.round} leaves out round ${newest.round}`);
  }
}

// Fetches single missing blocks: first from a member that has the block, then from the other members in turn.
import type { AuthorIndex, BlockRef, Millis } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import type { MissingBlock } from "../dag/block-manager.ts";
import { FETCH } from "../frame-kinds.ts";
import type { Message } from "../messages.ts";

interface Attempt {
  count: number;
  at: Millis;
}

const BLOCKS_PER_REQUEST = 256;
const RETRY_MS_MAX = 2000;

export class Fetcher {
  readonly #core: EpochCore;
  readonly #send: (to: AuthorIndex, message: Message) => void;
  readonly #attempts = new Map<MissingBlock, Attempt>();
  fetches = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(core: EpochCore, send: (to: AuthorIndex, message: Message) => void) {
    this.#core = core;
    this.#send = send;
  }

  run(now: Millis): void {
    this.wakeAt = Number.POSITIVE_INFINITY;
    const { dag, blockManager, own, pacemaker } = this.#core;
    if (blockManager.missing.size === 0) {
      if (this.#attempts.size > 0) this.#attempts.clear();
      return;
    }
    // Most missing blocks are in transit, because authors send their blocks to all members.
    const patience = 2 + 2 * pacemaker.messageMs;
    const requests = new Map<AuthorIndex, BlockRef[]>();
    const isMissing = new Set(blockManager.missing.values());
    for (const missing of this.#attempts.keys()) if (!isMissing.has(missing)) this.#attempts.delete(missing);
    for (const missing of isMissing) {
      // The block's parents are missing too. `CatchUp` fetches whole rounds.
      if (missing.round > dag.tip) continue;
      if (own.isUnsynced(missing)) continue;
      let attempt = this.#attempts.get(missing);
      if (attempt === undefined) this.#attempts.set(missing, (attempt = { count: 0, at: now + patience }));
      if (attempt.at <= now) {
        const peer = this.#peerFor(missing, attempt.count);
        attempt.count += 1;
        attempt.at = now + Math.min(RETRY_MS_MAX, patience * 2 ** Math.min(6, attempt.count));
        const refs = peer === undefined ? undefined : requests.get(peer);
        if (refs !== undefined) refs.push(missing);
        else if (peer !== undefined) requests.set(peer, [missing]);
      }
      this.wakeAt = Math.min(this.wakeAt, attempt.at);
    }
    for (const [peer, blocks] of requests) {
      this.fetches += 1;
      this.#send(peer, { kind: FETCH, blocks: blocks.slice(0, BLOCKS_PER_REQUEST) });
    }
  }

  /**
   * Chooses the member to ask for a missing block in this attempt. Never chooses the same member twice in a row while another
   * member is linked.
   */
  #peerFor({ author, holder }: MissingBlock, attempt: number): AuthorIndex | undefined {
    const { linked } = this.#core.pacemaker;
    const others = [...linked.keys()].filter((member) => member !== holder && member !== author);
    const order = [...new Set([holder, author, ...others])].filter((member) => linked[member]);
    return order[attempt % order.length];
  }
}

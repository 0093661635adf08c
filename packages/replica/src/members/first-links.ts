// After its start, a member is not ready until it has links to all members that the others reach.
//
// An address may be old for a while, as in a cache of DNS. If the member were ready with a bare quorum, a rolling restart would stop
// the next member, and the two that remain would have no link.
import type { Epoch, MemberNumber, Millis } from "@quorate/core";
import type { Peers } from "@quorate/server";
import type { Clock } from "../base/clock.ts";

const SERVICE = "links";
/**
 * The longest time for which a starting member reports that it is not ready because it lacks links. A starting member waits for
 * links to all members that the other members can reach. The wait is limited because a broken link must not keep the member from
 * serving forever.
 */
const WAIT_MS = 60_000;
const ASK_AGAIN_MS = 250;

interface Asked {
  readonly at: Millis;
  /** The members to which the peer has a link, as the peer has reported them. Undefined before its first report. */
  readonly linked: readonly unknown[] | undefined;
}

export class FirstLinks {
  readonly #peers: Peers;
  readonly #clock: Pick<Clock, "monotonic">;
  readonly #asked = new Map<MemberNumber, Asked>();
  #until: Millis | undefined;
  #isOver = false;

  constructor(peers: Peers, clock: Pick<Clock, "monotonic">) {
    this.#peers = peers;
    this.#clock = clock;
    peers.serve(SERVICE, {
      up: (member) => this.#ask(member),
      down: (member) => this.#asked.delete(member),
      answer: () => peers.linked,
    });
  }

  /**
   * Returns the names of the members to which this member has no link yet, although one of its peers has. Call it when nothing
   * else keeps this member from being ready. The result is empty after `WAIT_MS`, and always in Byzantine mode. Once it is empty,
   * it stays empty.
   */
  missing({ fault, members }: Epoch, self: MemberNumber | undefined): readonly string[] {
    if (this.#isOver) return [];
    const now = this.#clock.monotonic();
    this.#until ??= now + WAIT_MS;
    const { linked } = this.#peers;
    const reached = (number: MemberNumber): boolean =>
      linked.some((peer) => this.#asked.get(peer)?.linked?.includes(number) ?? true);
    const missing = members.filter(({ number }) => number !== self && !linked.includes(number) && reached(number));
    // A Byzantine member could claim any link.
    this.#isOver = missing.length === 0 || now >= this.#until || fault.byzantine > 0;
    if (this.#isOver) return [];
    for (const peer of linked) if (now >= (this.#asked.get(peer)?.at ?? 0) + ASK_AGAIN_MS) this.#ask(peer);
    return missing.map(({ name }) => name);
  }

  #ask(member: MemberNumber): void {
    if (this.#isOver) return;
    const at = this.#clock.monotonic();
    this.#asked.set(member, { at, linked: this.#asked.get(member)?.linked });
    void this.#peers
      .request(SERVICE, member, null)
      .then((answer) => this.#asked.set(member, { at, linked: Array.isArray(answer) ? answer : [] }));
  }
}

// A Byzantine member. It runs the real runtime, and this code changes, repeats, delays or drops the frames that the runtime sends.
// The member signs every block that it receives. Byzantine members share their plans.
import { type AuthorIndex, type Committee, type Crypto, concatBytes, equalBytes, type Round } from "@quorate/core";
import {
  ALL,
  BLOCK_KIND,
  Block,
  type BlockSignature,
  decodeMessage,
  encodeMessage,
  encodeSignatures,
  FIXED_BYTES,
  FRONTIER,
  GONE,
  HEADS,
  isBlock,
  isFor,
  isProposal,
  type Message,
  RECOVERY,
  REFUSAL,
  readWord,
  SIGNATURE,
  SYNC_DONE,
  withoutSignatures,
  withSignatures,
} from "@quorate/engine/internals";
import type { Rng } from "../rng.ts";
import {
  borrowedCertificate,
  expensiveRequest,
  forgedCertificate,
  impersonation,
  malformedBlock,
  malformedSignature,
  oldCertificates,
  otherBlock,
  paddedSignature,
  signDigests,
} from "./attacks.ts";
import { withOneChange } from "./variants.ts";

export const BEHAVIOURS = [
  "silent",
  "equivocate",
  "withhold",
  "delay",
  "misreport",
  "flood",
  "forge",
  "malform",
  "replay",
  "request",
  "refuse",
  "false-snapshot",
  "bad-commands",
] as const;
export type Behaviour = (typeof BEHAVIOURS)[number];

/**
 * The state that all Byzantine members of a simulated cluster share: the kinds of misbehaviour that they use, their random number
 * generator, and counters of what they have done.
 */
export class Coalition {
  readonly rng: Rng;
  readonly members: readonly AuthorIndex[];
  readonly behaviours: ReadonlySet<Behaviour>;
  /**
   * The number of equivocations in which the Byzantine member's second block of the round got a certificate. Its first block of
   * that round then cannot get one.
   */
  twins = 0;
  /** The number of frames that the Byzantine member has changed, withheld, delayed or added, for each kind of misbehaviour. */
  readonly acts: Map<Behaviour, number> = new Map();
  /** The probability, per round, that a Byzantine member begins a phase of misbehaviour. */
  readonly rate: number;

  constructor(rng: Rng, members: readonly AuthorIndex[], behaviours: Iterable<Behaviour>) {
    this.rng = rng;
    this.members = members;
    this.behaviours = new Set(behaviours);
    this.rate = rng.pick([0.05, 0.2, 1]);
  }

  does(behaviour: Behaviour, chance = 1): boolean {
    const acts = this.behaviours.has(behaviour) && this.rng.chance(chance);
    if (acts) this.acts.set(behaviour, (this.acts.get(behaviour) ?? 0) + 1);
    return acts;
  }
}

export interface Delayed {
  readonly frame: Uint8Array;
  readonly delay: number;
}

/**
 * The second, conflicting block that an equivocating member proposes in a round, with the signatures that it has collected for
 * that block.
 */
interface Twin {
  readonly block: Block;
  readonly digest: Uint8Array;
  readonly signatures: Map<AuthorIndex, BlockSignature>;
}

interface AdversaryOptions {
  readonly coalition: Coalition;
  readonly committee: Committee;
  /** The cryptography of this member. It can sign only with this member's key. */
  readonly crypto: Crypto;
  readonly self: AuthorIndex;
  readonly send: (to: AuthorIndex, frame: Uint8Array) => void;
}

/**
 * The number of old certificates, or of expensive requests, that the Byzantine member sends to another member at once when it
 * floods that member.
 */
const BURST = 12;

export class Adversary {
  readonly #coalition: Coalition;
  readonly #committee: Committee;
  readonly #crypto: Crypto;
  readonly #self: AuthorIndex;
  readonly #send: AdversaryOptions["send"];
  #twin: Twin | undefined;
  /** This member's newest proposal. `#previous` is the proposal before it. */
  #newest: Block | undefined;
  #previous: Block | undefined;
  /**
   * Forged versions of this Byzantine member's own blocks, by round. Its next block references the forged version instead of the
   * real one.
   */
  readonly #forged = new Map<Round, Uint8Array>();
  /** For each member, whether it receives the second block of this member's current equivocation before the original block. */
  #isVictim: readonly boolean[] = [];
  readonly #seen: Uint8Array[] = [];
  /**
   * The digests of the other members' proposals that this Byzantine member has signed most recently, newest first. Each signature
   * covers a list of digests, and the member uses these old ones to make the lists of its later signatures needlessly long.
   */
  #signed: readonly Uint8Array[] = [];
  /** The round of this member's newest block. `#until` is the last round of its current phase of misbehaviour. */
  #round: Round = 0;
  #until: Round = 0;
  #oldCertificates: readonly (readonly Uint8Array[])[] = [];

  constructor({ coalition, committee, crypto, self, send }: AdversaryOptions) {
    this.#coalition = coalition;
    this.#committee = committee;
    this.#crypto = crypto;
    this.#self = self;
    this.#send = send;
  }

  /**
   * Sends unsolicited frames to a random member: old blocks again, expensive requests, or a false report that the blocks for a
   * catch-up have been deleted. `records` is the block log of this Byzantine member, from which it takes the old blocks.
   */
  attack(records: readonly { readonly bytes: Uint8Array }[]): void {
    const { rng } = this.#coalition;
    const members = this.#committee.members.length;
    const to = (this.#self + 1 + rng.integer(members - 1)) % members;
    if (this.#coalition.behaviours.has("silent")) return;
    if (this.#coalition.does("replay", 0.5)) {
      if (this.#oldCertificates.length < 4 * BURST) this.#oldCertificates = oldCertificates(records, members);
      for (const frame of rng.shuffle(this.#oldCertificates).slice(0, BURST).flat()) this.#send(to, frame);
    }
    if (this.#coalition.does("request", 0.25)) {
      const frame = expensiveRequest(this.#committee, this.#round, rng);
      for (let sent = 0; sent < BURST; sent++) this.#send(to, frame);
    }
    if (this.#coalition.does("false-snapshot"))
      this.#send(to, encodeMessage({ kind: SYNC_DONE, outcome: GONE, position: 0 }));
  }

  /** Intercepts a frame that the runtime sends, and returns the frames that are sent instead, each with its delay. */
  outgoing(to: AuthorIndex, frame: Uint8Array): readonly Delayed[] {
    const { rng } = this.#coalition;
    const delay = this.#coalition.does("delay", 0.3) ? rng.pick([1, 10, 100]) * rng.next() : 0;
    if (this.#coalition.does("silent")) return [];
    // Flood only with proposals. With every frame, the answers of another Byzantine member would multiply without end.
    if (isProposal(frame) && this.#coalition.does("flood", 0.5)) this.#flood(to);
    if (isProposal(frame)) this.#begin(new Block(frame, this.#committee.members.length));
    const isActing = this.#round <= this.#until;
    const isForking = isActing && (this.#coalition.does("equivocate", 0.9) || this.#coalition.does("forge", 0.5));
    if (isProposal(frame) && isForking) return this.#fork(to, frame);
    if (isStripped(frame) && this.#coalition.does("forge")) return [{ frame: this.#forge(frame), delay }];
    // This is rare, because the receiver ignores a member after an invalid certificate.
    if (frame[0] === BLOCK_KIND && !isProposal(frame) && !isStripped(frame) && this.#coalition.does("forge", 0.02))
      return [
        { frame: borrowedCertificate(this.#crypto, frame, this.#committee.members.length, rng.chance(0.5)), delay },
      ];
    if (frame[0] === BLOCK_KIND && isActing && this.#coalition.does("malform", 0.3))
      return [{ frame: malformedBlock(frame, this.#committee.members.length, rng), delay }];
    const isProof = frame[0] === SIGNATURE || (frame[0] === BLOCK_KIND && !isProposal(frame));
    if (isProof && isActing && this.#coalition.does("withhold", 0.5)) return [];
    const isLeftOut = to === this.#round % this.#committee.members.length;
    if (isProposal(frame) && isActing && isLeftOut && this.#coalition.does("withhold")) return [];
    return [{ frame: frame[0] === BLOCK_KIND ? frame : this.#misreport(frame), delay }];
  }

  /**
   * Records a new proposal of this member, and may begin a phase of misbehaviour that lasts a few rounds. The phases are short
   * because a member that always misbehaved would lose its slots, and could then no longer influence the order of commits.
   */
  #begin(proposal: Block): void {
    const { rate, rng } = this.#coalition;
    const { round } = proposal;
    if (round <= this.#round) return;
    this.#round = round;
    this.#previous = this.#newest;
    this.#newest = proposal;
    if (round > this.#until && rng.chance(rate)) this.#until = round + rng.integer(4);
  }

  /**
   * Lets the Byzantine member's attacks react to a frame that the member has received, for example by collecting a signature.
   * Returns whether the frame is also passed to the member's runtime, which is always the case.
   */
  incoming(from: AuthorIndex, frame: Uint8Array): boolean {
    if (this.#coalition.behaviours.has("silent")) return true;
    if (this.#seen.length < 50) this.#seen.push(frame);
    const { epoch, members } = this.#committee;
    if (frame[0] === BLOCK_KIND) {
      if (isProposal(frame) && isBlock(frame, epoch, members.length)) this.#proposed(new Block(frame, members.length));
      return true;
    }
    const message = decodeMessage(frame, members.length);
    if (message?.kind === SIGNATURE) this.#countForTwin(from, message);
    return true;
  }

  #proposed(proposal: Block): void {
    const { author, content, round } = proposal;
    if (!this.#coalition.members.includes(author) && this.#coalition.does("forge", 0.1)) this.#impersonate(proposal);
    if (author !== this.#self && this.#coalition.does("refuse", 0.5))
      this.#send(author, encodeMessage({ kind: REFUSAL, round }));
    const digest = this.#crypto.hash(content);
    this.#broadcast(this.#signatureFor(digest));
    this.#signed = [digest, ...this.#signed.slice(0, BURST)];
  }

  /**
   * Forges the next proposal of the honest author of `proposal`, before that author has made it. Sends the forged proposal to all
   * other members, together with this Byzantine member's signature for it.
   */
  #impersonate(proposal: Block): void {
    const { members } = this.#committee;
    const forged = impersonation(this.#crypto, proposal, this.#committee);
    for (const member of members.keys()) if (member !== this.#self) this.#send(member, forged);
    this.#broadcast(signDigests(this.#crypto, this.#crypto.hash(new Block(forged, members.length).content)));
  }

  #signatureFor(digest: Uint8Array): BlockSignature {
    const { rng } = this.#coalition;
    if (this.#coalition.does("malform", 0.3)) return malformedSignature(this.#crypto, digest, rng);
    if (this.#coalition.does("flood", 0.5))
      return paddedSignature(this.#crypto, digest, this.#signed, this.#committee.members.length, rng);
    // If a quorum signs the honest block, the second own block is in one of these signatures.
    const twin = this.#twin !== undefined && this.#coalition.does("equivocate", 0.5) ? [this.#twin.digest] : [];
    return signDigests(this.#crypto, concatBytes([...twin, digest]));
  }

  #broadcast(signature: BlockSignature): void {
    const message = encodeMessage({ kind: SIGNATURE, ...signature });
    for (const member of this.#committee.members.keys()) if (member !== this.#self) this.#send(member, message);
  }

  /**
   * Equivocates. Returns the frames to send to `to` in place of the proposal in `frame`. Some members get a conflicting block of
   * the same round first, and the others get the original first. Usually the other block follows.
   */
  #fork(to: AuthorIndex, frame: Uint8Array): readonly Delayed[] {
    const { rng } = this.#coalition;
    const members = this.#committee.members.length;
    const original = new Block(frame, members);
    if (this.#twin?.block.round !== original.round) {
      const block = new Block(this.#changeBlock(frame.slice()), members);
      const digest = this.#crypto.hash(block.content);
      this.#twin = { block, digest, signatures: new Map([[this.#self, signDigests(this.#crypto, digest)]]) };
      this.#isVictim = this.#committee.members.map(() => rng.chance(0.5));
    }
    const twin = this.#twin.block.bytes!;
    const [first, second] = this.#isVictim[to] === true ? [twin, frame] : [frame, twin];
    const shown = [{ frame: first, delay: 0 }];
    // A member that has signed the first one must not sign the second.
    if (rng.chance(0.7)) shown.push({ frame: second, delay: 5 * rng.next() });
    return shown;
  }

  /**
   * Changes a copy of this member's proposal into a conflicting block of the same round, by altering its time stamp. At random,
   * it also makes one of these changes:
   *
   * - It removes parents.
   * - It references a forged version of the member's previous block.
   * - It drops the reference to that previous block, with or without setting the flag `recovered`, which announces such a gap.
   */
  #changeBlock(bytes: Uint8Array): Uint8Array {
    const { rng } = this.#coalition;
    bytes[16]! ^= 1;
    // Each false field meets each combination of the flags `recovered`, `tick` and `checkpoint`.
    if (this.#coalition.does("forge", 0.5)) bytes[1]! ^= rng.integer(16) & 0b1011;
    if (this.#coalition.does("forge", 0.3)) {
      // Without these parents, the block may lack a quorum, or may break the promise of a vote.
      for (const member of this.#committee.members.keys())
        if (member !== this.#self && rng.chance(0.4)) bytes[FIXED_BYTES + (member >>> 3)]! &= ~(1 << (member & 7));
      return bytes;
    }
    const previous = this.#previous;
    if (previous !== undefined && this.#coalition.does("forge", 0.5)) {
      const members = this.#committee.members.length;
      const forged = new Block(otherBlock(previous.bytes!), members);
      new Block(bytes, members).previousDigest.set(this.#crypto.hash(forged.content));
      this.#forged.set(previous.round, withoutSignatures(forged));
      return bytes;
    }
    if (rng.chance(0.5)) return bytes;
    bytes.fill(0, 12, 16);
    bytes[FIXED_BYTES + (this.#self >>> 3)]! &= ~(1 << (this.#self & 7));
    if (rng.chance(0.5)) bytes[1]! |= 1;
    return bytes;
  }

  /**
   * Returns a forged block to send in place of `frame`, or sometimes `frame` unchanged. `frame` is a block that is sent without
   * its own certificate, because the receiver can verify it through the certificate of its author's next block.
   */
  #forge(frame: Uint8Array): Uint8Array {
    const forged = frame[2] === this.#self ? this.#forged.get(readWord(frame, 8)) : undefined;
    return forged ?? (this.#coalition.rng.chance(0.1) ? otherBlock(frame) : frame);
  }

  /**
   * Collects a member's signature for the second of two conflicting blocks that this Byzantine member has proposed for one round.
   * Once a quorum has signed, it sends that block with its certificate to most members. Before that, it occasionally sends the
   * block with a forged certificate.
   */
  #countForTwin(from: AuthorIndex, { digests, signature }: BlockSignature): void {
    const twin = this.#twin;
    if (twin === undefined || !isFor({ digests, signature }, twin.digest)) return;
    twin.signatures.set(from, { digests, signature });
    const stake = [...twin.signatures.keys()].reduce((sum, member) => sum + this.#committee.stakes[member]!, 0);
    if (stake < this.#committee.thresholds.quorum) {
      // A forged certificate is rare, because the receiver ignores the member afterwards.
      if (!this.#coalition.does("forge", 0.01)) return;
      const named = this.#coalition.rng.pick([0, this.#committee.members.length]);
      this.#send(from, forgedCertificate(twin.block, twin.signatures, named));
      return;
    }
    const certified = withSignatures(twin.block.content, encodeSignatures(twin.signatures));
    this.#coalition.twins += 1;
    for (const member of this.#committee.members.keys())
      if (member !== this.#self && this.#coalition.rng.chance(0.7)) this.#send(member, certified);
  }

  /**
   * Returns the frame to send in place of `frame`. If the frame reports this member's progress, the result sometimes has false
   * rounds, times or outcomes. Other frames keep their content.
   */
  #misreport(frame: Uint8Array): Uint8Array {
    const { rng } = this.#coalition;
    const message = decodeMessage(frame, this.#committee.members.length);
    if (message === undefined || !this.#coalition.does("misreport", 0.5)) return frame;
    const far = rng.pick([0, 1, 3, 1000]);
    const rounds = (honest: readonly number[]) => honest.map((round) => (far === 0 ? 0 : round + rng.integer(far + 1)));
    const changed = ((): Message => {
      switch (message.kind) {
        case HEADS: {
          const wall = rng.pick([0, message.wall, 2 ** 42]);
          const [, counters] = rng.pick(withOneChange(message.counters));
          return { ...message, counters, rounds: rounds(message.rounds), wall, count: wall };
        }
        case RECOVERY:
          return { ...message, round: rounds([message.round])[0]!, rounds: rounds(message.rounds) };
        case FRONTIER:
          return { ...message, round: rounds([message.round])[0]! };
        case SYNC_DONE:
          return { ...message, outcome: rng.pick([ALL, GONE]) };
        default:
          return message;
      }
    })();
    return encodeMessage(changed);
  }

  /** Sends junk to a member: a frame that this member received earlier, whole, truncated or with a flipped bit. */
  #flood(to: AuthorIndex): void {
    const { rng } = this.#coalition;
    const old = this.#seen.length === 0 ? undefined : rng.pick(this.#seen);
    if (old === undefined) return;
    const kind = rng.integer(3);
    const bytes = old.slice(0, kind === 0 ? old.length : rng.integer(old.length + 1));
    // A changed block with a certificate would only get this member ignored.
    if (kind === 2 && bytes.length > 0 && bytes[0] !== BLOCK_KIND)
      bytes[rng.integer(bytes.length)]! ^= 1 << rng.integer(8);
    if (bytes[0] === BLOCK_KIND && !isProposal(bytes) && !equalBytes(bytes, old)) return;
    this.#send(to, bytes);
  }
}

/**
 * Whether a frame is a block that is sent without its own certificate, because the certificate of its author's next block proves
 * it.
 */
function isStripped(frame: Uint8Array): boolean {
  return frame[0] === BLOCK_KIND && (frame[1]! & 4) !== 0 && frame.at(-1) === 255;
}

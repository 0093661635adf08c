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

/** What all Byzantine members of a cluster share. */
export class Coalition {
  readonly rng: Rng;
  readonly members: readonly AuthorIndex[];
  readonly behaviours: ReadonlySet<Behaviour>;
  /** Second blocks that got a certificate; then the first one of the round cannot get one. */
  twins = 0;
  /** Frames that were changed, withheld, delayed or added, by behaviour. */
  readonly acts: Map<Behaviour, number> = new Map();
  /** Share of the rounds in which a member begins to act. */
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

/** A second block that the member proposes in a round, with the signatures of other members. */
interface Twin {
  readonly block: Block;
  readonly digest: Uint8Array;
  readonly signatures: Map<AuthorIndex, BlockSignature>;
}

interface AdversaryOptions {
  readonly coalition: Coalition;
  readonly committee: Committee;
  /** Signs for this member only. */
  readonly crypto: Crypto;
  readonly self: AuthorIndex;
  readonly send: (to: AuthorIndex, frame: Uint8Array) => void;
}

/** Frames of one burst. */
const BURST = 12;

export class Adversary {
  readonly #coalition: Coalition;
  readonly #committee: Committee;
  readonly #crypto: Crypto;
  readonly #self: AuthorIndex;
  readonly #send: AdversaryOptions["send"];
  #twin: Twin | undefined;
  /** The newest own proposal, and the one before. */
  #newest: Block | undefined;
  #previous: Block | undefined;
  /** By round: blocks that later own ones name in place of the real ones. */
  readonly #forged = new Map<Round, Uint8Array>();
  /** The members that receive the second block before the first one. */
  #isVictim: readonly boolean[] = [];
  readonly #seen: Uint8Array[] = [];
  /** The digests of the newest proposals of other members. */
  #signed: readonly Uint8Array[] = [];
  /** Round of the newest own block, and the last round in which this member acts. */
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

  /** Sends frames that answer nothing. `records` is the log of the runtime. */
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

  /** Takes a frame that the runtime sends. Returns what is sent instead. */
  outgoing(to: AuthorIndex, frame: Uint8Array): readonly Delayed[] {
    const { rng } = this.#coalition;
    const delay = this.#coalition.does("delay", 0.3) ? rng.pick([1, 10, 100]) * rng.next() : 0;
    if (this.#coalition.does("silent")) return [];
    // Not with every frame: the answers of another Byzantine member would multiply without end.
    if (isProposal(frame) && this.#coalition.does("flood", 0.5)) this.#flood(to);
    if (isProposal(frame)) this.#begin(new Block(frame, this.#committee.members.length));
    const isActing = this.#round <= this.#until;
    const isForking = isActing && (this.#coalition.does("equivocate", 0.9) || this.#coalition.does("forge", 0.5));
    if (isProposal(frame) && isForking) return this.#fork(to, frame);
    if (isStripped(frame) && this.#coalition.does("forge")) return [{ frame: this.#forge(frame), delay }];
    // A false certificate ends the influence of its member.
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

  /** Acts for some rounds at a time. A member that always does would lose its slots, and with them its influence. */
  #begin(proposal: Block): void {
    const { rate, rng } = this.#coalition;
    const { round } = proposal;
    if (round <= this.#round) return;
    this.#round = round;
    this.#previous = this.#newest;
    this.#newest = proposal;
    if (round > this.#until && rng.chance(rate)) this.#until = round + rng.integer(4);
  }

  /** Looks at a frame, and returns whether the runtime gets it. */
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

  /** Proposes and signs the next block of an honest author before that author does. */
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

  /** Shows some members another block of the round first. */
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

  /** Another stamp; fewer parents; another previous block; or the author leaves out its previous block, openly or not. */
  #changeBlock(bytes: Uint8Array): Uint8Array {
    const { rng } = this.#coalition;
    bytes[16]! ^= 1;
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

  /** What is sent in place of a block that needs no signatures of its own. */
  #forge(frame: Uint8Array): Uint8Array {
    const forged = frame[2] === this.#self ? this.#forged.get(readWord(frame, 8)) : undefined;
    return forged ?? (this.#coalition.rng.chance(0.1) ? otherBlock(frame) : frame);
  }

  /** Collects signatures for the twin. With enough of them, all members get it. */
  #countForTwin(from: AuthorIndex, { digests, signature }: BlockSignature): void {
    const twin = this.#twin;
    if (twin === undefined || !isFor({ digests, signature }, twin.digest)) return;
    twin.signatures.set(from, { digests, signature });
    const stake = [...twin.signatures.keys()].reduce((sum, member) => sum + this.#committee.stakes[member]!, 0);
    if (stake < this.#committee.thresholds.quorum) {
      // A false certificate ends the influence of its member at the receiver.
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

  /** Makes reports false. */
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
          return { ...message, rounds: rounds(message.rounds), wall, count: wall };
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

  /** Old frames, frames of others, and bytes that mean nothing. */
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

/** Whether a frame is a block that the signatures of the next one prove. */
function isStripped(frame: Uint8Array): boolean {
  return frame[0] === BLOCK_KIND && (frame[1]! & 4) !== 0 && frame.at(-1) === 255;
}

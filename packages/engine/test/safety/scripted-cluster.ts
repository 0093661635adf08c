// One real runtime, member 0, whose other members are played by a test. The test makes their blocks and answers by hand, so it can
// put the member into the one situation in which a rule matters. The disk keeps only synced records across a loss of power.
import { type AuthorIndex, type Committee, concatBytes, createCommittee, type Round } from "@quorate/core";
import { createToyCrypto } from "@quorate/sim";
import {
  Block,
  headerBytesMax,
  isProposal,
  NO_DIGEST,
  withSignatures,
  writeHeader,
  writeWord,
} from "../../src/dag/block.ts";
import { encodeSignatures, isFor } from "../../src/dag/certificate.ts";
import { addMember, hasMember, type Mask, makeMask } from "../../src/dag/mask.ts";
import { BLOCK_KIND, HEADS, SIGNATURE } from "../../src/frame-kinds.ts";
import { spanOf } from "../../src/log-outline.ts";
import { decodeMessage, encodeMessage, type Message } from "../../src/messages.ts";
import { DEFAULT_RULES, DEFAULT_TUNING, type Rules, type Tuning } from "../../src/options.ts";
import type { Commit, LogRecord, Ports, Progress } from "../../src/ports.ts";
import { createRuntime } from "../../src/runtime.ts";
import type { Runtime } from "../../src/runtime-interface.ts";

const cryptoOf = (self: AuthorIndex) => createToyCrypto({ self, seed: 1 });
const NO_SIGNATURES = new Uint8Array(0);

export interface Setup {
  /** The stake of each member. Default: three members, or four with `byzantine`, with equal stakes. */
  readonly stakes?: readonly number[];
  /** Whether the cluster tolerates a Byzantine stake of 1. Otherwise it tolerates as much crashed stake as possible. */
  readonly byzantine?: boolean;
  readonly window?: Round;
  readonly rules?: Partial<Rules>;
  readonly tuning?: Partial<Tuning>;
}

/**
 * The description of a block that the test makes in the name of another member, and sends to member 0, the only member that
 * really runs. By default, the block follows its author's block of the previous round, and its parents are the blocks of all
 * members except member 0.
 */
export interface Draft {
  readonly parents?: readonly AuthorIndex[];
  /** The authors of the other blocks in the same round for which this block votes. */
  readonly votes?: readonly AuthorIndex[];
  readonly weakParents?: readonly { readonly author: AuthorIndex; readonly round: Round }[];
  readonly previous?: Round;
  readonly previousDigest?: Uint8Array;
  readonly recovered?: boolean;
  readonly restarted?: boolean;
  /** Whether the block has a tick, which makes it count as not empty even without commands. */
  readonly tick?: boolean;
  readonly checkpoint?: boolean;
  readonly commands?: 0 | 1;
  /** The size of the command. Default: 1. */
  readonly commandBytes?: number;
  /** The block's timestamp. Tests vary it to make two different blocks for the same author and round. */
  readonly time?: number;
}

/** A fake state machine that only records the commits that it is given. */
class Machine {
  readonly commits: Commit[] = [];
  /** The commands of each applied block. The blocks in `commits` lose theirs when the runtime releases them. */
  readonly payloads: Uint8Array[] = [];
  nextDeadline = Number.POSITIVE_INFINITY;
  index = 0;
  /** The index of the commit that ends the epoch. */
  sealedAt = Number.POSITIVE_INFINITY;
  progress: Progress = "done";
  lacksCounts = false;
  hasOtherCounts = false;

  get isSealed(): boolean {
    return this.index >= this.sealedAt;
  }

  apply(commit: Commit): Progress {
    if (this.progress !== "done") return this.progress;
    this.commits.push(commit);
    for (const { payload } of commit.blocks) this.payloads.push(payload);
    this.index = commit.index;
    return "done";
  }

  digest(): string {
    return "00";
  }
}

export class ScriptedCluster {
  readonly committee: Committee;
  readonly others: readonly AuthorIndex[];
  readonly machine = new Machine();
  runtime!: Runtime;
  records: LogRecord[] = [];
  /** Whether syncs of the disk stay pending until the test calls `finishSync`. */
  holdsSyncs = false;
  /** Whether new reads of the disk never finish. */
  holdsReads = false;
  /** The number of further syncs that complete before they return, as on a fast disk. */
  instantSyncs = 0;
  readonly #rules: Rules;
  readonly #tuning: Tuning;
  readonly #digests = new Map<string, Uint8Array>();
  #sent: { readonly to: AuthorIndex; readonly frame: Uint8Array }[] = [];
  #deferred: (() => void)[] = [];
  #timer: { readonly time: number; readonly run: () => void } | undefined;
  #sync: (() => void) | undefined;
  #position = 0;
  #durable = 0;
  #now = 1;

  constructor({ byzantine = false, rules = {}, tuning, window, ...setup }: Setup = {}) {
    const { stakes = byzantine ? [1, 1, 1, 1] : [1, 1, 1] } = setup;
    const total = stakes.reduce((sum, stake) => sum + stake);
    this.committee = createCommittee({
      members: stakes.map((stake, at) => ({ name: `m${at}`, stake, publicKey: new Uint8Array(0) })),
      fault: byzantine ? { byzantine: 1, crash: (total - 4) >> 1 } : { byzantine: 0, crash: (total - 1) >> 1 },
      window,
    });
    this.others = [...stakes.keys()].slice(1);
    this.#rules = { ...DEFAULT_RULES, ...rules };
    this.#tuning = { ...DEFAULT_TUNING, ...tuning };
    this.#start(false);
  }

  /** Restarts member 0 after the given failure. Unsynced records survive a kill, because they are still in the page cache. */
  restart(after: "kill" | "power-loss" | "lost-disk"): void {
    if (after !== "kill") this.records = this.records.filter(({ position }) => position <= this.#durable);
    if (after === "lost-disk") [this.records, this.machine.index] = [[], 0];
    this.#start(after === "lost-disk");
  }

  /**
   * Runs member 0, the only real member, for `ms` simulated milliseconds. The other members are played by the test, and meanwhile
   * send nothing but answers to keep-alive messages.
   */
  run(ms = 20): void {
    for (const end = this.#now + ms; this.#now < end; this.#now++) {
      const timer = this.#timer;
      if (timer !== undefined && timer.time <= this.#now) {
        this.#timer = undefined;
        timer.run();
      }
      for (const run of this.#deferred.splice(0)) run();
      if (!this.holdsSyncs) this.finishSync();
    }
  }

  finishSync(): void {
    const done = this.#sync;
    this.#sync = undefined;
    done?.();
  }

  /** Delivers a frame or a message from member `from` to member 0, without advancing time. */
  post(from: AuthorIndex, what: Uint8Array | Message): void {
    this.runtime.receive(from, what instanceof Uint8Array ? what : encodeMessage(what));
  }

  /** Delivers a frame or a message from member `from` to member 0, and then lets the runtime process it. */
  send(from: AuthorIndex, what: Uint8Array | Message): void {
    this.post(from, what);
    this.run();
  }

  /** Submits a command. If it may ride, member 0 sends a rider whenever the rules allow one. */
  submit({ mayRide = false } = {}): void {
    this.runtime.submit(Uint8Array.of(1), { mayRide, fail: () => undefined });
    this.run();
  }

  /** Encodes a block without signatures. In Byzantine mode, such a block is only a proposal. */
  proposal(author: AuthorIndex, round: Round, draft: Draft = {}): Uint8Array {
    const {
      parents = round === 1 ? [] : this.others,
      previous = round - 1,
      votes = [],
      commandBytes = 1,
      ...rest
    } = draft;
    const members = this.committee.members.length;
    const previousDigest = this.#digests.get(`${author} ${previous}`) ?? NO_DIGEST;
    const header = {
      ...{ author, epoch: 0, round, previous, time: 1, commands: 0, recovered: false, tick: false, weakParents: [] },
      ...(this.#isByzantine && { previousDigest }),
      strongParents: this.#maskOf(parents),
      sameRoundVotes: this.#maskOf([author, ...votes]),
      ...rest,
    };
    const bytes = new Uint8Array(headerBytesMax(members));
    const payload = new Uint8Array(header.commands * (4 + commandBytes)).fill(1);
    if (header.commands > 0) writeWord(payload, 0, commandBytes);
    const content = concatBytes([bytes.subarray(writeHeader(bytes, bytes.length, header, members)), payload]);
    return this.#isByzantine ? withSignatures(content, NO_SIGNATURES) : content;
  }

  /**
   * Turns a block without signatures into the form in which members accept it. In Byzantine mode, it adds a certificate with the
   * signatures of `signers`. In crash mode, it returns the block unchanged.
   */
  certified(proposal: Uint8Array, signers: readonly AuthorIndex[] = this.others): Uint8Array {
    if (!this.#isByzantine) return proposal;
    const { author, content, round } = new Block(proposal, this.committee.members.length);
    this.#digests.set(`${author} ${round}`, cryptoOf(0).hash(content));
    return withSignatures(
      content,
      encodeSignatures(new Map(signers.map((one) => [one, this.signature(one, proposal)]))),
    );
  }

  /** Returns the message in which `member` signs all of these proposals with one signature. */
  signature(member: AuthorIndex, ...proposals: readonly Uint8Array[]) {
    const { hash, sign } = cryptoOf(member);
    const digests = concatBytes(proposals.map((proposal) => hash(proposal.subarray(0, -2))));
    return { kind: SIGNATURE, digests, signature: sign(hash(digests)) } as const;
  }

  /** Sends member 0 a block of this author, with a certificate in Byzantine mode. */
  sendBlock(author: AuthorIndex, round: Round, draft?: Draft): void {
    this.send(author, this.certified(this.proposal(author, round, draft)));
  }

  /** Sends member 0 the blocks of all other members, for each round from `first` to `last`. */
  sendRounds(first: Round, last: Round, draft?: Draft): void {
    for (let round = first; round <= last; round++)
      for (const author of this.others) this.sendBlock(author, round, draft);
  }

  /** Sends a proposal from the member `from` to member 0, the replica under test, and returns whether member 0 signs it. */
  signs(from: AuthorIndex, proposal: Uint8Array): boolean {
    this.send(from, proposal);
    return this.hasSigned(proposal);
  }

  hasSigned(proposal: Uint8Array): boolean {
    const digest = cryptoOf(0).hash(proposal.subarray(0, -2));
    return this.messages(SIGNATURE).some((signature) => isFor(signature, digest));
  }

  /** The round of the newest block of this author that member 0 has accepted. */
  head(author: AuthorIndex): Round {
    return this.runtime.status().members[author]!.round;
  }

  /** The messages of this kind that member 0 has sent since its start, to all members or to one. */
  messages<Kind extends Message["kind"]>(kind: Kind, member?: AuthorIndex): Extract<Message, { kind: Kind }>[] {
    const frames = this.#sent.filter(({ frame, to }) => frame[0] === kind && to === (member ?? to));
    return frames.map(({ frame }) => decodeMessage(frame, this.committee.members.length) as never);
  }

  framesTo(member: AuthorIndex): readonly Uint8Array[] {
    return this.#sent.filter(({ to }) => to === member).map(({ frame }) => frame);
  }

  /** The blocks that member 0 has made and sent to member 1 since its start, one for each round. */
  get ownBlocks(): readonly Block[] {
    const frames = this.#sent.filter(({ frame, to }) => to === 1 && frame[0] === BLOCK_KIND && frame[2] === 0);
    const blocks = frames.map(({ frame }) => new Block(frame, this.committee.members.length));
    const isOwnKind = ({ bytes }: Block): boolean => !this.#isByzantine || isProposal(bytes!);
    return [...new Map(blocks.filter(isOwnKind).map((block) => [block.round, block])).values()];
  }

  /** The riders that member 0 has sent to member 1 since its start. */
  get sentRiders(): readonly Block[] {
    const frames = this.#sent.filter(({ frame, to }) => to === 1 && frame[0] === BLOCK_KIND);
    return frames.map(({ frame }) => new Block(frame, this.committee.members.length)).filter(({ isRider }) => isRider);
  }

  get ownRounds(): readonly Round[] {
    return this.ownBlocks.map(({ round }) => round);
  }

  membersIn(mask: Mask): readonly AuthorIndex[] {
    return [0, ...this.others].filter((member) => hasMember(mask, member));
  }

  get #isByzantine(): boolean {
    return this.committee.fault.byzantine > 0;
  }

  #maskOf(members: readonly AuthorIndex[]): Mask {
    const mask = makeMask(this.committee.members.length);
    for (const member of members) addMember(mask, member);
    return mask;
  }

  #start(lostDisk: boolean): void {
    [this.#sent, this.#deferred, this.#timer, this.#sync] = [[], [], undefined, undefined];
    const options = { committee: this.committee, self: 0, rules: this.#rules, tuning: this.#tuning };
    this.runtime = createRuntime(options, this.#ports());
    this.runtime.start({ span: spanOf(this.records), lostDisk });
    for (const member of this.others) this.runtime.linkUp(member);
    this.run();
  }

  #read(from: number, bytesMax: number): readonly LogRecord[] {
    const found: LogRecord[] = [];
    let bytes = 0;
    for (const record of this.records.filter(({ position }) => position >= from)) {
      bytes += record.bytes.length;
      if (bytes > bytesMax && found.length > 0) break;
      found.push(record);
    }
    return found;
  }

  #ports(): Ports {
    return {
      loop: {
        now: () => this.#now,
        wall: () => 1000 + this.#now,
        defer: (run) => this.#deferred.push(run),
        wakeAt: (time, run) => {
          this.#timer = { time, run };
        },
      },
      blockLog: {
        append: (round, bytes) => {
          this.records.push({ position: ++this.#position, round, bytes });
          return this.#position;
        },
        sync: (done) => {
          const upTo = this.#position;
          this.#sync = () => {
            this.#durable = upTo;
            done();
          };
          if (this.instantSyncs-- > 0) this.finishSync();
        },
        find: () => this.records[0]?.position,
        read: (from, bytesMax, done) => {
          if (!this.holdsReads) this.#deferred.push(() => done(this.#read(from, bytesMax)));
        },
        forget: (upTo) =>
          void this.records.splice(
            0,
            this.records.findIndex(({ round }) => round > upTo),
          ),
      },
      links: { send: (to, _, frame) => this.#take(to, frame), flush: () => undefined },
      machine: this.machine,
      crypto: cryptoOf(0),
      wantsRider: () => true,
    };
  }

  /**
   * Records a frame that member 0, the member under test, sends to another member. If the frame is a keep-alive message, it also
   * answers in the name of that member. These answers are needed because a member makes no block before it knows the clocks of a
   * quorum. Each answer reports the same time as member 0's clock.
   */
  #take(to: AuthorIndex, frame: Uint8Array): void {
    this.#sent.push({ to, frame });
    const heads = frame[0] === HEADS ? decodeMessage(frame, this.committee.members.length) : undefined;
    if (heads?.kind !== HEADS) return;
    const { count, sentAt, wall } = heads;
    const answer = { ...heads, rounds: heads.rounds.map(() => 0), echo: sentAt, heldMs: 0, majority: { wall, count } };
    this.#deferred.push(() => this.runtime.receive(to, encodeMessage(answer)));
  }
}

// One real runtime, member 0, whose other members are played by a test. The test makes their blocks and answers by hand, so it can
// put the member into the one situation in which a rule matters. The disk keeps only synced records across a loss of power.
import { type AuthorIndex, type Committee, concatBytes, createCommittee, type Round } from "@quorate/core";
import { createToyCrypto } from "@quorate/sim";
import { Block, headerBytesMax, isProposal, NO_DIGEST, withSignatures, writeHeader } from "../../src/dag/block.ts";
import { encodeSignatures, isFor } from "../../src/dag/certificate.ts";
import { addMember, hasMember, type Mask, makeMask } from "../../src/dag/mask.ts";
import { BLOCK_KIND, HEADS, SIGNATURE } from "../../src/frame-kinds.ts";
import { decodeMessage, encodeMessage, type Message } from "../../src/messages.ts";
import { DEFAULT_RULES, DEFAULT_TUNING, type Rules } from "../../src/options.ts";
import type { Commit, LogRecord, Ports, Progress } from "../../src/ports.ts";
import { createRuntime } from "../../src/runtime.ts";
import type { Runtime } from "../../src/runtime-interface.ts";

const cryptoOf = (self: AuthorIndex) => createToyCrypto({ self, seed: 1 });
const NO_SIGNATURES = new Uint8Array(0);

export interface Setup {
  /** Default: three members, or four with `byzantine`. */
  readonly stakes?: readonly number[];
  /** Whether one stake may be Byzantine. Otherwise as much stake as possible may crash. */
  readonly byzantine?: boolean;
  readonly rules?: Partial<Rules>;
}

/** A block of another member. By default it follows the round before, and references all members but member 0. */
export interface Draft {
  readonly parents?: readonly AuthorIndex[];
  /** The other blocks of its round for which it votes. */
  readonly votes?: readonly AuthorIndex[];
  readonly weakParents?: readonly { readonly author: AuthorIndex; readonly round: Round }[];
  readonly previous?: Round;
  readonly previousDigest?: Uint8Array;
  readonly recovered?: boolean;
  /** With a tick, a block is not empty. */
  readonly tick?: boolean;
  /** Tells two blocks of the same round apart. */
  readonly time?: number;
}

/** A state machine that only notes its commits. */
class Machine {
  readonly commits: Commit[] = [];
  nextDeadline = Number.POSITIVE_INFINITY;
  index = 0;
  /** The commit that ends the epoch. */
  sealedAt = Number.POSITIVE_INFINITY;
  progress: Progress = "done";

  get isSealed(): boolean {
    return this.index >= this.sealedAt;
  }

  apply(commit: Commit): Progress {
    if (this.progress !== "done") return this.progress;
    this.commits.push(commit);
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
  /** While this is set, a sync ends only with `finishSync`. */
  holdsSyncs = false;
  readonly #rules: Rules;
  readonly #digests = new Map<string, Uint8Array>();
  #sent: { readonly to: AuthorIndex; readonly frame: Uint8Array }[] = [];
  #deferred: (() => void)[] = [];
  #timer: { readonly time: number; readonly run: () => void } | undefined;
  #sync: (() => void) | undefined;
  #position = 0;
  #durable = 0;
  #now = 1;

  constructor({ byzantine = false, rules = {}, stakes = byzantine ? [1, 1, 1, 1] : [1, 1, 1] }: Setup = {}) {
    const total = stakes.reduce((sum, stake) => sum + stake);
    this.committee = createCommittee({
      members: stakes.map((stake, at) => ({ name: `m${at}`, stake, publicKey: new Uint8Array(0) })),
      fault: byzantine ? { byzantine: 1, crash: (total - 4) >> 1 } : { byzantine: 0, crash: (total - 1) >> 1 },
    });
    this.others = [...stakes.keys()].slice(1);
    this.#rules = { ...DEFAULT_RULES, ...rules };
    this.#start(false);
  }

  /** Starts the member again. After a kill, the page cache still has the records that were not synced. */
  restart(after: "kill" | "power-loss" | "lost-disk"): void {
    if (after !== "kill") this.records = this.records.filter(({ position }) => position <= this.#durable);
    if (after === "lost-disk") [this.records, this.machine.index] = [[], 0];
    this.#start(after === "lost-disk");
  }

  /** Lets some milliseconds pass. The other members answer only keep-alives. */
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

  /** Delivers a frame or a message in the name of a member. */
  post(from: AuthorIndex, what: Uint8Array | Message): void {
    this.runtime.receive(from, what instanceof Uint8Array ? what : encodeMessage(what));
  }

  /** Delivers it, and lets the runtime work. */
  send(from: AuthorIndex, what: Uint8Array | Message): void {
    this.post(from, what);
    this.run();
  }

  submit(): void {
    this.runtime.submit(Uint8Array.of(1), { fail: () => undefined });
    this.run();
  }

  /** The bytes of a block. In Byzantine mode it is a proposal. */
  proposal(author: AuthorIndex, round: Round, draft: Draft = {}): Uint8Array {
    const { parents = round === 1 ? [] : this.others, previous = round - 1, votes = [], ...rest } = draft;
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
    const content = bytes.subarray(writeHeader(bytes, bytes.length, header, members));
    return this.#isByzantine ? withSignatures(content, NO_SIGNATURES) : content;
  }

  /** The block as it counts: in Byzantine mode with the signatures of these members. */
  certified(proposal: Uint8Array, signers: readonly AuthorIndex[] = this.others): Uint8Array {
    if (!this.#isByzantine) return proposal;
    const { author, content, round } = new Block(proposal, this.committee.members.length);
    this.#digests.set(`${author} ${round}`, cryptoOf(0).hash(content));
    return withSignatures(
      content,
      encodeSignatures(new Map(signers.map((one) => [one, this.signature(one, proposal)]))),
    );
  }

  /** A member's signature for these proposals. */
  signature(member: AuthorIndex, ...proposals: readonly Uint8Array[]) {
    const { hash, sign } = cryptoOf(member);
    const digests = concatBytes(proposals.map((proposal) => hash(proposal.subarray(0, -2))));
    return { kind: SIGNATURE, digests, signature: sign(hash(digests)) } as const;
  }

  /** Sends a block that counts. */
  sendBlock(author: AuthorIndex, round: Round, draft?: Draft): void {
    this.send(author, this.certified(this.proposal(author, round, draft)));
  }

  /** Sends the blocks of all other members in these rounds. */
  sendRounds(first: Round, last: Round, draft?: Draft): void {
    for (let round = first; round <= last; round++)
      for (const author of this.others) this.sendBlock(author, round, draft);
  }

  /** Sends a proposal, and returns whether member 0 signs it. */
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

  /** The messages of this kind that member 0 has sent since its start. */
  messages<Kind extends Message["kind"]>(kind: Kind): Extract<Message, { kind: Kind }>[] {
    const frames = this.#sent.filter(({ frame }) => frame[0] === kind);
    return frames.map(({ frame }) => decodeMessage(frame, this.committee.members.length) as never);
  }

  /** The own blocks that member 0 has sent to member 1 since its start, one of each round. */
  get ownBlocks(): readonly Block[] {
    const frames = this.#sent.filter(({ frame, to }) => to === 1 && frame[0] === BLOCK_KIND && frame[2] === 0);
    const blocks = frames.map(({ frame }) => new Block(frame, this.committee.members.length));
    const isOwnKind = ({ bytes }: Block): boolean => !this.#isByzantine || isProposal(bytes!);
    return [...new Map(blocks.filter(isOwnKind).map((block) => [block.round, block])).values()];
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
    const options = { committee: this.committee, self: 0, rules: this.#rules, tuning: DEFAULT_TUNING };
    this.runtime = createRuntime(options, this.#ports());
    this.runtime.start({ records: this.records.slice(), lostDisk });
    for (const member of this.others) this.runtime.linkUp(member);
    this.run();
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
        },
        find: () => this.records[0]?.position,
        read: (from, _, done) =>
          this.#deferred.push(() => done(this.records.filter(({ position }) => position >= from))),
        forget: (upTo) =>
          void this.records.splice(
            0,
            this.records.findIndex(({ round }) => round > upTo),
          ),
      },
      links: { send: (to, _, frame) => this.#take(to, frame), flush: () => undefined },
      machine: this.machine,
      crypto: cryptoOf(0),
    };
  }

  /** A member makes no block before it knows the clocks of a quorum. So the others answer each keep-alive with the same clock. */
  #take(to: AuthorIndex, frame: Uint8Array): void {
    this.#sent.push({ to, frame });
    const heads = frame[0] === HEADS ? decodeMessage(frame, this.committee.members.length) : undefined;
    if (heads?.kind !== HEADS) return;
    const { count, sentAt, wall } = heads;
    const answer = { ...heads, rounds: heads.rounds.map(() => 0), echo: sentAt, heldMs: 0, majority: { wall, count } };
    this.#deferred.push(() => this.runtime.receive(to, encodeMessage(answer)));
  }
}

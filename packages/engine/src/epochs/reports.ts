// The commands that replicas write by themselves: a learner has caught up, a member is dead, a member has a new block log, and a
// member or an observer runs another build.
import {
  type CommitIndex,
  type EpochMember,
  encodeCommand,
  encodeUtf8,
  type LearnerMember,
  type LevelSupport,
  type MemberNumber,
  type Millis,
  memberStatement,
  supportStatement,
  toHex,
} from "@quorate/core";
import { READY } from "../frame-kinds.ts";
import type { Keys, SupervisorOptions } from "../supervisor-interface.ts";
import type { EpochChain } from "./epoch-chain.ts";
import type { Frame, FrameOf, LastCommit } from "./frames.ts";

/**
 * The shortest time after which a replica repeats a report that it sends to the cluster by itself, such as the report that it has
 * caught up. While a learner keeps repeating that report, the time doubles again and again, because the state machine may refuse
 * the report permanently.
 */
const REPEAT_MS_MIN = 250;
const REPEAT_MS_MAX = 60_000;
/**
 * The interval at which a replica resubmits a command of its own, such as MEMBER.DIRECTORY, after its runtime has refused that
 * command. The runtime refuses commands until its recovery has ended.
 */
const POLL_MS = 20;
const SPARE_REPEAT_MS = 1000;
/**
 * How long a report of a dead member stays valid. A report that a partition has delayed must not count when the member is alive
 * again.
 */
const DEATH_REPORT_MS = 2000;
/**
 * How long a learner waits for its disk before it asks to become a member. Its request names a recent commit, which must first be
 * durable on that disk. If this takes longer, the learner picks a newer commit, because the state machine would refuse the old
 * one.
 */
const FLUSH_MS_MAX = 2000;

export interface ReportTicket {
  reply(): void;
  fail(): void;
}

interface ReportsPorts {
  readonly epochs: Pick<EpochChain, "epoch">;
  readonly keys: Keys;
  readonly history: LastCommit;
  /** Whether the state is durable up to this commit. If it is not, the call requests a flush. */
  isDurable(index: CommitIndex): boolean;
  submit(command: Uint8Array, ticket: ReportTicket): void;
  send(to: MemberNumber, frame: Frame): void;
}

export class Reports {
  readonly #options: SupervisorOptions;
  readonly #ports: ReportsPorts;
  #attempts = 0;
  /**
   * The commit that this learner will name in its next request to become a member, to show how far it has caught up. The request
   * is sent once that commit is durable. If it is not durable by the time `until`, the learner's newest commit replaces it.
   */
  #reached: (LastCommit & { readonly until: Millis }) | undefined;
  #repeatAt: Millis = Number.NEGATIVE_INFINITY;
  /**
   * For each peer, the time until which this replica submits no further command about that peer, such as MEMBER.READY. The delay
   * keeps the replica from repeating such a command too often.
   */
  readonly #heldUntil = new Map<MemberNumber, Millis>();
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(options: SupervisorOptions, ports: ReportsPorts) {
    this.#options = options;
    this.#ports = ports;
  }

  /** Asks these members, one after the other, to promote this learner to a member. Call it once the learner has caught up. */
  askForPromotion(self: EpochMember, members: readonly MemberNumber[], now: Millis): void {
    if (members.length === 0) return;
    if (now >= this.#repeatAt) {
      const { index, time } = this.#ports.history;
      if (this.#reached === undefined || now >= this.#reached.until)
        this.#reached = { index, time, until: now + FLUSH_MS_MAX };
      if (!this.#ports.isDurable(this.#reached.index)) return;
      this.#sendReady(self, [members[this.#attempts % members.length]!], this.#reached);
      this.#reached = undefined;
      const laps = Math.floor(this.#attempts++ / (4 * members.length));
      this.#repeatAt = now + Math.min(REPEAT_MS_MAX, REPEAT_MS_MIN * 2 ** laps);
    }
    this.wakeAt = this.#repeatAt;
  }

  /**
   * Tells the given members that this spare is ready to replace a dead member, and repeats that periodically. Call it while the
   * spare has caught up, and at least one member of the epoch is unreachable for it.
   */
  offerSpare(self: LearnerMember, members: readonly MemberNumber[], now: Millis): void {
    if (now >= this.#repeatAt) {
      this.#sendReady(self, members, this.#ports.history);
      this.#repeatAt = now + Math.min(SPARE_REPEAT_MS, Math.max(REPEAT_MS_MIN, self.spareAfterMs));
    }
    this.wakeAt = this.#repeatAt;
  }

  #sendReady({ name, publicKey }: EpochMember, members: readonly MemberNumber[], { index, time }: LastCommit): void {
    const { cluster, directory } = this.#options;
    const { epoch } = this.#ports.epochs.epoch;
    const statement = memberStatement(cluster, ["ready", name, directory, `${epoch}`, `${index}`, `${time}`]);
    const signature = this.#ports.keys.sign(publicKey, statement);
    for (const member of members) this.#ports.send(member, { kind: READY, directory, index, time, signature });
  }

  /**
   * Submits MEMBER.DEAD, which reports that the members in `dead` are unreachable, and that `spare` is ready to replace one of
   * them. `time` is the cluster's current time, from which the expiry of the report is computed.
   */
  reportDead(
    self: EpochMember,
    spare: Pick<EpochMember, "directory" | "name" | "number">,
    dead: readonly EpochMember[],
    now: Millis,
    time: Millis,
  ): void {
    if (dead.length === 0 || this.#isHeld(spare.number, now)) return;
    const numbers = [Math.floor(time) + DEATH_REPORT_MS, ...dead.map(({ number }) => number)];
    const report = [spare.name, spare.directory, ...numbers.map(String)];
    this.#write(spare.number, ["MEMBER.DEAD", this.#signed(self, ["dead", ...report]), ...report], now);
  }

  /**
   * Submits MEMBER.READY, which makes a learner that has caught up a member. The command contains the learner's signed statement
   * of the commit that it has reached. The state machine checks that signature, and that this commit is recent.
   */
  promote(
    { name, number }: EpochMember,
    { directory, index, signature, time }: FrameOf<typeof READY>,
    now: Millis,
  ): void {
    this.#write(number, ["MEMBER.READY", name, directory, `${index}`, `${time}`, toHex(signature)], now);
  }

  /**
   * Submits MEMBER.DIRECTORY, which stores the id of this member's block log in the replicated state. Call it repeatedly until
   * the state has that id. `recorded` is the id that the state has now.
   */
  recordDirectory(self: EpochMember, recorded: string, now: Millis): void {
    const { directory } = this.#options;
    this.wakeAt = now + POLL_MS;
    if (this.#isHeld(self.number, now)) return;
    this.#write(
      self.number,
      ["MEMBER.DIRECTORY", directory, this.#signed(self, ["directory", recorded, directory])],
      now,
    );
  }

  /** Submits LEVEL.SUPPORT, which records this replica's build. Call it until the state has that build for the replica. */
  recordLevel(self: EpochMember, report: LevelSupport, isObserver: boolean, now: Millis): void {
    this.wakeAt = now + POLL_MS;
    if (this.#isHeld(self.number, now)) return;
    const signature = this.#signed(self, supportStatement(self.number, report));
    this.#write(
      self.number,
      ["LEVEL.SUPPORT", `${report.level}`, report.counts, signature, ...(isObserver ? [self.name] : [])],
      now,
    );
  }

  #signed({ publicKey }: EpochMember, words: readonly string[]): string {
    return toHex(this.#ports.keys.sign(publicKey, memberStatement(this.#options.cluster, words)));
  }

  #isHeld(about: MemberNumber, now: Millis): boolean {
    return now < (this.#heldUntil.get(about) ?? now);
  }

  #write(about: MemberNumber, words: readonly string[], now: Millis): void {
    if (this.#isHeld(about, now)) return;
    this.#heldUntil.set(about, Number.POSITIVE_INFINITY);
    const reply = (): void => void this.#heldUntil.set(about, now + REPEAT_MS_MIN);
    const fail = (): void => void this.#heldUntil.set(about, now + POLL_MS);
    const command = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
    this.#ports.submit(encodeCommand({ ...command, words: words.map(encodeUtf8) }), { reply, fail });
  }
}

// The links of a supervisor: which replicas may have one, in which epoch each peer is, and what each peer still needs to learn.
//
// Frames of a runtime carry no epoch. So each side states its position on both channels before it sends any, and a frame counts
// only if the last position on its channel is the epoch that runs here. A new link begins at the position "epoch 0 runs".
import type { CommitIndex, EpochMember, MemberNumber, Membership, Observer } from "@quorate/core";
import { CHUNKS, EPOCH_CERTIFICATE, EPOCH_SIGNATURE, NO_OFFER, OFFER, PAGE, PIECE, POSITION } from "../frame-kinds.ts";
import type { Channel, Links } from "../ports.ts";
import type { Peer } from "../supervisor-interface.ts";
import type { EpochChain } from "./epoch-chain.ts";
import { encodeFrame, type Frame, type Position } from "./frames.ts";

export const FIRST_POSITION: Position = { epoch: 0, isRunning: true };
/**
 * The maximum number of epoch certificates that are sent to a peer in one batch. The peer gets the next batch when it announces
 * the epoch that it has reached with them.
 */
const CERTIFICATES_AT_ONCE = 64;
/** The kinds of frames that use the bulk channel: large frames, and frames that must not overtake them. */
const BULK: ReadonlySet<number> = new Set([OFFER, NO_OFFER, PIECE, PAGE, CHUNKS]);

export class Link {
  /** For each channel of the link, the peer's last announcement of its newest epoch and of whether it is running that epoch. */
  readonly positions: Record<Channel, Position> = { blocks: FIRST_POSITION, bulk: FIRST_POSITION };
  /** Whether the peer has sent a frame on this link. Until then, its epoch is only assumed. */
  hasSpoken = false;
  /** Whether the peer is ignored because it has sent an invalid epoch certificate. */
  isIgnored = false;
  /** Whether the runtime of the current epoch regards the link as up. */
  isInEpoch = false;
  /**
   * The newest epoch that this replica has announced to the peer, and whether it announced that it is running the protocol of
   * that epoch.
   *
   * The next two fields also track what this replica has sent to the peer. `certificatesSent` is the first epoch whose epoch
   * certificate has not been sent. `signatureSent` is the last epoch for whose end this replica has sent its own signature, or
   * -1.
   */
  stated: Position | undefined = FIRST_POSITION;
  certificatesSent = 0;
  signatureSent = -1;
  /** The newest epoch for whose end this replica has received the peer's signature on this link; -1 if there is none. */
  signatureReceived = -1;

  get position(): Position {
    return this.positions.blocks;
  }

  runs(epoch: number, channel: Channel = "blocks"): boolean {
    const position = this.positions[channel];
    return position.epoch === epoch && position.isRunning;
  }
}

export class Peers {
  readonly #epochs: EpochChain;
  readonly #links: Links;
  readonly linked: Map<MemberNumber, Link> = new Map();
  /** The replicas that may have a link to this replica, by member number. Excludes this replica. */
  known: ReadonlyMap<MemberNumber, Peer> = new Map();
  /** Whether any observer that has not been removed may follow this replica. */
  hasObservers = false;

  constructor(epochs: EpochChain, links: Links) {
    this.#epochs = epochs;
    this.#links = links;
  }

  /**
   * Recomputes which replicas may connect to this one, and their roles. `membership` comes from the state machine, and may be
   * older or newer than the newest epoch certificate.
   */
  update(membership: Membership, self: EpochMember | undefined): void {
    const { epoch, numbers, previous } = this.#epochs;
    const known = new Map<MemberNumber, Peer>();
    // A learner is a member in the state before a certificate confirms that.
    for (const member of [...membership.members, ...membership.learners])
      if (!numbers.has(member.number)) known.set(member.number, { ...member, role: "learner" });
    for (const member of previous?.members ?? []) known.set(member.number, { ...member, role: "leaving" });
    for (const member of [...membership.members, ...membership.learners])
      if (epoch.spares.includes(member.number)) known.set(member.number, { ...member, role: "learner" });
    for (const member of epoch.members) known.set(member.number, { ...member, role: "member" });
    // An observer can get a seat, and a member can become an observer. The certificate decides.
    const observers = membership.observers.filter(({ number }) => known.get(number)?.role !== "member");
    this.#addObservers(known, observers, self);
    if (self !== undefined) known.delete(self.number);
    this.known = known;
  }

  /**
   * Adds the observers that this replica may have a link with to `known`. A member accepts every observer. An observer accepts
   * only the observers from which it gets commits (its feeders), and those that get commits from it.
   */
  #addObservers(known: Map<MemberNumber, Peer>, observers: readonly Observer[], self: EpochMember | undefined): void {
    const own = observers.find(({ number }) => number === self?.number);
    const followers = own === undefined ? observers : observers.filter(({ feeders }) => feeders.includes(own.number));
    if (own !== undefined) for (const [number, { role }] of known) if (role === "learner") known.delete(number);
    for (const observer of followers) known.set(observer.number, { ...observer, role: "observer" });
    for (const observer of observers)
      if (own?.feeders.includes(observer.number)) known.set(observer.number, { ...observer, role: "feeder" });
    this.hasObservers = followers.some(({ removedAt }) => removedAt === 0);
  }

  roleOf(member: MemberNumber): Peer["role"] | undefined {
    return this.known.get(member)?.role;
  }

  /**
   * Whether any peer gets commits from this replica as a follower, or is about to. An observer counts even while it is
   * disconnected, because it is expected to reconnect.
   */
  get hasFollower(): boolean {
    if (this.hasObservers && this.#epochs.self !== undefined) return true;
    for (const [member, link] of this.linked) {
      const role = this.roleOf(member);
      if (role === "learner" || (role === "member" && !link.runs(this.#epochs.epoch.epoch))) return true;
    }
    return false;
  }

  mayFollow(member: MemberNumber): boolean {
    const role = this.roleOf(member);
    return role === "member" || role === "learner" || role === "observer";
  }

  /**
   * Whether a source of commits is a former member. That is any source that is neither a member of the newest epoch nor an
   * observer that supplies this replica.
   */
  isFormerMember(source: MemberNumber): boolean {
    const role = this.roleOf(source);
    return role !== "member" && role !== "feeder";
  }

  /**
   * Whether connected members with more than f stake are running the newest epoch. At least one of them is then honest, and has
   * the final state of the previous epoch.
   */
  get hasHonestRunner(): boolean {
    const { epoch, fault, members } = this.#epochs.epoch;
    const running = members.filter(({ number }) => this.linked.get(number)?.runs(epoch));
    return running.reduce((sum, { stake }) => sum + stake, 0) > fault.byzantine;
  }

  /** Whether the peer is a member of the newest epoch or of the one before. */
  hadSeat(member: MemberNumber): boolean {
    return (
      this.roleOf(member) === "member" ||
      this.#epochs.previous?.members.some(({ number }) => number === member) === true
    );
  }

  /** Returns the linked peers that know the newest epoch and can supply the commits after `index`, in ascending order. */
  sourcesAfter(index: CommitIndex): readonly MemberNumber[] {
    const { epoch, start } = this.#epochs.epoch;
    const isSource = ([member, { isIgnored, position }]: readonly [MemberNumber, Link]): boolean =>
      (index < start ? this.hadSeat(member) : this.roleOf(member) === "member") &&
      !isIgnored &&
      position.epoch === epoch;
    return [...this.linked]
      .filter(isSource)
      .map(([member]) => member)
      .sort((a, b) => a - b);
  }

  readonly send = (to: MemberNumber, frame: Frame): void => {
    if (this.linked.has(to)) this.#links.send(to, BULK.has(frame.kind) ? "bulk" : "blocks", encodeFrame(frame));
  };

  /**
   * Sends a peer the information about epochs that it has not been sent yet: the epoch certificates that it lacks, the number of
   * this replica's current epoch, and this replica's signature for the end of that epoch, if there is one.
   */
  inform(member: MemberNumber, link: Link, isRunning: boolean): void {
    const { epoch: current, ownSignature } = this.#epochs;
    const { epoch } = current;
    if (link.hasSpoken && link.position.epoch >= link.certificatesSent) {
      const certificates = this.#epochs.from(link.position.epoch, CERTIFICATES_AT_ONCE);
      for (const certificate of certificates) this.send(member, { kind: EPOCH_CERTIFICATE, certificate });
      if (certificates.length > 0) link.certificatesSent = link.position.epoch + certificates.length;
    }
    if (link.stated?.epoch !== epoch || link.stated.isRunning !== isRunning) {
      link.stated = { epoch, isRunning };
      const frame = encodeFrame({ kind: POSITION, epoch, isRunning });
      this.#links.send(member, "blocks", frame);
      this.#links.send(member, "bulk", frame);
    }
    const isCosigner = link.position.epoch === epoch && this.roleOf(member) === "member";
    if (ownSignature !== undefined && isCosigner && link.signatureSent !== epoch) {
      link.signatureSent = epoch;
      this.send(member, { kind: EPOCH_SIGNATURE, epoch, signature: ownSignature });
    }
  }
}

// Forwards the commands and the read barriers of an observer's clients to one upstream peer.
//
//   queued ──► sent ──► answered ──the observer applies the commit──► the client has its answer
//
// Commands keep their order, because the upstream changes only while no request is in flight. A command is sent again only if the
// upstream has refused it and all later commands.
import { type CommitIndex, concatBytes, type MemberNumber, type Millis } from "@quorate/core";
import type { Frame, FrameOf } from "../epochs/frames.ts";
import { CONFIRM, FORWARD, type FORWARDED } from "../frame-kinds.ts";
import type { Loop, Read } from "../ports.ts";
import type { Forwarded } from "../supervisor-interface.ts";

export const SENT_MAX = 4096;
export const REPLY_BYTES_MAX: number = 12 * 1024 * 1024;
/** The size of each piece of a reply, except the last one. */
export const PIECE_BYTES: number = 1024 * 1024;
/**
 * The maximum total size of the replies that wait for their commits. Above this limit, further large replies are dropped, and their
 * outcome is `unknown`.
 */
const ANSWERED_BYTES_MAX = 128 * 1024 * 1024;
/**
 * The size up to which a piece of the reply to a forwarded request is sent without flow control. The observer acknowledges only
 * longer pieces. Short replies need no flow control, because even the maximum number of them (`SENT_MAX`) fits into the send
 * queue of a link.
 */
export const SHORT_BYTES = 1024;
/**
 * The maximum time that a client's request waits at an observer for a peer to which it can be forwarded. After it is forwarded,
 * it waits at most `SENT_MS_MAX` for its answer and its commit.
 */
const QUEUED_MS_MAX: Millis = 3000;
const SENT_MS_MAX: Millis = 10_000;
/**
 * In Byzantine mode, the time after which an observer switches to another peer for forwarding requests, because a Byzantine peer
 * can acknowledge commands and drop them.
 */
const TURN_MS: Millis = 10_000;
/** The memory that a request uses in addition to its command, in bytes. */
const REQUEST_WEIGHT = 64;
/** The maximum time that one iteration of the event loop spends on answering reads. */
const ANSWER_MS_MAX: Millis = 10;
const NO_BYTES = new Uint8Array(0);

interface Request {
  readonly bytes: Uint8Array;
  /** The callback that receives the result if the forwarded request is a command. Undefined if the request is a read barrier. */
  readonly answer: ((result: Forwarded) => void) | undefined;
  readonly reads: Read[];
  /** For a read barrier, the log time that the cluster is asked to advance to; 0 if there is no such request. */
  time: Millis;
  until: Millis;
  isRepeated: boolean;
}

interface ForwarderPorts {
  readonly loop: Loop;
  readonly waitingBytesMax: number;
  upstreams(): readonly MemberNumber[];
  isByzantine(): boolean;
  /** Returns the index of the last applied commit, and whether the next commit is partly applied. */
  applied(): { readonly index: CommitIndex; readonly isPartial: boolean };
  setClock(time: Millis, aheadMs: Millis): void;
  send(to: MemberNumber, frame: Frame): void;
}

export class Forwarder {
  readonly #ports: ForwarderPorts;
  #queued: Request[] = [];
  readonly #sent = new Map<number, Request>();
  #answered: { readonly request: Request; readonly index: CommitIndex; readonly reply: Uint8Array }[] = [];
  #answeredBytes = 0;
  #pieces: Uint8Array[] = [];
  #lastId = 0;
  /** The forwarded requests that the receiving peer has refused, with their ids. They are retried once no request is in flight. */
  readonly #refused: (readonly [number, Request])[] = [];
  /**
   * The id of the newest forwarded command that the cluster may have applied. If a peer refuses a command with a lower id, that
   * command is not sent again, because it could then be applied out of order.
   */
  #takenId = 0;
  #upstream: MemberNumber | undefined;
  /**
   * The round-robin counter that selects the next peer to forward requests to. Different observers start it at different values,
   * which spreads their load.
   */
  turn = 0;
  #turnEndsAt: Millis = 0;
  #isDraining = false;
  waitingBytes = 0;
  wakeAt: Millis = Number.POSITIVE_INFINITY;

  constructor(ports: ForwarderPorts) {
    this.#ports = ports;
  }

  forward(bytes: Uint8Array, answer: (result: Forwarded) => void): void {
    if (this.waitingBytes >= this.#ports.waitingBytesMax) answer({ kind: "overloaded" });
    else this.#add(bytes, answer);
  }

  read(read: Read): void {
    this.#barrier().reads.push(read);
  }

  advanceTime(until: Millis): void {
    const barrier = this.#barrier();
    barrier.time = Math.max(barrier.time, Math.ceil(until));
  }

  received(from: MemberNumber, { aheadMs, bytes, id, index, outcome, time }: FrameOf<typeof FORWARDED>): void {
    if (bytes.length > SHORT_BYTES) this.#ports.send(from, { kind: CONFIRM, size: bytes.length });
    const request = from === this.#upstream ? this.#sent.get(id) : undefined;
    if (request === undefined) return;
    this.#pieces.push(bytes);
    if (outcome === "more") {
      if (bytes.length !== PIECE_BYTES || bytes.length * this.#pieces.length > REPLY_BYTES_MAX) this.linkDown(from);
      return;
    }
    const reply = concatBytes(this.#pieces.splice(0));
    this.#sent.delete(id);
    this.#isDraining ||= outcome === "refused";
    if (outcome === "done" || outcome === "unknown") this.#taken(id, request);
    if (outcome === "refused" && !request.isRepeated) this.#refused.push([id, request]);
    else if (outcome !== "done") this.#finish(request, { kind: outcome });
    else if (reply.length > SHORT_BYTES && this.#answeredBytes >= ANSWERED_BYTES_MAX)
      this.#finish(request, { kind: "unknown" });
    else {
      this.#ports.setClock(time, aheadMs);
      this.#answered.push({ request, index, reply });
      this.#answeredBytes += reply.length;
    }
  }

  /**
   * Handles the loss of the link to the peer to which the observer forwards requests. Commands in flight fail with the outcome
   * `unknown`, because they may have been applied. Read barriers are queued again.
   */
  linkDown(peer: MemberNumber): void {
    if (peer !== this.#upstream) return;
    const sent = [...this.#sent.values()];
    for (const [id, request] of this.#sent) this.#taken(id, request);
    this.#sent.clear();
    this.#pieces = [];
    this.#isDraining = true;
    this.#queued = [...sent.filter(({ answer }) => answer === undefined), ...this.#queued];
    for (const request of sent) if (request.answer !== undefined) this.#finish(request, { kind: "unknown" });
  }

  stop(): void {
    if (this.#upstream !== undefined) this.linkDown(this.#upstream);
    for (const [, request] of this.#refused.splice(0)) this.#finish(request, { kind: "refused" });
    this.#answeredBytes = 0;
    for (const { request } of this.#answered.splice(0)) this.#finish(request, { kind: "unknown" });
    for (const request of this.#queued.splice(0)) this.#finish(request, { kind: "refused" });
  }

  run(now: Millis): void {
    const isBusy = this.#deliver(now);
    if (now >= (this.#oldestSent?.until ?? Number.POSITIVE_INFINITY)) this.linkDown(this.#upstream!);
    if (this.#refused.length > 0 && this.#sent.size === 0) this.#repeat(now);
    while (now >= (this.#queued[0]?.until ?? Number.POSITIVE_INFINITY))
      this.#finish(this.#queued.shift()!, { kind: "refused" });
    if (this.#queued.length > 0) this.#sendQueued(now);
    const oldest = [this.#queued[0], this.#oldestSent, this.#answered[0]?.request];
    this.wakeAt = isBusy ? now : Math.min(...oldest.map((request) => request?.until ?? Number.POSITIVE_INFINITY));
  }

  get #oldestSent(): Request | undefined {
    return this.#sent.values().next().value;
  }

  #taken(id: number, { answer }: Request): void {
    if (answer !== undefined) this.#takenId = Math.max(this.#takenId, id);
  }

  /**
   * Queues the forwarded requests that a peer has refused, so that they are sent to another peer. A peer refuses requests while
   * it stops or leaves the cluster. A refused command fails instead if the cluster may already have applied a later command of
   * this observer, because the two would then be applied out of order.
   */
  #repeat(now: Millis): void {
    const refused = this.#refused.splice(0).sort(([a], [b]) => a - b);
    const takenId = this.#takenId;
    const isOvertaken = ([id, { answer }]: (typeof refused)[number]): boolean => id < takenId && answer !== undefined;
    const again = refused.filter((each) => !isOvertaken(each)).map(([, request]) => request);
    for (const request of again) Object.assign(request, { isRepeated: true, until: now + QUEUED_MS_MAX });
    this.#queued = again.concat(this.#queued);
    for (const [, request] of refused.filter(isOvertaken)) this.#finish(request, { kind: "refused" });
  }

  #barrier(): Request {
    const last = this.#queued.at(-1);
    return last !== undefined && last.answer === undefined && !last.isRepeated ? last : this.#add(NO_BYTES, undefined);
  }

  #add(bytes: Uint8Array, answer: Request["answer"]): Request {
    const until = this.#ports.loop.now() + QUEUED_MS_MAX;
    const request = { bytes, answer, reads: [], time: 0, until, isRepeated: false };
    this.waitingBytes += REQUEST_WEIGHT + bytes.length;
    this.#queued.push(request);
    return request;
  }

  #sendQueued(now: Millis): void {
    const upstreams = this.#ports.upstreams();
    this.#isDraining ||= now >= this.#turnEndsAt && this.#ports.isByzantine();
    if (this.#isDraining || !upstreams.includes(this.#upstream!)) {
      if (this.#sent.size > 0 || upstreams.length === 0) return;
      const others = upstreams.length > 1 ? upstreams.filter((peer) => peer !== this.#upstream) : upstreams;
      this.#upstream = others[this.turn++ % others.length];
      this.#turnEndsAt = now + TURN_MS;
      this.#isDraining = false;
    }
    for (const request of this.#queued.splice(0, SENT_MAX - this.#sent.size)) {
      request.until = now + SENT_MS_MAX;
      this.#sent.set(++this.#lastId, request);
      this.#ports.send(this.#upstream!, { kind: FORWARD, id: this.#lastId, until: request.time, bytes: request.bytes });
    }
  }

  /**
   * Delivers the results of forwarded requests to their clients. Each result comes with the index of a commit, and is delivered
   * once the observer has applied that commit. Returns true if time ran out, and reads are left for the next iteration.
   */
  #deliver(now: Millis): boolean {
    const { applied, loop } = this.#ports;
    for (let next = this.#answered[0]; next !== undefined; next = this.#answered[0]) {
      const { index, reply, request } = next;
      const isApplied = applied().index >= index && !(applied().isPartial && request.reads.length > 0);
      if (!isApplied && now < request.until) return false;
      while (isApplied && request.reads.length > 0) {
        if (loop.now() >= now + ANSWER_MS_MAX) return true;
        request.reads.shift()!.ready();
      }
      this.#answered.shift();
      this.#answeredBytes -= reply.length;
      this.#isDraining ||= !isApplied;
      this.#finish(request, isApplied ? { kind: "done", index, reply } : { kind: "unknown" });
    }
    return false;
  }

  #finish({ answer, bytes, reads }: Request, result: Forwarded): void {
    this.waitingBytes -= REQUEST_WEIGHT + bytes.length;
    answer?.(result);
    for (const read of reads) read.fail();
  }
}

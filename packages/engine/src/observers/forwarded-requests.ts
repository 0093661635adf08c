// Executes the commands and read barriers that observers forward. This runs on a member, and on a feeder, which forwards them
// again.
//
// A replica that is behind may not know yet that an observer is removed. So commands wait for a barrier unless the state is
// recent. Large replies wait until the observer has confirmed the earlier ones, because a link closes if too many bytes wait on
// it.
import type { CommitIndex, MemberNumber } from "@quorate/core";
import type { FrameOf } from "../epochs/frames.ts";
import type { Peers } from "../epochs/peers.ts";
import { type FORWARD, FORWARDED } from "../frame-kinds.ts";
import type { Forwarded, Supervisor, SupervisorPorts } from "../supervisor-interface.ts";
import { PIECE_BYTES, REPLY_BYTES_MAX, SENT_MAX, SHORT_BYTES } from "./forwarder.ts";

const UNCONFIRMED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The maximum total size of the unsent replies to all observers. Above this limit, further large replies are dropped, and their
 * outcome is `unknown`.
 */
const UNSENT_BYTES_MAX = 128 * 1024 * 1024;
/**
 * The most by which an observer's request may advance log time beyond this replica's clock. Requests for a later time are capped,
 * because the observer's clock may be ahead.
 */
const AHEAD_MS_MAX = 1000;
const NO_BYTES = new Uint8Array(0);

interface ForwardingPorts extends Pick<SupervisorPorts, "execute"> {
  readonly peers: Peers;
  readonly replica: Pick<Supervisor, "advanceTime" | "aheadMs" | "read" | "time">;
  readonly waitingBytesMax: number;
  /** Returns the index of the last applied commit. */
  index(): CommitIndex;
  /** Whether the replicated state lists the peer as an observer, and that observer has not been removed. */
  isObserver(peer: MemberNumber): boolean;
  /**
   * Whether this replica's state is at most a few seconds out of date. If not, a command that an observer has forwarded first
   * waits for a read barrier, because an old state may not show that this observer has been removed from the cluster.
   */
  isRecent(): boolean;
  /** Called after frames were queued for an observer. Schedules the iteration of the event loop that sends them. */
  sent(): void;
}

/** The state of the requests that one observer has forwarded over its current link. */
interface Requests {
  /** The number of requests that have no result yet. */
  open: number;
  readonly unsent: FrameOf<typeof FORWARDED>[];
  unconfirmedBytes: number;
}

interface Command {
  readonly from: MemberNumber;
  readonly bytes: Uint8Array;
  answer(result: Forwarded): void;
}

export class ForwardedRequests {
  readonly #ports: ForwardingPorts;
  readonly #requests = new Map<MemberNumber, Requests>();
  #unsentBytes = 0;
  /**
   * The commands that observers have forwarded, and that this member holds back until a read barrier completes. The member then
   * knows whether one of these observers has been removed in the meantime.
   */
  #held: { readonly commands: Command[]; bytes: number } | undefined;

  constructor(ports: ForwardingPorts) {
    this.#ports = ports;
  }

  requested(from: MemberNumber, { bytes, id, until }: FrameOf<typeof FORWARD>): void {
    const { index, isObserver, replica } = this.#ports;
    const requests = this.#requests.get(from) ?? { open: 0, unsent: [], unconfirmedBytes: 0 };
    this.#requests.set(from, requests);
    // An observer that does not confirm its replies would fill the memory with further ones.
    if (requests.unsent.length > 2 * SENT_MAX) return;
    const answer = (result: Forwarded): void => {
      requests.open -= 1;
      // After a restart, the observer uses the same ids again.
      if (this.#requests.get(from) === requests) this.#answer(from, requests, id, result);
    };
    if (++requests.open > SENT_MAX) answer({ kind: "overloaded" });
    else if (!isObserver(from)) answer({ kind: "refused" });
    else if (bytes.length > 0) this.#run({ from, bytes, answer });
    else {
      if (until > 0) replica.advanceTime(Math.min(until, replica.time + AHEAD_MS_MAX));
      replica.read({
        ready: () => answer({ kind: "done", index: index(), reply: NO_BYTES }),
        fail: () => answer({ kind: "refused" }),
      });
    }
  }

  confirmed(from: MemberNumber, bytes: number): void {
    const requests = this.#requests.get(from);
    if (requests === undefined) return;
    requests.unconfirmedBytes -= bytes;
    this.#send(from, requests);
  }

  linkDown(peer: MemberNumber): void {
    for (const { bytes } of this.#requests.get(peer)?.unsent ?? []) this.#unsentBytes -= bytes.length;
    this.#requests.delete(peer);
  }

  #run(command: Command): void {
    const { execute, isRecent, replica, waitingBytesMax } = this.#ports;
    const held = this.#held;
    if (held === undefined && isRecent()) execute(command.bytes, command.answer, command.from);
    else if (held === undefined) {
      this.#held = { commands: [command], bytes: command.bytes.length };
      replica.read({ ready: () => this.#release(true), fail: () => this.#release(false) });
    } else if (held.bytes >= waitingBytesMax) command.answer({ kind: "overloaded" });
    else {
      held.commands.push(command);
      held.bytes += command.bytes.length;
    }
  }

  #release(isUpToDate: boolean): void {
    const { execute, isObserver } = this.#ports;
    const { commands } = this.#held!;
    this.#held = undefined;
    for (const { answer, bytes, from } of commands) {
      if (isUpToDate && isObserver(from)) execute(bytes, answer, from);
      else answer({ kind: "refused" });
    }
  }

  #answer(to: MemberNumber, requests: Requests, id: number, result: Forwarded): void {
    const { replica } = this.#ports;
    const bytesMax = this.#unsentBytes < UNSENT_BYTES_MAX ? REPLY_BYTES_MAX : SHORT_BYTES;
    const isSendable = result.kind === "done" && result.reply.length <= bytesMax;
    const { index, reply } = isSendable ? result : { index: 0, reply: NO_BYTES };
    const last = result.kind === "done" && !isSendable ? "unknown" : result.kind;
    const common = { kind: FORWARDED, id, index, time: whole(replica.time), aheadMs: whole(replica.aheadMs) } as const;
    for (let at = 0; at === 0 || at < reply.length; at += PIECE_BYTES) {
      const outcome = at + PIECE_BYTES < reply.length ? "more" : last;
      requests.unsent.push({ ...common, outcome, bytes: reply.subarray(at, at + PIECE_BYTES) });
    }
    this.#unsentBytes += reply.length;
    this.#send(to, requests);
  }

  #send(to: MemberNumber, requests: Requests): void {
    const { peers, sent } = this.#ports;
    while (requests.unsent.length > 0 && requests.unconfirmedBytes < UNCONFIRMED_BYTES_MAX) {
      const frame = requests.unsent.shift()!;
      this.#unsentBytes -= frame.bytes.length;
      if (frame.bytes.length > SHORT_BYTES) requests.unconfirmedBytes += frame.bytes.length;
      peers.send(to, frame);
    }
    sent();
  }
}

const whole = (ms: number): number => Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(ms)));

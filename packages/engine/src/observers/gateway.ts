// Runs what observers forward: on a member, and on a feeder, which forwards it again.
import type { CommitIndex, MemberNumber } from "@quorate/core";
import { type FORWARD, FORWARDED, type FrameOf } from "../epochs/frames.ts";
import type { Link, Peers } from "../epochs/peers.ts";
import type { Forwarded, Supervisor, SupervisorPorts } from "../supervisor-interface.ts";
import { REPLY_BYTES_MAX, SENT_MAX } from "./forwarder.ts";

const PIECE_BYTES = 1024 * 1024;
/** The clock of an observer may be ahead. */
const AHEAD_MS_MAX = 1000;
const NO_BYTES = new Uint8Array(0);

interface GatewayPorts extends Pick<SupervisorPorts, "execute"> {
  readonly peers: Peers;
  readonly replica: Pick<Supervisor, "advanceTime" | "aheadMs" | "read" | "time">;
  /** The last applied commit. */
  index(): CommitIndex;
  /** Plans the turn that writes the frames. */
  sent(): void;
}

export class Gateway {
  readonly #ports: GatewayPorts;
  /** The requests of each link that have no answer. */
  readonly #open = new WeakMap<Link, { count: number }>();

  constructor(ports: GatewayPorts) {
    this.#ports = ports;
  }

  requested(from: MemberNumber, link: Link, { bytes, id, until }: FrameOf<typeof FORWARD>, isAllowed: boolean): void {
    const { execute, index, peers, replica } = this.#ports;
    const open = this.#open.get(link) ?? { count: 0 };
    this.#open.set(link, open);
    const answer = (result: Forwarded): void => {
      open.count -= 1;
      // After a restart, the observer uses the same ids again.
      if (peers.linked.get(from) === link) this.#send(from, id, result);
    };
    if (++open.count > SENT_MAX) answer({ kind: "overloaded" });
    else if (!isAllowed) answer({ kind: "refused" });
    else if (bytes.length > 0) execute(bytes, answer);
    else {
      if (until > 0) replica.advanceTime(Math.min(until, replica.time + AHEAD_MS_MAX));
      replica.read({
        ready: () => answer({ kind: "done", index: index(), reply: NO_BYTES }),
        fail: () => answer({ kind: "refused" }),
      });
    }
  }

  #send(to: MemberNumber, id: number, result: Forwarded): void {
    const { peers, replica, sent } = this.#ports;
    const isSendable = result.kind === "done" && result.reply.length <= REPLY_BYTES_MAX;
    const { index, reply } = isSendable ? result : { index: 0, reply: NO_BYTES };
    const last = result.kind === "done" && !isSendable ? "unknown" : result.kind;
    const common = { kind: FORWARDED, id, index, time: whole(replica.time), aheadMs: whole(replica.aheadMs) } as const;
    for (let at = 0; at === 0 || at < reply.length; at += PIECE_BYTES) {
      const outcome = at + PIECE_BYTES < reply.length ? "more" : last;
      peers.send(to, { ...common, outcome, bytes: reply.subarray(at, at + PIECE_BYTES) });
    }
    sent();
  }
}

const whole = (ms: number): number => Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(ms)));

// A script that sends frames on behalf of a faulty member, and chooses the snapshots that a lagging member gets from it.
import type { Millis, Round } from "@quorate/core";
import {
  BLOCK_KIND,
  decodeFrame,
  decodeMessage,
  encodeFrame,
  encodeMessage,
  FOLLOW,
  GONE,
  HEADS,
  isSupervisorFrame,
  type Message,
  NO_OFFER,
  SYNC_DONE,
  WANT,
} from "@quorate/engine/internals";
import { type OfferedState, ScriptedSource, Stall } from "../../adversary/scripted-source.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { toyKey } from "../../world/toy-crypto.ts";

export const FAULTY = 0;
export const VICTIM = 3;
export const REPORT_EVERY_MS: Millis = 100;

interface Supply {
  /** The round up to which the faulty member claims to have blocks. */
  readonly round: Round;
  /** The member that receives the snapshots. Default: `VICTIM`. */
  readonly victim?: number;
  /** The delay with which the faulty member sends each page of a snapshot's manifest, and each answer with chunks. Default: 0. */
  readonly stallMs?: Millis;
  choose(): OfferedState | undefined;
  /**
   * Returns whether the faulty member ignores a request for blocks. If it returns false or is not set, the member answers that it
   * has deleted those blocks.
   */
  stalls?(): boolean;
}

/**
 * Makes the faulty member offer the snapshots that `supply.choose` returns to the attacked member. All frames that the faulty
 * member's own replica sends or would receive are dropped. Returns a function that makes the member honest again.
 */
export function supplySnapshots(run: ScenarioRun, supply: Supply): () => void {
  const { choose, round, stallMs = 0, stalls, victim = VICTIM } = supply;
  const { committee, events, network, replicas } = run.world;
  const own = new WeakSet<Uint8Array>();
  let isFaulty = true;
  // In crash mode, the victim trusts the faulty member's claim alone, so the check of targets would fail.
  run.recorder.transfers.checksTargets = committee.fault.byzantine > 0;
  const source = new ScriptedSource(choose);
  const stall = new Stall(events, stallMs);
  const send = (bytes: Uint8Array): void => {
    own.add(bytes);
    network.send(FAULTY, victim, "blocks", bytes);
  };
  const answer = (request: Message | undefined): void => {
    if (request?.kind === WANT && stalls?.() !== true)
      send(encodeMessage({ kind: SYNC_DONE, outcome: GONE, position: 0 }));
  };
  const report = (): void => {
    if (!isFaulty) return;
    const clocks = { wall: replicas[FAULTY]!.clock.wall, count: 0, majority: { wall: 0, count: 0 } };
    const times = { ...clocks, sentAt: run.now, echo: 1, heldMs: 0 };
    const rounds = committee.members.map((_, author) => (author === victim ? 0 : round));
    send(
      encodeMessage({
        kind: HEADS,
        rounds,
        trips: rounds.map(() => 0),
        voter: { canVote: true, backlogMs: 0 },
        ...times,
        counters: {
          appliedIndex: 0,
          counterDecidedAt: 0,
          lacksCounts: false,
          isStuck: false,
          skipCount: 0,
        },
        digestIndex: 0,
        digest: "",
      }),
    );
    run.after(REPORT_EVERY_MS, report);
  };
  network.tamper = (bytes, from, to) => {
    if ((from !== FAULTY && to !== FAULTY) || own.has(bytes)) return bytes;
    if (from !== victim || bytes[0] === BLOCK_KIND) return undefined;
    if (isSupervisorFrame(bytes)) {
      const request = decodeFrame(bytes);
      if (request?.kind === FOLLOW) send(encodeFrame({ kind: NO_OFFER, id: request.id, isGone: true, ageMs: 0 }));
      const frame = source.answer(victim, request, toyKey(FAULTY, 0), 0);
      if (frame !== undefined) stall.pass(encodeFrame(frame), send);
    } else answer(decodeMessage(bytes, committee.members.length));
    return undefined;
  };
  report();
  return () => {
    isFaulty = false;
    network.tamper = (bytes) => bytes;
    // New links repeat the positions and the certificates that were dropped.
    for (const { self } of replicas)
      if (self !== FAULTY) for (const isBlocked of [true, false]) network.block(FAULTY, self, isBlocked);
  };
}

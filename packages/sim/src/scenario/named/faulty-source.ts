// A script speaks for a faulty member, and chooses the snapshots that a member which is behind gets from it.
import type { Millis, Round } from "@quorate/core";
import {
  BLOCK_KIND,
  decodeFrame,
  decodeMessage,
  END,
  encodeFrame,
  encodeMessage,
  GONE,
  HEADS,
  isSupervisorFrame,
  type Message,
  WANT,
} from "@quorate/engine/internals";
import { type OfferedState, ScriptedSource } from "../../adversary/scripted-source.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { toyKey } from "../../world/toy-crypto.ts";

export const FAULTY = 0;
export const VICTIM = 3;
export const REPORT_EVERY_MS: Millis = 100;

interface Supply {
  /** The faulty member reports blocks of this round. */
  readonly round: Round;
  choose(): OfferedState | undefined;
  /** Whether the member leaves a request for blocks without an answer. Otherwise it says that they are deleted. */
  stalls?(): boolean;
}

/** Drops all frames of the faulty member's runtime. Returns a function that makes the member honest again. */
export function supplySnapshots(run: ScenarioRun, { choose, round, stalls }: Supply): () => void {
  const { committee, network, replicas } = run.world;
  const own = new WeakSet<Uint8Array>();
  let isFaulty = true;
  const source = new ScriptedSource(choose);
  const send = (bytes: Uint8Array): void => {
    own.add(bytes);
    network.send(FAULTY, VICTIM, "blocks", bytes);
  };
  const answer = (request: Message | undefined): void => {
    if (request?.kind === WANT && stalls?.() !== true) send(encodeMessage({ kind: END, outcome: GONE, position: 0 }));
  };
  const report = (): void => {
    if (!isFaulty) return;
    const clocks = { wall: replicas[FAULTY]!.clock.wall, count: 0, majority: { wall: 0, count: 0 } };
    const times = { ...clocks, sentAt: run.now, echo: 1, heldMs: 0 };
    const rounds = committee.members.map((_, author) => (author === VICTIM ? 0 : round));
    send(encodeMessage({ kind: HEADS, rounds, ...times, checkpoint: 0, digest: "" }));
    run.after(REPORT_EVERY_MS, report);
  };
  network.tamper = (bytes, from, to) => {
    if ((from !== FAULTY && to !== FAULTY) || own.has(bytes)) return bytes;
    if (from !== VICTIM || bytes[0] === BLOCK_KIND) return undefined;
    if (isSupervisorFrame(bytes)) {
      const frame = source.answer(VICTIM, decodeFrame(bytes), toyKey(FAULTY, 0), 0);
      if (frame !== undefined) send(encodeFrame(frame));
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

// Raft and Quorate under the same network and clients, while one member crashes.
import { useMemo } from "preact/hooks";
import { Latencies } from "../drawing/latencies.tsx";
import { Ring } from "../drawing/ring.tsx";
import { t } from "../preferences.ts";
import { Player } from "../simulation/player.ts";
import { Raft } from "../simulation/raft.ts";
import { Run } from "../simulation/run.ts";
import type { Simulation } from "../simulation/scene.ts";
import { Acknowledged, usePlaying } from "./simulated-cluster.tsx";

const MEMBERS = 5;
const CRASH_AT = 1_500;
const START_MS = 1_000;
const END_MS = 3_500;
const SURROUNDINGS = { seed: 11, delayMs: 25, clients: MEMBERS };

export function LeaderComparison() {
  const players = useMemo(() => {
    const options = { start: START_MS, end: END_MS };
    const raft = new Player<Simulation>(runRaft, options);
    const run = new Player<Simulation>(runQuorate, options);
    return [raft, run] as const;
  }, []);
  usePlaying(players);
  const restart = () => {
    for (const player of players) {
      player.seek(START_MS);
      player.play();
    }
  };
  const names = [t("Raft, with a leader", "Raft（有领导者）"), t("Quorate, without a leader", "Quorate（无领导者）")];
  return (
    <div class="figure">
      <div class="pair">
        {players.map((player, at) => (
          <Side key={names[at]} player={player} name={names[at]!} />
        ))}
      </div>
      <div class="buttons">
        <button type="button" onClick={restart}>
          {t("Play again", "重新播放")}
        </button>
      </div>
    </div>
  );
}

function Side({ name, player }: { readonly name: string; readonly player: Player<Simulation> }) {
  const current = () => {
    player.time.value;
    return player.simulation.value;
  };
  return (
    <section>
      <h3>{name}</h3>
      <Ring height={230} simulation={current} />
      <p class="buttons">
        <Acknowledged player={player} /> <LongestPause player={player} />
      </p>
      <Latencies
        height={120}
        simulation={current}
        fromMs={START_MS}
        spanMs={END_MS - START_MS}
        marks={[{ at: CRASH_AT, text: t("one member crashes", "一个成员宕机") }]}
      />
    </section>
  );
}

/** Shows the longest time without any acknowledged write since the member crashed. */
function LongestPause({ player }: { readonly player: Player<Simulation> }) {
  player.time.value;
  const { now, results } = player.simulation.value;
  const pause = longestPause(
    results.flatMap(({ doneAt, isAcknowledged }) => (isAcknowledged ? [doneAt] : [])),
    now,
  );
  return now < CRASH_AT ? null : (
    <output>{t(`longest pause ${Math.round(pause)} ms`, `最长停顿 ${Math.round(pause)} 毫秒`)}</output>
  );
}

export function longestPause(times: readonly number[], now: number): number {
  const after = [...times.filter((time) => time > CRASH_AT), now];
  let last = times.findLast((time) => time <= CRASH_AT) ?? CRASH_AT;
  let longest = 0;
  for (const time of after) {
    longest = Math.max(longest, time - last);
    last = time;
  }
  return longest;
}

/** Simulates a Raft cluster up to `time`. Its leader crashes at `CRASH_AT`. */
export function runRaft(time: number): Raft {
  const raft = new Raft({ ...SURROUNDINGS, members: MEMBERS });
  raft.runUntil(Math.min(time, CRASH_AT));
  raft.events.at(CRASH_AT, () => (raft.leader ?? raft.replicas[0]!).crash());
  raft.runUntil(time);
  return raft;
}

/**
 * Simulates a Quorate cluster up to `time`. The first member crashes at `CRASH_AT`; the choice does not matter, because all
 * members are equal.
 */
export function runQuorate(time: number): Run {
  const stakes = Array.from({ length: MEMBERS }, () => 1);
  const run = new Run({ ...SURROUNDINGS, stakes, fault: { byzantine: 0, crash: 2 } }, [
    { kind: "crash", member: 0, at: CRASH_AT },
  ]);
  run.runUntil(time);
  return run;
}

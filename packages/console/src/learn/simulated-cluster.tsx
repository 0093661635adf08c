// A simulated cluster in a lesson: it plays by itself, and one button breaks or repairs it.
import { useSignal } from "@preact/signals";
import { createCommittee } from "@quorate/core";
import { useEffect, useMemo } from "preact/hooks";
import { Latencies } from "../drawing/latencies.tsx";
import { Ring } from "../drawing/ring.tsx";
import { t } from "../preferences.ts";
import { memberName } from "../simulation/cluster.ts";
import { Player } from "../simulation/player.ts";
import { type Action, Run } from "../simulation/run.ts";
import type { Simulation } from "../simulation/scene.ts";

interface SimulatedProps {
  readonly members: number;
  /** Whether there is one more replica that can join. Its name is the letter after those of the members. */
  readonly hasSpare?: boolean;
  /** The buttons below the cluster. A click performs all actions of its button at the same time. */
  readonly buttons: readonly { readonly text: string; readonly actions: readonly Pick<Action, "kind" | "member">[] }[];
}

const START_MS = 500;
const END_MS = 60_000;
const SPAN_MS = 3_000;
const SPEED = 0.15;

export function LessonCluster({ buttons, hasSpare = false, members }: SimulatedProps) {
  const done = useSignal<readonly Action[]>([]);
  const { act, player } = useMemo(() => {
    const player = new Player(
      (time) => {
        const run = new Run(
          {
            seed: 5,
            stakes: Array.from({ length: members }, () => 1),
            fault: { byzantine: 0, crash: Math.floor((members - 1) / 2) },
            delayMs: 25,
            clients: members,
            spares: Number(hasSpare),
          },
          done.peek(),
        );
        run.runUntil(time);
        return run;
      },
      { start: START_MS, end: END_MS },
    );
    const act = (wanted: readonly Pick<Action, "kind" | "member">[]) => {
      const at = Math.floor(player.time.value) + 1;
      done.value = [...done.value, ...wanted.map((action) => ({ ...action, at }))];
      player.simulation.value.schedule(done.value);
      player.seek(at);
      player.play();
    };
    return { act, player };
  }, [members]);
  usePlaying([player]);
  const current = () => {
    player.time.value;
    return player.simulation.value;
  };
  const marks = done.value.map(({ at }) => ({ at, text: "" }));
  const isAdded = done.value.some(({ kind }) => kind === "add");
  return (
    <div class="figure">
      <Ring height={280} simulation={current} />
      <div class="buttons">
        {buttons.map(({ actions, text }) => (
          <button key={text} type="button" disabled={isAdded} onClick={() => act(actions)}>
            {text}
          </button>
        ))}
        <Acknowledged player={player} />
        {hasSpare && <Membership player={player} />}
      </div>
      <Latencies height={120} simulation={current} spanMs={SPAN_MS} marks={marks} />
    </div>
  );
}

function Membership({ player }: { readonly player: Player<Run> }) {
  player.time.value;
  const { cluster, members } = player.simulation.value;
  const { epoch } = cluster;
  const { quorum, total } = createCommittee(epoch).thresholds;
  const learner = members.find(({ isLearner }) => isLearner)?.name;
  return (
    <output>
      {t(
        `Epoch ${epoch.epoch}: a quorum is ${quorum} of ${total}.`,
        `纪元 ${epoch.epoch}：法定多数为 ${quorum}/${total}。`,
      )}
      {learner !== undefined && t(` ${learner} catches up.`, `${learner} 正在追赶。`)}
    </output>
  );
}

/** A Preact hook that plays the simulations while the calling component is on the page. */
export function usePlaying(players: readonly Player<Simulation>[]): void {
  useEffect(() => {
    for (const player of players) {
      player.speed.value = SPEED;
      player.play();
    }
    return () => {
      for (const player of players) player.pause();
    };
  }, players as unknown[]);
}

export function Acknowledged({ player }: { readonly player: Player<Simulation> }) {
  player.time.value;
  const { results } = player.simulation.value;
  const count = results.reduce((sum, { isAcknowledged }) => sum + Number(isAcknowledged), 0);
  return <output>{t(`${count} writes acknowledged`, `已确认 ${count} 次写入`)}</output>;
}

/** Returns two buttons for a simulated cluster: one crashes the given members, and the other starts them again. */
export function crashButtons(...members: readonly number[]): SimulatedProps["buttons"] {
  const names = members.map(memberName).join(", ");
  const all = (kind: Action["kind"]) => members.map((member) => ({ kind, member }));
  return [
    { text: t(`Crash ${names}`, `让 ${names} 崩溃`), actions: all("crash") },
    { text: t(`Start ${names}`, `启动 ${names}`), actions: all("start") },
  ];
}

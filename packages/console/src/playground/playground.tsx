// The playground: a whole cluster in the page. The URL holds the settings and all actions, so a link shows the same run.
import { computed, signal } from "@preact/signals";
import { createCommittee } from "@quorate/core";
import { stretchOf } from "@quorate/engine";
import { useEffect, useMemo } from "preact/hooks";
import { BlockGraph, type ChosenSlot } from "../drawing/block-graph.tsx";
import { ExplainSlot } from "../drawing/explain-slot.tsx";
import { Latencies } from "../drawing/latencies.tsx";
import { Ring } from "../drawing/ring.tsx";
import { t } from "../preferences.ts";
import { navigations, query, replaceQuery } from "../route.ts";
import { memberName } from "../simulation/cluster.ts";
import { parseRun, printRun } from "../simulation/link.ts";
import { Player } from "../simulation/player.ts";
import { type Action, Run, type RunSettings } from "../simulation/run.ts";
import { Controls } from "./controls.tsx";
import { Members } from "./members.tsx";
import { Settings } from "./settings.tsx";
import { Writes } from "./writes.tsx";

const START_MS = 400;
const END_MS = 120_000;
const SHOWN_ROUNDS = 60;
const SPAN_MS = 4_000;

const slot = signal<ChosenSlot | undefined>(undefined);

/** The handle through which the playground's components control the simulated run: its player, its actions and its settings. */
export interface Conductor {
  readonly player: Player<Run>;
  act(kind: Action["kind"], member: number, text?: string): void;
  change(settings: Partial<RunSettings>): void;
}

export default function Playground() {
  const conductor = useMemo(createConductor, [navigations.value]);
  const { player } = conductor;
  useEffect(() => {
    player.play();
    return () => player.pause();
  }, [player]);
  const run = player.simulation.value;
  // The page is drawn again when the epoch changes.
  useMemo(() => computed(() => player.time.value && player.simulation.value.cluster.epoch.epoch), [player]).value;
  const { epoch } = run.cluster;
  const { thresholds } = createCommittee(epoch);
  const names = epoch.members.map(({ number }) => memberName(number));
  const current = () => {
    player.time.value;
    return player.simulation.value;
  };
  const marks = run.actions
    .filter(({ kind }) => kind !== "write")
    .map(({ at, kind, member }) => ({ at, text: `${memberName(member)} ${nameOfAction(kind)}` }));
  return (
    <>
      <h1>{t("Playground", "演练场")}</h1>
      <p class="soft lead">
        {t(
          "A whole cluster runs in this page: the code of the replicas, with a simulated network and simulated disks. Break it.",
          "整个集群运行在此页面中：与副本相同的代码，配以模拟的网络和磁盘。尽管破坏它。",
        )}
      </p>
      <Controls player={player} end={END_MS} />
      <div class="stage">
        <section class="card">
          <Ring height={330} simulation={current} />
          <Members conductor={conductor} />
          <Writes conductor={conductor} />
        </section>
        <section class="card">
          <h2>{t("Agreement", "达成一致")}</h2>
          <BlockGraph
            names={names}
            rounds={() => graphOf(current())}
            window={epoch.window}
            chosen={slot.value}
            onChoose={(chosen) => (slot.value = chosen)}
          />
          <SlotText
            player={player}
            names={names}
            quorum={thresholds.quorum}
            total={thresholds.total}
            window={epoch.window}
          />
          <h2>{t("How long clients wait", "客户端等待时间")}</h2>
          <Latencies height={130} simulation={current} spanMs={SPAN_MS} marks={marks} />
        </section>
      </div>
      <Settings conductor={conductor} />
    </>
  );
}

const graphOf = (run: Run) => run.graph(stretchOf(run.cluster.epoch) * SHOWN_ROUNDS);

interface SlotTextProps {
  readonly player: Player<Run>;
  readonly names: readonly string[];
  readonly quorum: number;
  readonly total: number;
  readonly window: number;
}

function SlotText({ player, ...facts }: SlotTextProps) {
  if (slot.value !== undefined) player.time.value;
  const rounds = slot.value === undefined ? [] : graphOf(player.simulation.value);
  return <ExplainSlot slot={slot.value} rounds={rounds} {...facts} />;
}

export function nameOfAction(kind: Action["kind"]): string {
  return {
    crash: t("crashes", "崩溃"),
    start: t("starts", "启动"),
    erase: t("starts without its disk", "丢失磁盘后启动"),
    cut: t("changes sides", "换到另一侧"),
    slow: t("disk speed changes", "磁盘速度改变"),
    add: t("joins", "加入"),
    remove: t("is removed", "被移除"),
    write: t("writes", "写入"),
  }[kind];
}

function createConductor(): Conductor {
  let { actions, settings } = parseRun(query.peek());
  const create = (time: number): Run => {
    const run = new Run(settings, actions);
    run.runUntil(time);
    return run;
  };
  const player = new Player(create, { start: Math.max(START_MS, actions.at(-1)?.at ?? 0), end: END_MS });
  const keepLink = () => replaceQuery(printRun(settings, actions));
  return {
    player,
    act(kind, member, text) {
      const at = Math.floor(player.time.value) + 1;
      // An action in the past replaces all later actions.
      actions = [
        ...actions.filter((each) => each.at < at),
        { kind, member, at, ...(text === undefined ? {} : { text }) },
      ];
      player.simulation.value.schedule(actions);
      player.seek(at);
      keepLink();
    },
    change(changed) {
      settings = { ...settings, ...changed };
      if (changed.stakes !== undefined) actions = [];
      player.reset(START_MS);
      keepLink();
    },
  };
}

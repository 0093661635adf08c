// The block graph of the live cluster, as the serving replica sees it.
import { signal } from "@preact/signals";
import type { GraphReport, GraphRound } from "@quorate/client/api";
import { ROUND_MS } from "@quorate/core";
import { useEffect } from "preact/hooks";
import { request } from "../cluster/api.ts";
import { status } from "../cluster/live.ts";
import { BlockGraph, type ChosenSlot } from "../drawing/block-graph.tsx";
import { ExplainSlot } from "../drawing/explain-slot.tsx";
import { t } from "../preferences.ts";

const REFRESH_MS = 500;

const rounds = signal<readonly GraphRound[]>([]);
const slot = signal<ChosenSlot | undefined>(undefined);

export function Agreement() {
  const window = status.value?.cluster.window ?? 1;
  return (
    <>
      <h1>{t("Agreement", "达成一致")}</h1>
      <p class="soft lead">
        {window > 1
          ? t(
              `This cluster has a window of ${window} rounds: a busy member makes a block every ${ROUND_MS} ms, without waiting for the others. Lines lead from a block with commands to the first block of each member that references it. A block that a quorum references within the window is committed.`,
              `本集群的窗口为 ${window} 轮：繁忙的成员每 ${ROUND_MS} 毫秒产生一个区块，无需等待其他成员。连线从含有命令的区块指向各成员第一个引用它的区块。在窗口内被法定多数引用的区块即被提交。`,
            )
          : t(
              "Each member makes a block per round. Lines are references to blocks of the round before. A block that a quorum references is committed. Without commands, the cluster is silent.",
              "每个成员每轮产生一个区块。连线表示对上一轮区块的引用。被法定多数引用的区块即被提交。没有命令时，集群保持安静。",
            )}
      </p>
      <section class="card graph">
        <LiveGraph />
      </section>
    </>
  );
}

export function LiveGraph() {
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout>;
    const next = async () => {
      // While a slot is explained, it must not move away.
      if (!document.hidden && slot.peek() === undefined)
        await request<GraphReport>("v1/graph")
          .then((report) => {
            rounds.value = report.rounds;
          })
          .catch(() => undefined);
      timer = setTimeout(() => void next(), REFRESH_MS);
    };
    void next();
    return () => clearTimeout(timer);
  }, []);
  const report = status.value;
  if (report === undefined) return null;
  const names = report.members.map(({ name }) => name);
  return (
    <>
      <BlockGraph
        names={names}
        rounds={() => rounds.value}
        window={report.cluster.window}
        chosen={slot.value}
        onChoose={(chosen) => (slot.value = chosen)}
      />
      <ExplainSlot
        slot={slot.value}
        rounds={rounds.value}
        names={names}
        quorum={report.quorum.needed}
        total={report.cluster.stake}
        window={report.cluster.window}
      />
      {slot.value !== undefined && (
        <button type="button" onClick={() => (slot.value = undefined)}>
          {t("Follow the newest rounds", "跟随最新轮次")}
        </button>
      )}
    </>
  );
}

// Follows one write through the block graph of a simulated cluster: its block, the votes, and the commit.
import { useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";
import { BlockGraph, type ChosenSlot } from "../drawing/block-graph.tsx";
import { ExplainSlot } from "../drawing/explain-slot.tsx";
import { t } from "../preferences.ts";
import { followWrite, NAMES, QUORUM } from "./one-write.ts";

export function BlockLesson() {
  const { moments, slot } = useMemo(followWrite, []);
  const at = useSignal(0);
  const chosen = useSignal<ChosenSlot>(slot);
  const rounds = moments[at.value]!;
  const texts = [
    t(
      "A client writes at A. A puts the command into a block, and sends it to all. So far, only A supports the block.",
      "客户端在 A 写入。A 把命令放进一个区块并发给所有成员。此时只有 A 自己支持该区块。",
    ),
    t(
      "The other members make blocks for the same round. In the next round, each block names the blocks that its member has. The lines show these references.",
      "其他成员为同一轮生成区块。在下一轮中，每个区块都列出其成员已收到的区块。连线表示这些引用。",
    ),
    t(
      "A quorum references the block of A. Each member sees that in its own copy of the graph, and applies the command. A answers the client.",
      "法定多数已引用 A 的区块。每个成员都能在自己的图中看到这一点，并执行命令。A 回复客户端。",
    ),
  ];
  const titles = [t("1. Block", "1. 区块"), t("2. References", "2. 引用"), t("3. Commit", "3. 提交")];
  const show = (moment: number) => {
    at.value = moment;
    chosen.value = slot;
  };
  return (
    <div class="figure block-lesson">
      <fieldset class="segments">
        {titles.map((title, moment) => (
          <button key={title} type="button" aria-pressed={moment === at.value} onClick={() => show(moment)}>
            {title}
          </button>
        ))}
      </fieldset>
      <p aria-live="polite">{texts[at.value]}</p>
      <BlockGraph
        names={NAMES}
        rounds={() => moments[at.value]!}
        chosen={chosen.value}
        onChoose={(each) => (chosen.value = each)}
      />
      <ExplainSlot slot={chosen.value} rounds={rounds} names={NAMES} quorum={QUORUM} total={NAMES.length} />
    </div>
  );
}

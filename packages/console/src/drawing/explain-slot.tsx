// Why a slot of the block graph was committed or skipped, in words.
import type { GraphRound } from "@quorate/client/api";
import { t } from "../preferences.ts";
import type { ChosenSlot } from "./block-graph.tsx";

interface ExplainSlotProps {
  readonly slot: ChosenSlot | undefined;
  readonly rounds: readonly GraphRound[];
  readonly names: readonly string[];
  /** The stake that is needed to commit a block. */
  readonly quorum: number;
  readonly total: number;
  /** The number of open rounds. Default: 1. */
  readonly window?: number;
}

export function ExplainSlot({ names, quorum, rounds, slot, total, window = 1 }: ExplainSlotProps) {
  return (
    <p class="explain-slot" aria-live="polite">
      {slot === undefined ? (
        <Legend showsCounts={window === 1} hasRiders={rounds.some(({ riders }) => riders.length > 0)} />
      ) : (
        textOf({ names, quorum, rounds, slot, total, window }) + riderTextOf({ names, quorum, rounds, slot, total })
      )}
    </p>
  );
}

function Legend({ hasRiders, showsCounts }: { readonly hasRiders: boolean; readonly showsCounts: boolean }) {
  return (
    <span class="legend">
      <span class="committed">
        {showsCounts
          ? t("committed, with its number of commands", "已提交，数字为命令数")
          : t("committed, with commands", "已提交，含有命令")}
      </span>
      <span class="empty">{t("committed, without commands", "已提交，没有命令")}</span>
      <span class="open">{t("not decided yet", "尚未决定")}</span>
      {hasRiders && (
        <span class="committed rider">
          {t("rider: commands that left before the sync", "先行块：在同步前发出的命令")}
        </span>
      )}
      <span>{t("Choose a block to learn why.", "选择一个区块查看原因。")}</span>
    </span>
  );
}

function riderTextOf({ names, rounds, slot, total }: ExplainSlotProps & { readonly slot: ChosenSlot }): string {
  const rider = rounds.find(({ round }) => round === slot.round)?.riders.find(({ author }) => author === slot.author);
  if (rider === undefined) return "";
  const sent = t(
    ` ${names[slot.author]} sent its commands ahead in a rider, which is referenced by ${rider.votes} of ${total}.`,
    ` ${names[slot.author]} 用先行块提前发出了命令，该先行块获得 ${rider.votes}/${total} 的引用。`,
  );
  return rider.isOrdered ? sent + t(" These commands are final.", " 这些命令已最终确定。") : sent;
}

function textOf({
  names,
  quorum,
  rounds,
  slot,
  total,
  window = 1,
}: ExplainSlotProps & { readonly slot: ChosenSlot }): string {
  const { author, round } = slot;
  const state = rounds.find((each) => each.round === round);
  const member = names[author]!;
  const name = /\d$/.test(member) ? t(`${member} in round ${round}`, `${member} 第 ${round} 轮`) : `${member}${round}`;
  if (state === undefined) return t(`${name} is older than what is shown.`, `${name} 早于当前显示的范围。`);
  const block = state.blocks[author];
  const ownsSlot = state.slots[author] !== null;
  const slotState = state.slots[author] ?? "open";
  if (!ownsSlot && block)
    return t(
      `${names[author]} was slow or down and owns no slots now. Others need not wait for it; the next committed block orders its commands.`,
      `${names[author]} 曾经缓慢或宕机，目前没有槽位。其他成员无需等待它；下一个已提交的区块会排序它的命令。`,
    );
  if (!block)
    return slotState === "skipped"
      ? t(
          `${names[author]} made no block in round ${round}. No quorum can reference it any more, so the slot is skipped.`,
          `${names[author]} 在第 ${round} 轮没有区块。法定多数已不可能引用它，因此跳过该槽位。`,
        )
      : t(
          `No block of ${names[author]} for round ${round} has arrived. Its slot is open.`,
          `${names[author]} 第 ${round} 轮的区块尚未到达。该槽位未决定。`,
        );
  const references = t(
    `${name} is referenced by ${block.votes} of ${total}`,
    `${name} 获得 ${block.votes}/${total} 的引用`,
  );
  const commands = block.commands === 0 ? "" : t(" Its commands are final.", " 其中的命令已最终确定。");
  switch (slotState) {
    case "direct":
      return t(
        `${references}; a quorum is ${quorum}. It is committed.${commands}`,
        `${references}；法定多数为 ${quorum}。已提交。${commands}`,
      );
    case "indirect":
      if (window > 1)
        return t(
          `${references}, fewer than a quorum. A later committed block has it in its history, so ${name} is committed too.${commands}`,
          `${references}，少于法定多数。但它在之后已提交的区块的历史中，因此 ${name} 也已提交。${commands}`,
        );
      return t(
        `${references}, fewer than a quorum. A later committed block shows enough of them, so ${name} is committed too.${commands}`,
        `${references}，少于法定多数。但之后已提交的区块包含足够的引用，因此 ${name} 也已提交。${commands}`,
      );
    case "empty":
      return t(
        `${name} has no commands and nothing older waits, so no decision is needed.`,
        `${name} 没有命令，也没有更早的区块在等待，因此无需决定。`,
      );
    case "skipped":
      return t(
        `${references}, and no quorum can reference it any more. The slot is skipped; a later block orders its commands.`,
        `${references}，法定多数已不可能引用它。跳过该槽位；其命令由之后的区块排序。`,
      );
    default:
      return t(
        `${references}; ${quorum} are needed. The next blocks decide.`,
        `${references}；需要 ${quorum}。由接下来的区块决定。`,
      );
  }
}

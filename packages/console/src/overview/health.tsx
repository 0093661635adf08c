// Whether the cluster serves, and how many members may fail now.
import type { MemberReport, StatusReport } from "@quorate/client/api";
import { stakeWords } from "@quorate/core";
import { tolerance } from "../cluster/live.ts";
import { transferText } from "../cluster/transfer-text.ts";
import { t } from "../preferences.ts";
import { stakeInChinese } from "./diagnostics-zh.ts";

export function Health({ report }: { readonly report: StatusReport }) {
  const { members, quorum, ready } = report;
  const down = members.filter((member) => !isUp(member) || (quorum.reached && !member.canVote));
  const left = tolerance.value;
  const kind = !ready ? "bad" : down.length > 0 || left === 0 ? "warn" : "good";
  return (
    <section class="card health" aria-live="polite">
      <div>
        <h1 class={`dot ${kind}`}>
          <span>{headline(report, down)}</span>
        </h1>
        <p class="soft">{toleranceText(left, report)}</p>
        {report.transfer && <p class="soft">{`${report.replica.name} ${transferText(report.transfer)}`}</p>}
      </div>
      <QuorumBar members={members} needed={quorum.needed} />
    </section>
  );
}

const isUp = ({ self, up }: MemberReport) => self || up;

export function modeName(mode: Exclude<StatusReport["mode"], "normal">): string {
  return t(mode, { recovering: "正在恢复", restoring: "正在获取快照", suspicious: "状态存疑", halted: "已停止" }[mode]);
}

function headline({ members, mode, quorum, ready, replica }: StatusReport, down: readonly MemberReport[]): string {
  const names = down.map(({ name }) => name).join(", ");
  if (!quorum.reached) return t(`No quorum: reads and writes wait for ${names}`, `没有法定多数：读写在等待 ${names}`);
  if (mode !== "normal")
    return t(`${replica.name} is ${mode}; use another replica`, `${replica.name} ${modeName(mode)}；请使用其他副本`);
  if (!ready) return t(`${replica.name} is not ready yet`, `${replica.name} 尚未就绪`);
  if (down.length > 0) return t(`Ready without ${names}`, `已就绪，但缺少 ${names}`);
  return members.length === 1
    ? t("The replica is ready", "副本已就绪")
    : t(`All ${members.length} replicas are ready`, `全部 ${members.length} 个副本已就绪`);
}

function toleranceText(left: number, { cluster, members, quorum }: StatusReport): string {
  const { atLeast, atMost, isWeighted, print } = stakeWords(members);
  const reached = atMost(quorum.reachable);
  const needed = atLeast(quorum.needed);
  const faulty = atMost(cluster.fault.byzantine);
  if (left < 0)
    return t(
      `This replica reaches ${print(reached)}; a quorum needs ${needed}. Nothing that was acknowledged is lost.`,
      `本副本只能联系到 ${stakeInChinese(reached, isWeighted)}；法定多数需要 ${stakeInChinese(needed, isWeighted)}。已确认的写入不会丢失。`,
    );
  const byzantine =
    cluster.fault.byzantine === 0
      ? ""
      : t(` Up to ${print(faulty)} may be Byzantine.`, ` 最多 ${stakeInChinese(faulty, isWeighted)}可以是拜占庭的。`);
  if (left === 0)
    return (
      t(
        "If one more replica fails, reads and writes stop. Repair the missing ones now.",
        "再有一个副本故障，读写就会停止。请立即修复缺失的副本。",
      ) + byzantine
    );
  return (
    t(
      `Any ${left === 1 ? "one" : left} of them may fail now without an interruption.`,
      `现在其中任意 ${left} 个故障都不会中断服务。`,
    ) + byzantine
  );
}

/** One box for each member, as wide as its stake, with a mark where the quorum is reached. */
function QuorumBar({ members, needed }: { readonly members: readonly MemberReport[]; readonly needed: number }) {
  const total = members.reduce((sum, { stake }) => sum + stake, 0);
  const upFirst = members.toSorted((left, right) => Number(right.canVote) - Number(left.canVote));
  const { atLeast, atMost } = stakeWords(members);
  const label = t(`quorum ${atLeast(needed)} of ${atMost(total)}`, `法定多数 ${atLeast(needed)}/${atMost(total)}`);
  return (
    <div class="quorum-bar" role="img" aria-label={label}>
      <div class="boxes">
        {upFirst.map((member) => (
          <span key={member.name} class={member.canVote ? "up" : "down"} style={{ flexGrow: member.stake }}>
            {member.name}
          </span>
        ))}
        <i style={{ left: `${(100 * needed) / total}%` }} />
      </div>
      <small style={{ width: `${(100 * needed) / total}%` }}>{label}</small>
    </div>
  );
}

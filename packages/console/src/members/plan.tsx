// The plan of a change of members, which the user confirms.
import type { MemberChange, MemberPlan, PlanRemark, PlanStage } from "@quorate/client/api";
import { t } from "../preferences.ts";

interface PlanProps {
  readonly change: MemberChange;
  readonly plan: MemberPlan;
  readonly isBusy: boolean;
  confirm(): void;
  dismiss(): void;
}

export function Plan({ change: { kind, name }, confirm, dismiss, isBusy, plan }: PlanProps) {
  const verb = {
    add: t("Add", "添加"),
    observe: t("Add", "添加"),
    replace: t("Replace", "替换"),
    remove: t("Remove", "移除"),
    set: t("Change", "更改"),
  }[kind];
  const isRisky = plan.risks.length > 0;
  return (
    <section class="card change">
      <h2>{`${verb} ${name}`}</h2>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th />
              <th>{t("Members", "成员")}</th>
              <th>{t("Quorum", "法定多数")}</th>
              <th>{t("May still fail", "还可故障")}</th>
            </tr>
          </thead>
          <tbody>
            <Stage title={t("Before", "之前")} stage={plan.before} />
            <Stage title={t("During", "期间")} stage={plan.during} />
            <Stage title={t("After", "之后")} stage={plan.after} />
          </tbody>
        </table>
      </div>
      {[...plan.risks, ...plan.notes].map((remark) => (
        <p key={remark.kind} class={plan.risks.includes(remark) ? "problem" : "banner"}>
          {remarkText(remark)}
        </p>
      ))}
      <div class="row">
        <button type="button" class={isRisky ? "danger" : "primary"} disabled={isBusy} onClick={confirm}>
          {isRisky ? t(`${verb} anyway`, `仍要${verb}`) : t("Confirm", "确认")}
        </button>
        <button type="button" onClick={dismiss}>
          {t("Back", "返回")}
        </button>
      </div>
    </section>
  );
}

function Stage({ stage, title }: { readonly stage: PlanStage; readonly title: string }) {
  const { failed, failuresLeft, members } = stage;
  return (
    <tr>
      <th>{title}</th>
      <td class="names">
        {members.map((name) => (failed.includes(name) ? t(`${name} (failed)`, `${name}（故障）`) : name)).join(", ")}
      </td>
      <td>{quorumText(stage)}</td>
      <td>{failuresLeft < 0 ? t("no quorum", "无法定多数") : failuresLeft}</td>
    </tr>
  );
}

export function quorumText({ quorum: { needed, of, unit } }: PlanStage): string {
  return `${unit === "stake" ? t("stake ", "权重 ") : ""}${t(`${needed} of ${of}`, `${needed} / ${of}`)}`;
}

function remarkText({ kind, members, text }: PlanRemark): string {
  const names = members.join("、");
  const chinese = {
    "loses-quorum": `更改之后，没有 ${names} 集群就没有法定多数。请先启动或替换这些成员。`,
    "lowers-tolerance": "此更改会减少可容忍的故障成员数。",
    "no-quorum": `没有法定多数就无法更改成员。请启动 ${names}。`,
    "needs-all": `此更改需要 ${names} 全部在线：若其中之一先发生故障，集群将停止，直到它恢复。`,
    "two-members": "两个成员不能容忍任何故障；三个成员可容忍一个。",
  };
  return t(`${text[0]!.toUpperCase()}${text.slice(1)}.`, chinese[kind]);
}

// The candidates of a ledger with stake, the next selection, and the proposals.
import { t } from "../preferences.ts";
import { ether } from "./chain.ts";
import { link, shortLink, Table } from "./views.tsx";

interface Candidate {
  readonly name: string;
  readonly account: string;
  readonly role: "member" | "observer" | "none";
  readonly isActive: boolean;
  readonly isSlashed: boolean;
  readonly isReady: boolean;
  readonly bonded: string;
  readonly weight: string;
  readonly commission: number;
  readonly stake: number;
  readonly seatedShare: number;
  readonly chance: number;
}

interface Proposal {
  readonly title: string;
  readonly state: string;
  readonly deadline: number;
  readonly votesFor: string;
  readonly votesAgainst: string;
}

/** The result of `quorate_getStake`. */
export interface Stake {
  readonly committee: { readonly term: number; readonly stakes: readonly number[] };
  readonly stage: "waiting" | "roll-call" | "confirming" | "handover";
  readonly nextSelectionAt: number;
  readonly owner: string;
  readonly governor: string | null;
  readonly parameters: { readonly seats: number; readonly isLottery: boolean; readonly minGasPrice: string };
  readonly candidates: readonly Candidate[];
  readonly proposals: readonly Proposal[];
  readonly alerts: readonly { readonly member: string; readonly kind: string }[];
}

const timeOf = (seconds: number): string => new Date(1000 * seconds).toLocaleString();
const amount = (wei: string): string => Number(ether(wei)).toLocaleString(undefined, { maximumFractionDigits: 3 });
const percent = (share: number): string => `${Number((100 * share).toFixed(1))}\u00a0%`;

function stateOf({ isActive, isReady, isSlashed, role }: Candidate): string {
  const roles = { member: t("member", "成员"), observer: t("observer", "观察者"), none: t("no replica", "无副本") };
  if (isSlashed) return `${roles[role]}, ${t("slashed", "已罚没")}`;
  if (!isActive) return `${roles[role]}, ${t("leaving", "正在退出")}`;
  return isReady ? roles[role] : `${roles[role]}, ${t("not ready", "未就绪")}`;
}

function alertOf(kind: string): string {
  const stays = (reason: string): string =>
    t(`is slashed, but keeps its seat: ${reason}`, `已被罚没，但仍保留席位：${reason}`);
  const texts: Readonly<Record<string, string>> = {
    "can-stop": t("alone can stop the cluster", "可独自使集群停止"),
    "can-certify": t("alone can stop the cluster and certify any header", "可独自使集群停止，并认证任意区块头"),
    "slashed-until-selection": stays(t("the selection has not ended", "选举尚未结束")),
    "slashed-too-few-candidates": stays(t("fewer than four other candidates answer", "应答的其他候选者不足四名")),
    "slashed-too-few-answers": stays(t("a third of the stake does not answer", "三分之一的权益未应答")),
    "slashed-awaits-users": stays(t("the users keep the cluster in crash mode", "用户设置使集群停留在崩溃模式")),
  };
  return texts[kind] ?? kind;
}

function Selection({ stake }: { readonly stake: Stake }) {
  const { isLottery, minGasPrice, seats } = stake.parameters;
  const rows = [
    [t("Term", "任期"), stake.committee.term],
    [
      t("Next selection", "下次选举"),
      stake.stage === "waiting" ? timeOf(stake.nextSelectionAt) : t("under way", "进行中"),
    ],
    [
      t("Rule", "规则"),
      isLottery
        ? t(`${seats} candidates are drawn by weight`, `按权重抽取 ${seats} 名候选者`)
        : t(`the ${seats} heaviest candidates`, `权重最高的 ${seats} 名候选者`),
    ],
    [t("Minimum gas price", "最低 Gas 价格"), `${minGasPrice} wei`],
    [t("Owner", "所有者"), link(stake.owner)],
  ];
  return <Table title={t("Selection", "选举")} rows={rows} />;
}

export function Validators({ stake }: { readonly stake: Stake }) {
  const total = stake.committee.stakes.reduce((sum, each) => sum + each, 0);
  const candidates = stake.candidates.map((each) => [
    each.name,
    stateOf(each),
    amount(each.bonded),
    amount(each.weight),
    each.stake === 0 ? "" : percent(each.seatedShare),
    each.stake === 0 ? "" : percent(each.stake / total),
    percent(each.chance),
    percent(each.commission / 10_000),
    shortLink(each.account),
  ]);
  const proposals = stake.proposals.map(({ deadline, state, title, votesAgainst, votesFor }) => {
    return [title, state, amount(votesFor), amount(votesAgainst), timeOf(deadline)];
  });
  return (
    <>
      {stake.alerts.map(({ kind, member }) => (
        <p class="banner" key={member + kind}>
          {member} {alertOf(kind)}
        </p>
      ))}
      <Selection stake={stake} />
      <Table
        title={t("Validators", "验证者")}
        columns={[
          t("Candidate", "候选者"),
          t("State", "状态"),
          t("Bonded ether", "已质押以太币"),
          t("Weight", "权重"),
          t("Share of the seated weight", "在席权重占比"),
          t("Stake", "权益"),
          t("Chance of a seat", "获得席位的概率"),
          t("Commission", "佣金"),
          t("Account", "账户"),
        ]}
        rows={candidates}
      />
      {stake.governor !== null && (
        <Table
          title={t("Proposals", "提案")}
          columns={[
            t("Title", "标题"),
            t("State", "状态"),
            t("For", "赞成"),
            t("Against", "反对"),
            t("End of the vote", "投票截止"),
          ]}
          rows={proposals}
        />
      )}
    </>
  );
}

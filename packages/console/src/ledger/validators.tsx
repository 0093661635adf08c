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
    [t("Least gas price", "最低 Gas 价格"), `${minGasPrice} wei`],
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
      <Selection stake={stake} />
      <Table
        title={t("Validators", "验证者")}
        columns={[
          t("Candidate", "候选者"),
          t("State", "状态"),
          t("Bonded ether", "已质押以太币"),
          t("Weight", "权重"),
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

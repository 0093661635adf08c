// The members of the cluster, and their changes. The replica makes the plan and decides what the user may do.
import { useSignal } from "@preact/signals";
import type {
  JoiningReport,
  MemberChange,
  MemberChanged,
  MemberPlan,
  MembersReport,
  ObserverReport,
} from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { RequestError, remove, request } from "../cluster/api.ts";
import { status } from "../cluster/live.ts";
import { transferText } from "../cluster/transfer-text.ts";
import { timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";
import { Level } from "./level.tsx";
import { Plan, quorumText } from "./plan.tsx";

const REFRESH_MS = 1_000;

type Member = MembersReport["members"][number];

/** The panel that the page shows below the members: a plan to confirm, a join token, or a problem. */
type Step =
  | { readonly kind: "confirm"; readonly change: MemberChange; readonly plan: MemberPlan }
  | { readonly kind: "token"; readonly invitation: NonNullable<MemberChanged["invitation"]> }
  | { readonly kind: "problem"; readonly text: string };

export function Members() {
  const { apply, begin, cancel, isBusy, report, step } = useMembers();
  const shown = report.value;
  if (shown === undefined) return <h1>{t("Members", "成员")}</h1>;
  const { fault, joining, members, nextLocalName, observers, tolerance } = shown;
  const hasStakes = tolerance.quorum.unit === "stake";
  const isLocked = isBusy.value || fault.byzantine > 0;
  const now = step.value;
  return (
    <>
      <h1>{t("Members", "成员")}</h1>
      <p class="soft lead">{summaryOf(shown)}</p>
      {status.value !== undefined && <Level {...status.value.level} />}
      {fault.byzantine > 0 && (
        <p class="banner">
          {t(
            "In a Byzantine-tolerant cluster, the operators must approve each change. Use quorate member.",
            "在拜占庭容错集群中，每次更改都须经运维人员表决批准。请使用 quorate member。",
          )}
        </p>
      )}
      <ul class="card roster">
        {members.map((member) => (
          <MemberRow key={member.number} {...{ begin, hasStakes, isLocked, member, nextLocalName }} />
        ))}
        {joining.map((replica) => (
          <li key={`joining ${replica.name}`}>
            <b>{replica.name}</b>
            <span class={`dot ${replica.spareAfterMs !== null && replica.up ? "good" : "warn"}`}>
              {joiningText(replica)}
            </span>
            <span class="soft">{replica.address}</span>
            <div>
              <button type="button" disabled={isLocked} onClick={() => cancel(replica.name)}>
                {t("Cancel", "取消")}
              </button>
            </div>
          </li>
        ))}
      </ul>
      <NewMember {...{ begin, isLocked, nextLocalName }} />
      {observers.length > 0 && <Observers {...{ apply, isLocked, observers }} />}
      {now?.kind === "problem" && (
        <p class="problem" role="alert">
          {now.text}
        </p>
      )}
      {now?.kind === "confirm" && (
        <Plan
          {...now}
          isBusy={isBusy.value}
          confirm={() => apply(now.change, now.plan.risks.length > 0)}
          dismiss={() => (step.value = undefined)}
        />
      )}
      {now?.kind === "token" && <Token {...now.invitation} />}
    </>
  );
}

function useMembers() {
  const report = useSignal<MembersReport | undefined>(undefined);
  const step = useSignal<Step | undefined>(undefined);
  const isBusy = useSignal(false);
  // The banner of the console reports a replica that does not answer.
  const load = async () => (report.value = await request<MembersReport>("v1/members").catch(() => report.peek()));
  useEffect(() => {
    void load();
    const timer = setInterval(() => document.hidden || void load(), REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  const act = async (action: () => Promise<Step | undefined>): Promise<void> => {
    isBusy.value = true;
    step.value = await action().catch((error: Error): Step => {
      const unknown = t("The outcome is not known; check the list.", "结果未知，请查看列表。");
      return { kind: "problem", text: error instanceof RequestError ? error.message : unknown };
    });
    await load();
    isBusy.value = false;
  };
  const isLocal = (): boolean => report.peek()!.nextLocalName !== null;
  const send = async (change: MemberChange, force: boolean): Promise<Step | undefined> => {
    const start = isLocal() && change.kind !== "remove";
    const { invitation } = await request<MemberChanged>("v1/members", { ...change, force, ...(start && { start }) });
    return invitation === null || start ? undefined : { kind: "token", invitation };
  };
  return {
    report,
    step,
    isBusy,
    /**
     * Requests the plan for a change of the members, and shows it for the user to confirm. In a local cluster, a change without
     * risks is applied immediately instead.
     */
    begin: (change: MemberChange) =>
      void act(async () => {
        const plan = await request<MemberPlan>("v1/members/plan", change);
        return isLocal() && plan.risks.length === 0 ? await send(change, false) : { kind: "confirm", change, plan };
      }),
    apply: (change: MemberChange, force: boolean) => void act(() => send(change, force)),
    cancel: (name: string) =>
      void act(() => remove(`v1/members/joining/${encodeURIComponent(name)}`).then(() => undefined)),
  };
}

function summaryOf({ epoch, tolerance, window }: MembersReport): string {
  const { failuresLeft: left } = tolerance;
  const quorum = t(
    `Epoch ${epoch}${window > 1 ? `, with a window of ${window} rounds` : ""}. A quorum is ${quorumText(tolerance)}.`,
    `纪元 ${epoch}${window > 1 ? `，窗口为 ${window} 轮` : ""}。法定多数为 ${quorumText(tolerance)}。`,
  );
  if (left < 0) return `${quorum} ${t("There is no quorum now.", "当前没有法定多数。")}`;
  if (left === 0) return `${quorum} ${t("No member may fail now.", "当前不能再有成员故障。")}`;
  return `${quorum} ${t(`Any ${left} may fail now.`, `当前可容忍任意 ${left} 个成员故障。`)}`;
}

function joiningText({ expiresAt, isObserver, replaces, spareAfterMs, transfer, up }: JoiningReport): string {
  if (transfer !== undefined) return `${t("joining, ", "加入中，")}${transferText(transfer)}`;
  if (spareAfterMs !== null && expiresAt === null) {
    const seconds = spareAfterMs / 1000;
    if (!up) return t("spare, not connected", "备用副本，未连接");
    return t(`spare, steps in after ${seconds} s`, `备用副本，${seconds} 秒后接替`);
  }
  if (isObserver)
    return t(
      `invited as an observer until ${timeOfDay(expiresAt!)}`,
      `已邀请为观察者，${timeOfDay(expiresAt!)} 前有效`,
    );
  const joining = up ? t("joining, catching up", "加入中，正在追赶") : t("joining, not connected", "加入中，未连接");
  const state =
    expiresAt === null ? joining : t(`invited until ${timeOfDay(expiresAt)}`, `已邀请，${timeOfDay(expiresAt)} 前有效`);
  return replaces === null ? state : t(`${state}, replaces ${replaces}`, `${state}，将替换 ${replaces}`);
}

interface ChangeProps {
  readonly begin: (change: MemberChange) => void;
  readonly isLocked: boolean;
  readonly nextLocalName: string | null;
}

function MemberRow(props: ChangeProps & { readonly member: Member; readonly hasStakes: boolean }) {
  const { begin, hasStakes, isLocked, member, nextLocalName } = props;
  const { address, name, self, stake, state, url } = member;
  const states = { up: t("runs", "运行中"), down: t("down", "宕机"), recovering: t("recovers", "恢复中") };
  const successor = nextLocalName === null ? {} : { successor: nextLocalName };
  return (
    <li aria-label={name}>
      <b>{url === null || self ? name : <a href={`${url}/#/members`}>{name}</a>}</b>
      <span class={`dot ${{ up: "good", down: "bad", recovering: "warn" }[state]}`}>{states[state]}</span>
      <span class="soft">
        {address}
        {hasStakes && t(`, stake ${stake}`, `，权重 ${stake}`)}
      </span>
      {self ? (
        <div class="soft" title={t("Change it on the page of another member.", "请在其他成员的页面上更改它。")}>
          {t("serves this page", "提供此页面")}
        </div>
      ) : (
        <div>
          <button type="button" disabled={isLocked} onClick={() => begin({ kind: "replace", name, ...successor })}>
            {t("Replace", "替换")}
          </button>
          <button type="button" class="danger" disabled={isLocked} onClick={() => begin({ kind: "remove", name })}>
            {t("Remove", "移除")}
          </button>
        </div>
      )}
    </li>
  );
}

interface ObserversProps {
  readonly apply: (change: MemberChange, force: boolean) => void;
  readonly isLocked: boolean;
  readonly observers: readonly ObserverReport[];
}

/**
 * The list of the observers. If other observers (its feeders) send the commits to an observer, the list names them instead of
 * showing whether it runs, because a member usually has no link to such an observer and cannot know that.
 */
function Observers({ apply, isLocked, observers }: ObserversProps) {
  const removeAfterQuestion = (name: string) =>
    confirm(t(`Remove the observer ${name}? Its replica stops.`, `移除观察者 ${name}？其副本将停止。`)) &&
    apply({ kind: "remove", name }, false);
  return (
    <>
      <h2>{t("Observers", "观察者")}</h2>
      <ul class="card roster">
        {observers.map(({ address, feeders, name, up }) => (
          <li key={name} aria-label={name}>
            <b>{name}</b>
            {feeders.length > 0 ? (
              <span class="soft">{t(`fed by ${feeders.join(", ")}`, `数据来自 ${feeders.join("、")}`)}</span>
            ) : (
              <span class={`dot ${up ? "good" : "bad"}`}>
                {up ? t("runs", "运行中") : t("not connected", "未连接")}
              </span>
            )}
            <span class="soft">{address}</span>
            <div>
              <button type="button" class="danger" disabled={isLocked} onClick={() => removeAfterQuestion(name)}>
                {t("Remove", "移除")}
              </button>
            </div>
          </li>
        ))}
      </ul>
    </>
  );
}

function NewMember({ begin, isLocked, nextLocalName }: ChangeProps) {
  const name = useSignal("");
  const submit = (event: Event) => {
    event.preventDefault();
    begin({ kind: "add", name: nextLocalName ?? name.value.trim() });
  };
  return (
    <form class="row" onSubmit={submit}>
      {nextLocalName === null && (
        <label>
          {t("Name of a new member", "新成员的名称")}
          <input
            required
            autocomplete="off"
            value={name.value}
            onInput={(event) => (name.value = event.currentTarget.value)}
          />
        </label>
      )}
      <button type="submit" class="primary" disabled={isLocked}>
        {nextLocalName === null ? t("Add", "添加") : t("Add a replica", "添加副本")}
      </button>
    </form>
  );
}

function Token({ expiresAt, name, token }: NonNullable<MemberChanged["invitation"]>) {
  return (
    <section class="card change">
      <h2>{t(`Run this on the machine of ${name}`, `在 ${name} 的机器上运行`)}</h2>
      <code class="token">{`quorate join ${token} --dir ${name}`}</code>
      <p class="soft">
        {t(
          `The token gives access to all data. It works once, until ${timeOfDay(expiresAt)}, and is not shown again.`,
          `该令牌可访问全部数据。它只能使用一次，${timeOfDay(expiresAt)} 前有效，且不会再次显示。`,
        )}
      </p>
    </section>
  );
}

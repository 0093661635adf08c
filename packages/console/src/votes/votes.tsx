// Open votes with their progress, and the votes that have ended. The URL names the vote whose details are shown.
import { useSignal } from "@preact/signals";
import type { VoteState, VoteSummary } from "@quorate/client/api";
import { request } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { duration } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo, query } from "../route.ts";
import { Details } from "./details.tsx";
import { NewVote } from "./new-vote.tsx";

/** The maximum number of votes in one response of the replica. */
const PAGE = 100;

const STATES: Readonly<Record<VoteState, readonly [en: string, zh: string, tone: string]>> = {
  open: ["open", "进行中", "warn"],
  approved: ["approved", "已通过", "good"],
  failed: ["commands failed", "命令失败", "bad"],
  rejected: ["rejected", "已否决", "bad"],
  expired: ["expired", "已过期", "soft"],
  cancelled: ["cancelled", "已取消", "soft"],
};

export function Votes() {
  const [show, before, chosen] = ["show", "before", "id"].map((name) => query.value.get(name) ?? "") as [
    string,
    string,
    string,
  ];
  const filter = new URLSearchParams({ open: String(show !== "all"), ...(before === "" ? {} : { before }) });
  const { value, problem, refresh } = useRefreshed(String(filter), () =>
    request<{ readonly votes: readonly VoteSummary[] }>(`v1/votes?${filter}`),
  );
  const listed = value?.votes ?? [];
  const link = (id: string): string => linkTo("votes", { show, before, id });
  const isOpening = useSignal(false);
  const onOpened = (id: string): void => {
    isOpening.value = false;
    location.hash = link(id);
  };
  return (
    <>
      <div class="title-row votes-title">
        <h1>{t("Votes", "表决")}</h1>
        <fieldset class="segments" aria-label={t("Which votes", "表决范围")}>
          <button type="button" aria-pressed={show !== "all"} onClick={() => (location.hash = linkTo("votes"))}>
            {t("Open", "进行中")}
          </button>
          <button
            type="button"
            aria-pressed={show === "all"}
            onClick={() => (location.hash = linkTo("votes", { show: "all" }))}
          >
            {t("All", "全部")}
          </button>
        </fieldset>
        <button type="button" class="primary" disabled={isOpening.value} onClick={() => (isOpening.value = true)}>
          {t("New vote", "新建表决")}
        </button>
      </div>
      {problem !== "" && (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      {isOpening.value && <NewVote onOpened={onOpened} onCancel={() => (isOpening.value = false)} />}
      <div class="votes">
        {chosen !== "" && (
          <Details
            key={chosen}
            id={chosen}
            onChange={refresh}
            header={(vote) => <Summary vote={vote} link={link("")} isChosen />}
          />
        )}
        {listed
          .filter(({ id }) => String(id) !== chosen)
          .map((vote) => (
            <article key={vote.id} class="card">
              <Summary vote={vote} link={link(String(vote.id))} isChosen={false} />
            </article>
          ))}
        {value !== undefined && listed.length === 0 && chosen === "" && (
          <p class="soft">
            {show === "all" ? t("There are no votes.", "没有表决。") : t("No vote is open.", "没有进行中的表决。")}
          </p>
        )}
        {listed.length === PAGE && (
          <a href={linkTo("votes", { show, before: String(listed.at(-1)!.id) })}>{t("Older votes", "更早的表决")}</a>
        )}
      </div>
    </>
  );
}

interface SummaryProps {
  readonly vote: VoteSummary;
  readonly link: string;
  readonly isChosen: boolean;
}

function Summary({ vote, link, isChosen }: SummaryProps) {
  const { id, state, subject, panel, rule, threshold, support, cast, total, deadline } = vote;
  const [en, zh, tone] = STATES[state];
  const left = duration(Math.max(0, deadline - Date.now()));
  const share = (weight: number): string => `${(100 * weight) / total}%`;
  const progress = {
    approve: t(`${support} of ${threshold} for yes`, `赞成 ${support}，需要 ${threshold}`),
    agree: t(`${support} of ${threshold} for one value`, `同一取值 ${support}，需要 ${threshold}`),
    median: t(`${support} of ${threshold} for a median`, `中位数已有 ${support}，需要 ${threshold}`),
  }[rule];
  return (
    <header>
      <h2>
        <a href={link} aria-expanded={isChosen} onClick={() => scrollTo(0, 0)}>
          {subject}
        </a>
      </h2>
      <span class={`dot ${tone}`}>{state === "open" ? t(`${left} left`, `剩余 ${left}`) : t(en, zh)}</span>
      <div class="tally" role="img" aria-label={progress}>
        <span class="support" style={{ width: share(support) }} />
        <span class="against" style={{ width: share(cast - support) }} />
        <i style={{ left: share(threshold) }} />
      </div>
      <small>
        {progress} <span class="soft">· {t(`${cast} of ${total} voted`, `已投 ${cast}，共 ${total}`)}</span>
      </small>
      <small class="soft">
        {panel} · #{id}
      </small>
    </header>
  );
}

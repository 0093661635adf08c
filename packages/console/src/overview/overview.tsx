// The first page: is the cluster healthy, what may fail now, what is slow and why.
import type { Finding, StatusReport } from "@quorate/client/api";
import { explain, status } from "../cluster/live.ts";
import { duration } from "../format.ts";
import { language, t } from "../preferences.ts";
import { Charts } from "./charts.tsx";
import { Events } from "./events.tsx";
import { inChinese } from "./findings-zh.ts";
import { Health } from "./health.tsx";
import { Replicas } from "./replicas.tsx";

export function Overview() {
  const report = status.value;
  if (report === undefined) return <p class="soft">{t("Loading …", "加载中 …")}</p>;
  return (
    <>
      <Health report={report} />
      <div class="news">
        <Findings report={report} />
        <Events replica={report.replica.name} />
      </div>
      <Replicas report={report} />
      <Charts />
    </>
  );
}

function Findings({ report }: { readonly report: StatusReport }) {
  const findings = explain.value?.findings ?? [];
  return (
    <section>
      <h2>{t("What is slow, and why", "慢在哪里，原因是什么")}</h2>
      {findings.length === 0 ? (
        <p class="soft">{t("Nothing is slow or stuck.", "没有缓慢或停滞的情况。")}</p>
      ) : (
        <ul class="findings">
          {findings.map((finding) => (
            <FindingItem key={`${finding.kind} ${finding.members}`} finding={finding} report={report} />
          ))}
        </ul>
      )}
    </section>
  );
}

function FindingItem({ finding, report }: { readonly finding: Finding; readonly report: StatusReport }) {
  const { forMs, severity } = finding;
  const [what, todo] = inChinese(finding, report);
  const severities = { critical: t("Critical", "严重"), warning: t("Warning", "警告"), note: t("Note", "提示") };
  const sentence = (text: string) => `${text[0]!.toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
  return (
    <li>
      <p>
        <b class={severity === "critical" ? "bad" : severity === "warning" ? "warn" : "soft"}>{severities[severity]}</b>
        {t(sentence(finding.what), `${what}。`)}
        {forMs === undefined ? (
          ""
        ) : (
          <span class="soft"> {t(`For ${duration(forMs)}.`, `已持续 ${duration(forMs)}。`)}</span>
        )}
      </p>
      <p class="soft">{t(sentence(finding.todo), `${todo}。`)}</p>
      {/* The original also quotes the errors of the operating system. */}
      {language.value === "zh" && (
        <details class="soft">
          <summary>英文原文与细节</summary>
          <p lang="en">{sentence(finding.what)}</p>
        </details>
      )}
    </li>
  );
}

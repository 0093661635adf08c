// The first page: is the cluster ready, what may fail now, what is slow and why.
import type { Diagnostic, StatusReport } from "@quorate/client/api";
import { explain, status } from "../cluster/live.ts";
import { duration } from "../format.ts";
import { language, t } from "../preferences.ts";
import { Charts } from "./charts.tsx";
import { inChinese } from "./diagnostics-zh.ts";
import { Events } from "./events.tsx";
import { Health } from "./health.tsx";
import { Replicas } from "./replicas.tsx";

export function Overview() {
  const report = status.value;
  if (report === undefined) return <p class="soft">{t("Loading …", "加载中 …")}</p>;
  return (
    <>
      <Health report={report} />
      <div class="news">
        <Diagnostics report={report} />
        <Events replica={report.replica.name} />
      </div>
      <Replicas report={report} />
      <Charts />
    </>
  );
}

function Diagnostics({ report }: { readonly report: StatusReport }) {
  const diagnostics = explain.value?.diagnostics ?? [];
  return (
    <section>
      <h2>{t("What is slow, and why", "慢在哪里，原因是什么")}</h2>
      {diagnostics.length === 0 ? (
        <p class="soft">{t("Nothing is slow or stuck.", "没有缓慢或停滞的情况。")}</p>
      ) : (
        <ul class="diagnostics">
          {diagnostics.map((diagnostic) => (
            <DiagnosticItem key={`${diagnostic.kind} ${diagnostic.members}`} diagnostic={diagnostic} report={report} />
          ))}
        </ul>
      )}
    </section>
  );
}

function DiagnosticItem({ diagnostic, report }: { readonly diagnostic: Diagnostic; readonly report: StatusReport }) {
  const { forMs, severity } = diagnostic;
  const [what, todo] = inChinese(diagnostic, report);
  const severities = { critical: t("Critical", "严重"), warning: t("Warning", "警告"), note: t("Note", "提示") };
  const sentence = (text: string) => `${text[0]!.toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? "" : "."}`;
  return (
    <li>
      <p>
        <b class={severity === "critical" ? "bad" : severity === "warning" ? "warn" : "soft"}>{severities[severity]}</b>
        {t(sentence(diagnostic.what), `${what}。`)}
        {forMs === undefined ? (
          ""
        ) : (
          <span class="soft"> {t(`For ${duration(forMs)}.`, `已持续 ${duration(forMs)}。`)}</span>
        )}
      </p>
      <p class="soft">{t(sentence(diagnostic.todo), `${todo}。`)}</p>
      {/* The original also quotes the errors of the operating system. */}
      {language.value === "zh" && (
        <details class="soft">
          <summary>英文原文与细节</summary>
          <p lang="en">{sentence(diagnostic.what)}</p>
        </details>
      )}
    </li>
  );
}

// The audit log, newest entries first. The URL has the trail, the text to find, and the entry at which the page begins.
import type { AuditEntry, Trail } from "@quorate/client/audit";
import { run } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { t } from "../preferences.ts";
import { linkTo, query } from "../route.ts";

const PAGE = 100;
/**
 * The maximum number of requests that the console sends to fill one page of the audit log. Each request examines 1,000 entries.
 * If a search has not filled the page by then, it continues when the user opens the next page.
 */
const REQUESTS_MAX = 10;

const TRAILS: Readonly<Record<Trail, readonly [en: string, zh: string]>> = {
  admin: ["Administration", "管理"],
  keys: ["Keys", "键"],
  refused: ["Refused", "被拒绝"],
  flushes: ["Flushes", "清空"],
};

const VIA_IN_CHINESE: Readonly<Record<AuditEntry["via"], string>> = {
  client: "客户端",
  script: "脚本",
  timer: "定时器",
  vote: "表决",
  module: "模块",
  server: "服务",
  cluster: "集群",
};

interface Page {
  readonly entries: readonly AuditEntry[];
  /** The cursor of the next page, or 0 if there are no older entries. */
  readonly next: number;
  readonly patterns: readonly string[];
}

async function load(trail: string, match: string, from: string): Promise<Page> {
  const entries: AuditEntry[] = [];
  let next = Number(from);
  for (let requests = 0; requests === 0 || (next > 0 && entries.length < PAGE && requests < REQUESTS_MAX); requests++) {
    const words = ["AUDIT.READ", trail, String(next), "REV", "COUNT", String(PAGE - entries.length), "MATCH", match];
    const [cursor, lines] = (await run(...words)) as [number, string[]];
    entries.push(...lines.map((line) => JSON.parse(line) as AuditEntry));
    next = cursor;
  }
  const rules = trail === "keys" ? ((await run("AUDIT.RULES")) as [unknown, number | null][]) : [];
  const patterns = rules.map(([pattern, database]) => {
    const text = typeof pattern === "string" ? pattern : JSON.stringify(pattern);
    return database === null ? text : `${text} DB ${database}`;
  });
  return { entries, next, patterns };
}

export default function AuditLog() {
  const trail = query.value.get("trail") ?? "admin";
  const [match = "", from = ""] = ["match", "from"].map((name) => query.value.get(name) ?? "");
  const { value, problem } = useRefreshed(`${trail} ${from} ${match}`, () => load(trail, match, from));
  const search = (event: SubmitEvent): void => {
    event.preventDefault();
    location.hash = linkTo("audit", {
      trail,
      match: String(new FormData(event.target as HTMLFormElement).get("match")),
    });
  };
  return (
    <div class="audit">
      <div class="title-row">
        <h1>{t("Audit log", "审计日志")}</h1>
        <fieldset class="segments" aria-label={t("Which entries", "条目范围")}>
          {Object.entries(TRAILS).map(([name, [en, zh]]) => (
            <button
              key={name}
              type="button"
              aria-pressed={name === trail}
              onClick={() => (location.hash = linkTo("audit", { trail: name, match }))}
            >
              {t(en, zh)}
            </button>
          ))}
        </fieldset>
      </div>
      <form onSubmit={search}>
        <input
          key={match}
          type="search"
          name="match"
          defaultValue={match}
          maxLength={128}
          aria-label={t("Text to find", "要查找的文本")}
          placeholder={t("User, command or key", "用户、命令或键")}
        />
        <button type="submit">{t("Search", "搜索")}</button>
      </form>
      {problem !== "" && (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
      {trail === "keys" && value !== undefined && <Rules patterns={value.patterns} />}
      {value?.entries.length === 0 && <p class="soft">{t("No entry was found.", "没有找到条目。")}</p>}
      {value !== undefined && value.entries.length > 0 && <Entries entries={value.entries} />}
      {value !== undefined && value.next > 0 && (
        <a href={linkTo("audit", { trail, match, from: String(value.next) })} onClick={() => scrollTo(0, 0)}>
          {t("Older entries", "更早的条目")}
        </a>
      )}
    </div>
  );
}

function Rules({ patterns }: Pick<Page, "patterns">) {
  return (
    <p class="soft">
      {patterns.length === 0 ? t("There is no rule. Add one:", "还没有规则。添加规则：") : t("Rules:", "规则：")}{" "}
      <code>{patterns.length === 0 ? "AUDIT.RULE ADD price:*" : patterns.join(", ")}</code>
    </p>
  );
}

function Entries({ entries }: Pick<Page, "entries">) {
  const titles = [
    "#",
    t("Time (UTC)", "时间（UTC）"),
    t("User", "用户"),
    t("Member", "成员"),
    t("Via", "途径"),
    t("Database", "数据库"),
    t("Command", "命令"),
    t("Outcome", "结果"),
  ];
  return (
    <div class="card scroll">
      <table class="stacks">
        <thead>
          <tr>
            {titles.map((title) => (
              <th key={title} scope="col">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {entries.map(({ args, command, database, member, number, outcome, panel, time, user, via }) => (
            <tr key={number}>
              <td class="soft" data-label={titles[0]}>
                {number}
              </td>
              <td data-label={titles[1]}>{new Date(time).toISOString().slice(0, 19).replace("T", " ")}</td>
              <td data-label={titles[2]}>{user || "–"}</td>
              <td data-label={titles[3]}>{member || "–"}</td>
              <td data-label={titles[4]}>
                {t(via, VIA_IN_CHINESE[via])}
                {panel !== undefined && ` (${panel})`}
              </td>
              <td data-label={titles[5]}>{database}</td>
              <td class="words" data-label={titles[6]}>
                {[command, ...args].join(" ")}
              </td>
              <td data-label={titles[7]}>
                <span class={`dot ${outcome === "ok" ? "good" : "bad"}`}>
                  {outcome === "ok" ? t("ok", "成功") : outcome}
                </span>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

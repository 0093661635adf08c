import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { authorization, signingFetch, signOut } from "./cluster/api.ts";
import { conditions, isWebsite, status } from "./cluster/live.ts";
import { language, type Theme, t, theme } from "./preferences.ts";
import { linkTo, page } from "./route.ts";

const SYMBOLS: Readonly<Record<Theme, string>> = { auto: "◐", light: "☀", dark: "☾" };
const NEXT: Readonly<Record<Theme, Theme>> = { auto: "light", light: "dark", dark: "auto" };

/** Whether a service, such as the ledger, is in use: the genesis has data for it, or this replica runs its server. */
function isOn(service: string): boolean {
  const { cluster, servers = [] } = status.value ?? {};
  return cluster?.services.includes(service) === true || servers.some(({ name }) => name === service);
}

export function Navigation() {
  const themes = { auto: t("automatic", "自动"), light: t("light", "浅色"), dark: t("dark", "深色") };
  return (
    <aside>
      <button type="button" class="skip" onClick={() => document.getElementById("main")!.focus()}>
        {t("Skip to the content", "跳到正文")}
      </button>
      <div class="brand">
        <img src="console/icon.svg" alt="" width="24" height="24" />
        <b>Quorate</b>
        <span class="soft">{status.value?.replica.name}</span>
      </div>
      <nav aria-label={t("Pages", "页面")}>
        {!isWebsite.value && (
          <>
            <Item path="" text={t("Overview", "概览")} />
            <Group title={t("Use", "使用")}>
              <Item path="data" text={t("Data", "数据")} />
              <Item path="search" text={t("Search", "搜索")} />
              <Item path="feeds" text={t("Feeds", "变更流")} />
              {isOn("etcd") && <Item path="etcd" text="etcd" />}
              <Item path="commands" text={t("Command line", "命令行")} />
            </Group>
            <Group title={t("Decide", "决策")}>
              <Item path="votes" text={t("Votes", "表决")} />
              {isOn("ledger") && <Item path="ledger" text={t("Ledger", "账本")} />}
            </Group>
            <Group title={t("Operate", "运维")}>
              <Item path="members" text={t("Members", "成员")} />
              <Item path="administration" text={t("Administration", "管理")} />
              <Item path="audit" text={t("Audit log", "审计日志")} />
              <Item path="agreement" text={t("Agreement", "达成一致")} />
              {conditions.value !== null && <Item path="break" text={t("Break it", "破坏测试")} />}
            </Group>
          </>
        )}
        <Group title={t("Learn", "学习")}>
          <Item path="tour" text={t("Guided tour", "导览")} />
          <Item path="playground" text={t("Playground", "演练场")} />
          <Item path="calculator" text={t("Quorum calculator", "法定多数计算器")} />
        </Group>
      </nav>
      <div class="settings">
        <button
          type="button"
          onClick={() => (language.value = language.value === "en" ? "zh" : "en")}
          lang={language.value === "en" ? "zh-Hans" : "en"}
        >
          {language.value === "en" ? "中文" : "English"}
        </button>
        <button
          type="button"
          onClick={() => (theme.value = NEXT[theme.value])}
          title={t("Colours", "颜色")}
          aria-label={`${t("Colours", "颜色")}: ${themes[theme.value]}`}
        >
          {SYMBOLS[theme.value]} {themes[theme.value]}
        </button>
        {(authorization.value !== "" || signingFetch.value !== undefined) && (
          <button type="button" onClick={signOut}>
            {t("Sign out", "退出登录")}
          </button>
        )}
      </div>
    </aside>
  );
}

function Group({ children, title }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section>
      <p>{title}</p>
      {children}
    </section>
  );
}

function Item({ path, text }: { readonly path: string; readonly text: string }) {
  const isOpen = page.value === path;
  const link = useRef<HTMLAnchorElement>(null);
  // On a phone, the row of links is wider than the page. Some links appear with the status, and move the others.
  const hasStatus = status.value !== undefined;
  useEffect(() => {
    if (isOpen) link.current!.scrollIntoView({ block: "nearest", inline: "center" });
  }, [isOpen, hasStatus]);
  return (
    <a ref={link} href={linkTo(path)} aria-current={isOpen ? "page" : undefined}>
      {text}
    </a>
  );
}

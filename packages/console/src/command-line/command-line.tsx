// A command line with completion and history. Commands and replies look as in redis-cli.
import { computed, signal, useSignal } from "@preact/signals";
import type { CommandSummary } from "@quorate/client/api";
import { useEffect, useRef } from "preact/hooks";
import { status } from "../cluster/live.ts";
import { commandList } from "../cluster/redis-connection.ts";
import { milliseconds } from "../format.ts";
import { t } from "../preferences.ts";
import { disconnect, type Entry, entries, state, submit } from "./terminal.ts";

const HISTORY_MAX = 200;
const SUGGESTIONS_MAX = 8;

const commands = signal<readonly CommandSummary[]>([]);
const line = signal("");
let history: readonly string[] = [];

/**
 * The commands to suggest: those whose name begins with the first word of the line, or only the exact command once that word is
 * complete.
 */
const suggestions = computed(() => {
  const [name = ""] = line.value.trimStart().toUpperCase().split(/\s/);
  if (name === "") return [];
  const isComplete = /\S\s/.test(line.value);
  const found = commands.value.filter((command) =>
    isComplete ? command.name === name : command.name.startsWith(name),
  );
  return found
    .toSorted((a, b) => a.name.length - b.name.length || (a.name < b.name ? -1 : 1))
    .slice(0, SUGGESTIONS_MAX);
});

export function CommandLine() {
  const input = useRef<HTMLInputElement>(null);
  const end = useRef<HTMLDivElement>(null);
  const recalled = useSignal(0);

  useEffect(() => {
    input.current!.focus();
    void commandList()
      .then(({ commands: ofMachine, tunnels }) => {
        const all = [...ofMachine, ...(tunnels["redis"] ?? [])];
        commands.value = [...new Map(all.map((command) => [command.name, command])).values()];
      })
      .catch(() => undefined);
    return disconnect;
  }, []);
  useEffect(() => end.current!.scrollIntoView({ block: "nearest" }), [entries.value]);

  const runLine = () => {
    const text = line.value.trim();
    if (text === "") return;
    line.value = "";
    recalled.value = 0;
    if (text !== history.at(-1) && !/^auth\s/i.test(text)) history = [...history.slice(1 - HISTORY_MAX), text];
    if (text.toLowerCase() === "clear") entries.value = [];
    else submit(text);
  };
  const recall = (by: number) => {
    recalled.value = Math.max(0, Math.min(history.length, recalled.value + by));
    line.value = recalled.value === 0 ? "" : history.at(-recalled.value)!;
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const [first] = suggestions.value;
    if (event.key === "Enter") runLine();
    else if (event.key === "Escape") disconnect();
    else if (event.key === "ArrowUp") recall(1);
    else if (event.key === "ArrowDown") recall(-1);
    else if (event.key === "Tab" && !event.shiftKey && first !== undefined && !/\S\s/.test(line.value))
      line.value = `${first.name} `;
    else return;
    event.preventDefault();
  };

  const { database, isConnected, isInTransaction } = state.value;
  return (
    <>
      <div class="title-row">
        <h1>{t("Command line", "命令行")}</h1>
        <button type="button" disabled={!isConnected} onClick={disconnect}>
          {t("Disconnect", "断开")}
        </button>
      </div>
      <section class="card terminal">
        <div class="log" role="log" aria-label={t("Replies", "回复")}>
          {entries.value.length === 0 && <Introduction />}
          {entries.value.map((entry) => (
            <Line key={entry.id} entry={entry} />
          ))}
          <div ref={end} />
        </div>
        <label class="prompt">
          <span>{`${status.value?.replica.name ?? ""}${database === 0 ? "" : `[${database}]`}${isInTransaction ? "(TX)" : ""}>`}</span>
          <input
            ref={input}
            aria-label={t("Command", "命令")}
            aria-describedby="suggestions"
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={line.value}
            onInput={(event) => (line.value = event.currentTarget.value)}
            onKeyDown={onKeyDown}
          />
        </label>
      </section>
      <ul id="suggestions" class="suggestions">
        {suggestions.value.map(({ name, summary, syntax }) => (
          <li key={name}>
            <button
              type="button"
              onClick={() => {
                line.value = `${name} `;
                input.current!.focus();
              }}
            >
              <code>{syntax}</code>
              <span class="soft" lang="en">
                {summary.replaceAll("`", "")}
              </span>
            </button>
          </li>
        ))}
      </ul>
    </>
  );
}

function Introduction() {
  return (
    <p class="soft">
      {t(
        "Type a command, for example SET greeting hello. Tab completes, ↑ recalls, CLEAR empties this window. Esc disconnects, and so ends SUBSCRIBE and MONITOR.",
        "输入命令，例如 SET greeting hello。Tab 补全，↑ 调出历史，CLEAR 清空窗口。Esc 断开连接，从而结束 SUBSCRIBE 和 MONITOR。",
      )}
    </p>
  );
}

function Line({ entry: { kind, text, tookMs } }: { readonly entry: Entry }) {
  if (kind !== "sent") return <pre class={kind === "note" ? "soft" : kind}>{text}</pre>;
  return (
    <p class="sent">
      <span class="soft">{"> "}</span>
      {text}
      {tookMs !== undefined && <span class="took">{milliseconds(tookMs)}</span>}
    </p>
  );
}

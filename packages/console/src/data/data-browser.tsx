// Keys on the left, the chosen key on the right. Database, filter and key are part of the URL.
import { useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { count, timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";
import { query, replaceQuery } from "../route.ts";
import { countKeys, database, disconnect } from "./database.ts";
import { KeyTree } from "./key-tree.tsx";
import { idOf, KeyList, nameOf, TYPES } from "./keys.ts";
import { NewKey } from "./new-key.tsx";
import { Value } from "./value.tsx";

export function DataBrowser() {
  const prefix = query.value.get("prefix") ?? "";
  const type = query.value.get("type") ?? "";
  const key = query.value.get("key");
  const isCreating = useSignal(false);
  const db = database.value === 0 ? "" : String(database.value);
  const loads = useSignal(0);
  const list = useMemo(() => new KeyList({ prefix, type }), [db, prefix, type, loads.value]);
  useEffect(() => disconnect, []);
  useEffect(() => () => list.close(), [list]);
  const change = (state: { db?: string; prefix?: string; type?: string; key?: string }) => {
    isCreating.value = false;
    replaceQuery({ db, prefix, type, key: key ?? "", ...state });
  };
  return (
    <>
      <div class="title-row data-title">
        <h1>{t("Data", "数据")}</h1>
        <Databases choose={(index) => change({ db: index, key: "" })} />
        <button type="button" class="primary" onClick={() => (isCreating.value = true)}>
          {t("New key", "新建键")}
        </button>
      </div>
      <div class={`browser ${key === null && !isCreating.value ? "" : "is-open"}`}>
        <section class="keys">
          <search>
            <input
              type="search"
              placeholder={t("Prefix, like user:", "前缀，例如 user:")}
              aria-label={t("Prefix of the keys", "键的前缀")}
              value={prefix}
              onInput={debounced((text) => change({ prefix: text }))}
            />
            <select
              aria-label={t("Type", "类型")}
              value={type}
              onChange={(event) => change({ type: event.currentTarget.value })}
            >
              <option value="">{t("all types", "所有类型")}</option>
              {TYPES.map((each) => (
                <option key={each} value={each}>
                  {each}
                </option>
              ))}
            </select>
          </search>
          <KeyTree
            key={`${db} ${prefix}`}
            list={list}
            prefix={prefix}
            chosen={key}
            choose={(id) => change({ key: id })}
            reload={() => (loads.value += 1)}
          />
          {db === "" && <Changes list={list} choose={(id) => change({ key: id })} />}
        </section>
        <section class="card value" aria-live="polite">
          {isCreating.value ? (
            <NewKey
              onDone={(id) => {
                list.touch(id);
                change({ key: id });
              }}
              onCancel={() => (isCreating.value = false)}
            />
          ) : key === null ? (
            <p class="soft hint">{t("Choose a key to see and edit its value.", "选择一个键以查看和编辑其值。")}</p>
          ) : (
            <Value
              key={`${db} ${loads.value} ${key}`}
              name={nameOf(key)}
              changes={list.changes}
              onChanged={() => list.touch(key)}
              onClose={() => change({ key: "" })}
            />
          )}
        </section>
      </div>
    </>
  );
}

const COUNT_EVERY_MS = 3_000;

/** A selector of the database. It lists the databases that have keys, with their numbers of keys. */
export function Databases({ choose }: { readonly choose: (index: string) => void }) {
  const counts = useSignal<ReadonlyMap<number, number> | undefined>(undefined);
  useEffect(() => {
    const load = () => {
      if (!document.hidden)
        countKeys()
          .then((found) => (counts.value = found))
          .catch(() => undefined);
    };
    load();
    const timer = setInterval(load, COUNT_EVERY_MS);
    return () => clearInterval(timer);
  }, []);
  const indexes = [...new Set([0, database.value, ...(counts.value?.keys() ?? [])])].sort((a, b) => a - b);
  return (
    <select
      aria-label={t("Database", "数据库")}
      value={database.value}
      onChange={(event) => choose(event.currentTarget.value)}
    >
      {indexes.map((index) => {
        const keys = counts.value === undefined ? null : (counts.value.get(index) ?? 0);
        return (
          <option key={index} value={index}>
            {t(
              `Database ${index}: ${count(keys)} ${keys === 1 ? "key" : "keys"}`,
              `数据库 ${index}：${count(keys)} 个键`,
            )}
          </option>
        );
      })}
    </select>
  );
}

const SHOWN_CHANGES = 8;

function Changes({ choose, list }: { readonly list: KeyList; readonly choose: (id: string) => void }) {
  const changes = list.changes.value;
  return (
    <div class="changes">
      <h2>{t("Changes", "实时变更")}</h2>
      {changes.length === 0 && (
        <p class="soft">{t("Changes appear here as they are committed.", "提交的变更会实时显示在这里。")}</p>
      )}
      <ol>
        {changes.slice(0, SHOWN_CHANGES).map(({ event, key, revision, time }) => (
          <li key={revision}>
            <time>{timeOfDay(time)}</time>
            <button type="button" onClick={() => choose(idOf(key))}>
              {idOf(key)}
            </button>
            <span class="soft">{event}</span>
          </li>
        ))}
      </ol>
    </div>
  );
}

let timer: ReturnType<typeof setTimeout> | undefined;

/** Calls `run` with the text of an input when typing pauses. */
function debounced(run: (text: string) => void): (event: { currentTarget: HTMLInputElement }) => void {
  return ({ currentTarget }) => {
    clearTimeout(timer);
    timer = setTimeout(() => run(currentTarget.value), 250);
  };
}

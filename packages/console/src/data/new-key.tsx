import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { t } from "../preferences.ts";
import { COLLECTIONS, type Collection, type Row } from "./collections.ts";
import { run } from "./database.ts";
import { NewEntry } from "./entries.tsx";

interface NewKeyProps {
  readonly onDone: (id: string) => void;
  readonly onCancel: () => void;
}

const string: Collection = {
  columns: [["Value", "值"]],
  added: [0],
  sizeCommand: "STRLEN",
  load: async () => ({ rows: [], next: undefined }),
  async put(key: JsonWord, [value]: Row) {
    if ((await run("SET", key, value!, "NX")) === null)
      throw new Error(t("the key exists already; choose it in the list", "键已存在；请在列表中选择它"));
  },
  remove: (key: JsonWord) => run("DEL", key),
};

const CHOICES: Readonly<Record<string, Collection>> = { string, ...COLLECTIONS };

export function NewKey({ onCancel, onDone }: NewKeyProps) {
  const name = useSignal("");
  const type = useSignal("string");
  const problem = useSignal("");
  const collection = CHOICES[type.value]!;
  const add = async (row: Row) => {
    try {
      if (name.value === "") throw new Error(t("the name is missing", "缺少名称"));
      await collection.put(name.value, row);
      onDone(name.value);
      return true;
    } catch (error) {
      problem.value = (error as Error).message;
      return false;
    }
  };
  return (
    <>
      <header>
        <h2>{t("New key", "新建键")}</h2>
        <span class="actions">
          <button type="button" onClick={onCancel}>
            {t("Cancel", "取消")}
          </button>
        </span>
      </header>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      <div class="row">
        <label>
          {t("Name", "名称")}
          <input value={name.value} onInput={(event) => (name.value = event.currentTarget.value)} />
        </label>
        <label>
          {t("Type", "类型")}
          <select value={type.value} onChange={(event) => (type.value = event.currentTarget.value)}>
            {Object.keys(CHOICES).map((each) => (
              <option key={each}>{each}</option>
            ))}
          </select>
        </label>
      </div>
      <NewEntry key={type.value} collection={collection} label={t("Create", "创建")} onAdd={add} />
    </>
  );
}

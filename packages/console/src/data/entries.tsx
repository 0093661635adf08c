// The entries of a hash, a list, a set, a sorted set or a stream, in pages.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { count } from "../format.ts";
import { t } from "../preferences.ts";
import type { Collection, Row } from "./collections.ts";
import { run } from "./database.ts";
import { idOf } from "./keys.ts";
import type { Attempt } from "./value.tsx";

interface EntriesProps {
  readonly name: JsonWord;
  readonly collection: Collection;
  /** The revision of the key's last change. The entries are reloaded when it increases. */
  readonly revision: number;
  readonly attempt: Attempt;
}

export function Entries({ attempt, collection, name, revision }: EntriesProps) {
  const rows = useSignal<readonly Row[]>([]);
  const next = useSignal<string | undefined>(undefined);
  const size = useSignal(0);
  const editing = useSignal(-1);
  const draft = useSignal("");
  const { columns, editable } = collection;

  const load = async (from: string) => {
    const [page, newSize] = await Promise.all([collection.load(name, from), run(collection.sizeCommand, name)]);
    rows.value = from === "0" ? page.rows : [...rows.value, ...page.rows];
    next.value = page.next;
    size.value = Number(newSize);
  };
  // Rows must not move while one of them is edited.
  useEffect(() => {
    if (editing.peek() < 0) void load("0").catch(() => undefined);
  }, [revision, collection]);

  const save = async (row: Row) => {
    const changed = row.map((cell, at) => (at === editable ? draft.value : cell));
    if (await attempt(() => (collection.edit ?? collection.put)(name, changed))) {
      editing.value = -1;
      await load("0");
    }
  };
  const remove = async (row: Row) => {
    if (await attempt(() => collection.remove(name, row))) await load("0");
  };

  return (
    <>
      <div class="scroll">
        <table class="entries">
          <thead>
            <tr>
              {columns.map(([en, zh]) => (
                <th key={en}>{t(en, zh)}</th>
              ))}
              <th class="soft">{t(`${count(size.value)} entries`, `${count(size.value)} 项`)}</th>
            </tr>
          </thead>
          <tbody>
            {rows.value.map((row, at) => (
              <tr key={idOf(row[0]!)}>
                {row.map((cell, column) => (
                  <td key={columns[column]![0]}>
                    {at === editing.value && column === editable ? (
                      <input
                        // biome-ignore lint/a11y/noAutofocus: the user asked to edit this cell.
                        autoFocus
                        aria-label={t("New value", "新值")}
                        value={draft.value}
                        onInput={(event) => (draft.value = event.currentTarget.value)}
                        onKeyDown={(event) => {
                          if (event.key === "Enter") void save(row);
                          if (event.key === "Escape") editing.value = -1;
                        }}
                      />
                    ) : (
                      <span title={idOf(cell)}>{idOf(cell)}</span>
                    )}
                  </td>
                ))}
                <td class="actions">
                  {at === editing.value ? (
                    <button type="button" class="primary" onClick={() => void save(row)}>
                      {t("Save", "保存")}
                    </button>
                  ) : (
                    editable !== undefined &&
                    typeof row[editable] !== "object" && (
                      <button
                        type="button"
                        onClick={() => {
                          draft.value = String(row[editable]);
                          editing.value = at;
                        }}
                      >
                        {t("Edit", "编辑")}
                      </button>
                    )
                  )}
                  <button type="button" class="danger" onClick={() => void remove(row)}>
                    {t("Remove", "移除")}
                  </button>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {next.value !== undefined && (
        <button type="button" class="more" onClick={() => void load(next.value!)}>
          {t("Load more", "加载更多")}
        </button>
      )}
      <NewEntry
        collection={collection}
        label={t("Add", "添加")}
        onAdd={async (row) => {
          const isAdded = await attempt(() => collection.put(name, row));
          if (isAdded) await load("0");
          return isAdded;
        }}
      />
    </>
  );
}

interface NewEntryProps {
  readonly collection: Collection;
  readonly label: string;
  /** Adds the entry that the user has submitted, and returns whether that succeeded. */
  readonly onAdd: (row: Row) => Promise<boolean>;
}

/** A form with one field for each cell of a new entry. */
export function NewEntry({ collection: { added, columns }, label, onAdd }: NewEntryProps) {
  const cells = useSignal<readonly string[]>(columns.map(() => ""));
  const submit = async (event: Event) => {
    event.preventDefault();
    if (await onAdd(cells.value)) cells.value = columns.map(() => "");
  };
  return (
    <form class="row" onSubmit={(event) => void submit(event)}>
      {added.map((column) => (
        <label key={columns[column]![0]}>
          {t(...columns[column]!)}
          <input
            value={cells.value[column]}
            onInput={({ currentTarget }) => (cells.value = cells.value.with(column, currentTarget.value))}
          />
        </label>
      ))}
      <button type="submit">{label}</button>
    </form>
  );
}

// A JSON document. The replica formats it, so large numbers and the order of members stay as they are.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { bytes } from "../format.ts";
import { t } from "../preferences.ts";
import { run, runIf } from "./database.ts";
import type { Attempt } from "./value.tsx";

/**
 * The maximum number of characters of a document that are shown, because a longer text would make the page slow. The user can
 * select a part with a path.
 */
const SHOWN_LENGTH_MAX = 256 * 1024;

interface DocumentValueProps {
  readonly name: JsonWord;
  readonly revision: number;
  readonly attempt: Attempt;
}

export function DocumentValue({ attempt, name, revision }: DocumentValueProps) {
  const loaded = useSignal({ text: "", revision: 0 });
  const path = useSignal("");
  /** The edited text; undefined if nothing is edited. */
  const draft = useSignal<string | undefined>(undefined);

  const load = () =>
    attempt(async () => {
      // The revision is read first, so a change between the two reads makes saving fail.
      const before = Number(await run("REVISION", name));
      const text = await run("JSON.GET", name, "INDENT", "  ", "NEWLINE", "\n", "SPACE", " ", path.value || ".");
      [loaded.value, draft.value] = [{ text: String(text), revision: before }, undefined];
    });
  useEffect(() => {
    if (draft.peek() === undefined) void load();
  }, [revision, path.value]);

  const save = async () => {
    const isSaved = await attempt(async () => {
      if (!(await runIf(["REVISION", name, "=", loaded.value.revision], ["JSON.SET", name, "$", draft.value!])))
        throw new Error(
          t("the value has changed meanwhile; discard your edit to see it", "值已被更改；放弃编辑以查看新值"),
        );
    });
    if (isSaved) await load();
  };

  const { text } = loaded.value;
  const isComplete = text.length <= SHOWN_LENGTH_MAX;
  return (
    <div class="string">
      <textarea
        aria-label={t("Document", "文档")}
        spellcheck={false}
        readOnly={!isComplete || path.value !== ""}
        value={draft.value ?? text.slice(0, SHOWN_LENGTH_MAX)}
        onInput={(event) => (draft.value = event.currentTarget.value)}
      />
      <footer>
        <input
          aria-label={t("Path", "路径")}
          placeholder="$.path"
          disabled={draft.value !== undefined}
          onChange={(event) => (path.value = event.currentTarget.value)}
        />
        {!isComplete && (
          <span class="soft">{t(`the first ${bytes(SHOWN_LENGTH_MAX)}`, `前 ${bytes(SHOWN_LENGTH_MAX)}`)}</span>
        )}
        {draft.value !== undefined && (
          <span class="actions">
            <button type="button" onClick={() => void load()}>
              {t("Discard", "放弃")}
            </button>
            <button type="button" class="primary" onClick={() => void save()}>
              {t("Save", "保存")}
            </button>
          </span>
        )}
      </footer>
    </div>
  );
}

// A string: text, JSON or bytes. Large values are loaded in parts, and only complete texts can be edited.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { bytes } from "../format.ts";
import { t } from "../preferences.ts";
import { run, runIf } from "./database.ts";
import { asText, bytesOf, formatJson, hexDump, joinBytes } from "./text.ts";
import type { Attempt } from "./value.tsx";

const PART_BYTES = 64 * 1024;

interface StringValueProps {
  readonly name: JsonWord;
  readonly revision: number;
  readonly attempt: Attempt;
}

export function StringValue({ attempt, name, revision }: StringValueProps) {
  const loaded = useSignal(new Uint8Array());
  const size = useSignal(0);
  /** The edited text; undefined if nothing is edited. */
  const draft = useSignal<string | undefined>(undefined);
  const isFormatted = useSignal(true);

  const load = async (from: number) => {
    const [part, length] = await Promise.all([run("GETRANGE", name, from, from + PART_BYTES - 1), run("STRLEN", name)]);
    loaded.value = joinBytes(from === 0 ? new Uint8Array() : loaded.value, bytesOf(part));
    size.value = Number(length);
  };
  // A draft is not overwritten: saving it fails if the value has changed.
  useEffect(() => {
    if (draft.peek() === undefined) void load(0).catch(() => undefined);
  }, [revision]);

  const isComplete = loaded.value.length >= size.value;
  const text = asText(loaded.value, isComplete);
  const json = isComplete && text !== undefined ? formatJson(text) : undefined;
  const shown = draft.value ?? (json !== undefined && isFormatted.value ? json.formatted : text);

  const save = () =>
    attempt(async () => {
      const isStillCompact = json?.isCompact === true && isFormatted.value;
      const saved = isStillCompact ? (formatJson(draft.value!)?.compact ?? draft.value!) : draft.value!;
      const held = await runIf(["VALUE", name, "=", text!], ["SET", name, saved, "KEEPTTL"]);
      if (!held)
        throw new Error(
          t("the value has changed meanwhile; discard your edit to see it", "值已被更改；放弃编辑以查看新值"),
        );
      draft.value = undefined;
      await load(0);
    });
  const discard = () => {
    draft.value = undefined;
    void load(0).catch(() => undefined);
  };

  return (
    <div class="string">
      {text === undefined ? (
        <pre class="bytes">{hexDump(loaded.value)}</pre>
      ) : (
        <textarea
          aria-label={t("Value", "值")}
          spellcheck={false}
          readOnly={!isComplete}
          value={shown ?? ""}
          onInput={(event) => (draft.value = event.currentTarget.value)}
        />
      )}
      <footer>
        <span class="soft">
          {isComplete
            ? bytes(size.value)
            : t(
                `${bytes(loaded.value.length)} of ${bytes(size.value)}`,
                `${bytes(loaded.value.length)}/${bytes(size.value)}`,
              )}
        </span>
        {!isComplete && (
          <button type="button" onClick={() => void load(loaded.value.length)}>
            {t("Load more", "加载更多")}
          </button>
        )}
        {json !== undefined && draft.value === undefined && (
          <label>
            <input
              type="checkbox"
              checked={isFormatted.value}
              onChange={() => (isFormatted.value = !isFormatted.value)}
            />
            {t("Format JSON", "格式化 JSON")}
          </label>
        )}
        {draft.value !== undefined && (
          <span class="actions">
            <button type="button" onClick={discard}>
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

// One key: its type, its expiry, and its value.
import { type ReadonlySignal, useSignal } from "@preact/signals";
import type { Change, JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { bytes, duration } from "../format.ts";
import { t } from "../preferences.ts";
import { COLLECTIONS } from "./collections.ts";
import { run } from "./database.ts";
import { DocumentValue } from "./document-value.tsx";
import { Entries } from "./entries.tsx";
import { Groups } from "./groups.tsx";
import { DOCUMENT, idOf } from "./keys.ts";
import { LEASES, Lease } from "./lease.tsx";
import { StringValue } from "./string-value.tsx";

interface ValueProps {
  readonly name: JsonWord;
  readonly changes: ReadonlySignal<readonly Change[]>;
  /** Called when the page may have changed the key. */
  readonly onChanged: () => void;
  readonly onClose: () => void;
}

export function Value({ changes, name, onChanged, onClose }: ValueProps) {
  const type = useSignal("");
  const expiresInMs = useSignal(-1);
  const size = useSignal<number | null>(null);
  const problem = useSignal("");
  const id = idOf(name);
  const revision = changes.value.find(({ key }) => idOf(key) === id)?.revision ?? 0;

  const load = async () => {
    try {
      const usage = run("MEMORY", "USAGE", name).catch(() => null);
      const [newType, left, used] = await Promise.all([run("TYPE", name), run("PTTL", name), usage]);
      size.value = used as number | null;
      type.value = String(newType);
      expiresInMs.value = Number(left);
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  useEffect(() => void load(), [revision]);

  /**
   * Runs `change`, which edits the shown key, and then reloads the key. If that fails, it shows the error. Returns whether it
   * succeeded.
   */
  const attempt = async (change: () => Promise<unknown>): Promise<boolean> => {
    problem.value = "";
    try {
      await change();
      onChanged();
      await load();
      return true;
    } catch (error) {
      problem.value = (error as Error).message;
      return false;
    }
  };
  const expire = () => {
    const text = prompt(t("Seconds until the key expires; empty: never", "多少秒后过期；留空表示永不过期"), "3600");
    if (text === null) return;
    void attempt(() => (text.trim() === "" ? run("PERSIST", name) : run("EXPIRE", name, text.trim())));
  };
  const remove = () => {
    if (confirm(t(`Delete ${id}?`, `删除 ${id}?`))) void attempt(() => run("DEL", name));
  };

  const collection = COLLECTIONS[type.value];
  const isLease = type.value in LEASES;
  const hasNoView = !isLease && collection === undefined && !["", "none", "string", DOCUMENT].includes(type.value);
  return (
    <>
      <header>
        <button type="button" class="back" onClick={onClose} aria-label={t("Back to the keys", "返回键列表")}>
          ←
        </button>
        <h2>{id}</h2>
        <i class={`type ${type.value}`}>{type.value}</i>
        {size.value !== null && <i class="type">{t(`uses ${bytes(size.value)}`, `占用 ${bytes(size.value)}`)}</i>}
        {type.value !== "none" && type.value !== "" && (
          <span class="actions">
            <button type="button" onClick={expire}>
              {expiresInMs.value < 0
                ? t("never expires", "永不过期")
                : t(`expires in ${duration(expiresInMs.value)}`, `${duration(expiresInMs.value)} 后过期`)}
            </button>
            <button type="button" class="danger" onClick={remove}>
              {t("Delete", "删除")}
            </button>
          </span>
        )}
      </header>
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      {type.value === "none" && <p class="soft hint">{t("The key does not exist.", "键不存在。")}</p>}
      {type.value === "string" && <StringValue name={name} revision={revision} attempt={attempt} />}
      {type.value === DOCUMENT && <DocumentValue name={name} revision={revision} attempt={attempt} />}
      {type.value === "stream" && <Groups name={name} revision={revision} />}
      {collection !== undefined && (
        <Entries name={name} collection={collection} revision={revision} attempt={attempt} />
      )}
      {hasNoView && (
        <p class="soft hint">
          {t(
            `Values of type ${type.value} can be used on the command line.`,
            `类型为 ${type.value} 的值可在命令行中使用。`,
          )}
        </p>
      )}
      {isLease && <Lease name={name} type={type.value} revision={revision} />}
    </>
  );
}

/**
 * A function that runs `change`, an edit of the shown key, and shows the error if it fails. It returns whether the edit
 * succeeded.
 */
export type Attempt = (change: () => Promise<unknown>) => Promise<boolean>;

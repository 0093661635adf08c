// The keys as a tree of their prefixes. Only open folders are grouped, and only the shown keys are described.
import { useSignal } from "@preact/signals";
import { useEffect, useMemo } from "preact/hooks";
import { bytes, count, duration, timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";
import { type KeyList, NAMES_MAX } from "./keys.ts";
import { type Folder, levelOf } from "./prefixes.ts";

const ROWS_AT_ONCE = 50;
/** The maximum depth of folders in the tree of keys. A folder at this depth lists all its keys directly, without subfolders. */
const DEPTH_MAX = 8;

interface TreeProps {
  readonly list: KeyList;
  readonly chosen: string | null;
  readonly choose: (id: string) => void;
}

export function KeyTree({ prefix, reload, ...props }: TreeProps & { readonly prefix: string; reload(): void }) {
  const { list } = props;
  return (
    <div class="card key-list">
      <Coverage list={list} reload={reload} />
      {list.problem.value !== "" && <p class="problem">{list.problem.value}</p>}
      <div class="tree">
        <Branch {...props} folder={{ prefix, ids: list.ids.value }} depth={0} />
      </div>
    </div>
  );
}

/** A status line that shows whether the tree lists all keys or only a sample, and whether it is still updated when keys change. */
function Coverage({ list, reload }: { readonly list: KeyList; reload(): void }) {
  const isComplete = list.isComplete.value;
  const isLoading = list.isLoading.value;
  const frozenAt = list.frozenAt.value;
  const { length } = list.ids.value;
  const found = count(length);
  const all = length === 1 ? t("1 key", "1 个键") : t(`All ${found} keys, sorted`, `全部 ${found} 个键，已排序`);
  const sample = isLoading
    ? t(`Loading … ${found} keys so far, unsorted`, `加载中 … 已有 ${found} 个键，未排序`)
    : t(`A sample of ${found} keys, unsorted`, `${found} 个键的样本，未排序`);
  return (
    <p class={`coverage ${isComplete || isLoading ? "" : "is-sample"}`} role="status">
      <span>
        {!isComplete ? sample : length === 0 ? t("No keys", "没有键") : all}
        {frozenAt !== undefined && t(`, as of ${timeOfDay(frozenAt)}`, `，截至 ${timeOfDay(frozenAt)}`)}
        {length >= NAMES_MAX && !isComplete && t(". Give a prefix.", "。请指定前缀。")}
      </span>
      {!isComplete && !isLoading && length < NAMES_MAX && (
        <button type="button" onClick={() => void list.load(true)}>
          {t("Load all", "加载全部")}
        </button>
      )}
      {frozenAt !== undefined && (
        <button type="button" onClick={reload}>
          {t("Reload", "重新加载")}
        </button>
      )}
    </p>
  );
}

interface BranchProps extends TreeProps {
  readonly folder: Folder;
  readonly depth: number;
}

function Branch(props: BranchProps) {
  const { choose, chosen, depth, folder, list } = props;
  const rowsMax = useSignal(ROWS_AT_ONCE);
  const level = useMemo(
    () => (depth < DEPTH_MAX ? levelOf(folder.ids, folder.prefix.length) : { folders: [], ids: folder.ids }),
    [folder.ids],
  );
  const folders = level.folders.slice(0, rowsMax.value);
  const ids = level.ids.slice(0, rowsMax.value);
  const hidden = level.folders.length + level.ids.length - folders.length - ids.length;
  useEffect(() => list.describe(ids), [list, level, rowsMax.value]);
  // The first level shows whole names, because its prefix is that of the filter.
  const offset = depth === 0 ? 0 : folder.prefix.length;
  return (
    <ul>
      {folders.map((each) => (
        <FolderItem {...props} key={each.prefix} folder={each} depth={depth + 1} offset={offset} />
      ))}
      {ids.map((id) => (
        <li key={id}>
          <button type="button" title={id} aria-pressed={id === chosen} onClick={() => choose(id)}>
            <span>{id.slice(offset) || id}</span>
            <Facts list={list} id={id} />
          </button>
        </li>
      ))}
      {hidden > 0 && (
        <li>
          <button type="button" class="further" onClick={() => (rowsMax.value *= 2)}>
            {t(`Show more (${count(hidden)} hidden)`, `显示更多（还有 ${count(hidden)} 项）`)}
          </button>
        </li>
      )}
    </ul>
  );
}

function FolderItem({ offset, ...props }: BranchProps & { readonly offset: number }) {
  const { chosen, folder, list } = props;
  const isOpen = useSignal(false);
  const hasChosen = chosen?.startsWith(folder.prefix) === true;
  useEffect(() => {
    if (hasChosen) isOpen.value = true;
  }, [hasChosen]);
  const keys = `${list.isComplete.value ? "" : "≥ "}${count(folder.ids.length)}`;
  return (
    <li>
      <button
        type="button"
        title={folder.prefix}
        aria-expanded={isOpen.value}
        onClick={() => (isOpen.value = !isOpen.value)}
      >
        <span>{folder.prefix.slice(offset)}</span>
        <i class="type">{t(`${keys} keys`, `${keys} 个键`)}</i>
      </button>
      {isOpen.value && <Branch {...props} />}
    </li>
  );
}

function Facts({ id, list }: { readonly id: string; readonly list: KeyList }) {
  const facts = list.facts.value.get(id);
  const now = useSignal(Date.now());
  const expiresAt = facts?.expiresAt;
  useEffect(() => {
    if (expiresAt === undefined) return;
    now.value = Date.now();
    const timer = setInterval(() => (now.value = Date.now()), 1000);
    return () => clearInterval(timer);
  }, [expiresAt]);
  if (facts === undefined) return null;
  const left = expiresAt === undefined ? "" : duration(Math.max(0, expiresAt - now.value));
  return (
    <>
      {left !== "" && <i class="type warn">{t(`${left} left`, `剩余 ${left}`)}</i>}
      <i class="type">{facts.type}</i>
      <i class="type size">{bytes(facts.bytes)}</i>
    </>
  );
}

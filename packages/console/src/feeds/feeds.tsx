// The feeds of a database. The URL has the database, and the feed whose newest entries are shown.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { type FeedInfo, type FeedOptions, feedsOf } from "@quorate/client/feeds";
import { useEffect } from "preact/hooks";
import { useRefreshed } from "../cluster/refreshed.ts";
import { Databases } from "../data/data-browser.tsx";
import { database, disconnect, run } from "../data/database.ts";
import { idOf } from "../data/keys.ts";
import type { Attempt } from "../data/value.tsx";
import { bytes, count, percent, timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo, query, replaceQuery } from "../route.ts";

const NEWEST = 10;
const SHOWN_LENGTH_MAX = 300;

/**
 * The client API for feeds, which sends its commands to the database that the page has selected. It converts all arguments to
 * strings, which loses nothing because this page sends no binary arguments.
 */
const feeds = feedsOf({ run: async ({ decode, words }) => decode(await run(...words.map(String))) });

const STATES: Readonly<Record<FeedInfo["state"], readonly [en: string, zh: string, tone: string]>> = {
  following: ["follows changes", "正在记录变更", "good"],
  copying: ["copies existing keys", "正在复制已有的键", "warn"],
  waiting: ["waiting for space", "等待空间", "warn"],
  full: ["full", "已满", "bad"],
  stopped: ["stopped", "已停止", "bad"],
};

/** What is wrong with a feed, and what to do. */
function diagnosisOf({ owner, reason, state }: FeedInfo): string | undefined {
  if (reason === "permission")
    return t(
      `The owner ${owner} has lost a permission, so later changes are missing. Restart the feed as a user who may read the prefix.`,
      `所有者 ${owner} 失去了权限，因此之后的变更没有记录。请以有权读取该前缀的用户重启此变更流。`,
    );
  if (reason === "suspended")
    return t(
      "The work of this feed has failed, so later changes are missing. Ask an administrator to run WORK.LIST and WORK.RETRY.",
      "此变更流的后台工作失败了，因此之后的变更没有记录。请让管理员运行 WORK.LIST 和 WORK.RETRY。",
    );
  if (state === "full")
    return t(
      "Writes to the prefix fail with FEEDFULL. Let the reader trim the stream, or delete the feed.",
      "对该前缀的写入会因 FEEDFULL 而失败。请让读取方裁剪它的流，或删除此变更流。",
    );
  if (state === "waiting")
    return t(
      "The copy of the existing keys continues when a reader has trimmed the stream.",
      "读取方裁剪它的流之后，才会继续复制已有的键。",
    );
  return undefined;
}

export default function FeedsPage() {
  const db = database.value === 0 ? "" : String(database.value);
  const chosen = query.value.get("feed");
  const isCreating = useSignal(false);
  const refusal = useSignal("");
  const { value, problem, refresh } = useRefreshed(db, async () => ({
    db,
    all: await Promise.all((await feeds.list()).map(feeds.info)),
  }));
  useEffect(() => disconnect, []);
  const attempt: Attempt = async (change) => {
    refusal.value = "";
    try {
      await change();
      refresh();
      return true;
    } catch (error) {
      refusal.value = (error as Error).message;
      return false;
    }
  };
  const create = async (name: string, options: FeedOptions): Promise<void> => {
    if (!(await attempt(() => feeds.create(name, options)))) return;
    isCreating.value = false;
    replaceQuery({ db, feed: name });
  };
  // The buttons of another database's feed would act on this database.
  const listed = value?.db === db ? value.all : undefined;
  return (
    <div class="feeds">
      <div class="title-row data-title">
        <h1>{t("Feeds", "变更流")}</h1>
        <Databases choose={(index) => replaceQuery({ db: index })} />
        <button type="button" class="primary" onClick={() => (isCreating.value = true)}>
          {t("New feed", "新建变更流")}
        </button>
      </div>
      <p class="soft">
        {t(
          "A feed records each change under a prefix in a stream. To copy it to another cluster, Redis or Kafka, run",
          "变更流把某个前缀下的每次变更记录到一个流中。要把它复制到其他集群、Redis 或 Kafka，请运行",
        )}{" "}
        <code>quorate forward</code>
      </p>
      {isCreating.value && <NewFeed create={create} onCancel={() => (isCreating.value = false)} />}
      {(refusal.value || problem) !== "" && (
        <p class="problem" role="alert">
          {refusal.value || problem}
        </p>
      )}
      {listed?.length === 0 && <p>{t("This database has no feed.", "此数据库没有变更流。")}</p>}
      {listed?.map((feed) => (
        <Feed key={feed.name} feed={feed} db={db} isChosen={feed.name === chosen} attempt={attempt} />
      ))}
    </div>
  );
}

interface NewFeedProps {
  readonly create: (name: string, options: FeedOptions) => Promise<void>;
  readonly onCancel: () => void;
}

function NewFeed({ create, onCancel }: NewFeedProps) {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    void create(String(data.get("name")), {
      prefix: String(data.get("prefix")),
      maxLength: Number(data.get("length")),
      whenFull: data.get("full") as FeedInfo["whenFull"],
    });
  };
  return (
    <form class="card row" onSubmit={submit}>
      <label>
        {t("Name", "名称")}
        <input name="name" required maxLength={64} placeholder="users" />
      </label>
      <label>
        {t("Prefix; empty: all keys", "前缀；留空表示所有键")}
        <input name="prefix" placeholder="user:" />
      </label>
      <label>
        {t("Maximum entries", "条目上限")}
        <input name="length" type="number" required min={10} defaultValue="1000000" />
      </label>
      <label>
        {t("When it is full", "写满之后")}
        <select name="full">
          <option value="trim">{t("remove old entries", "删除最旧的条目")}</option>
          <option value="refuse">{t("refuse writes", "拒绝写入")}</option>
        </select>
      </label>
      <span class="actions">
        <button type="submit" class="primary">
          {t("Create", "创建")}
        </button>
        <button type="button" onClick={onCancel}>
          {t("Cancel", "取消")}
        </button>
      </span>
    </form>
  );
}

interface FeedProps {
  readonly feed: FeedInfo;
  readonly db: string;
  readonly isChosen: boolean;
  readonly attempt: Attempt;
}

function Feed({ attempt, db, feed, isChosen }: FeedProps) {
  const { length, maxBytes, maxLength, name, owner, prefix, state, stream, whenFull } = feed;
  const [en, zh, tone] = STATES[state];
  const fullness = Math.min(1, Math.max(length / maxLength, feed.bytes / maxBytes));
  const diagnosis = diagnosisOf(feed);
  const restart = (): void => {
    const question = t(
      `Restart ${name}? Its entries are deleted, and it records all keys again.`,
      `重启 ${name}？它的条目会被删除，然后重新记录所有键。`,
    );
    if (confirm(question)) void attempt(() => feeds.restart(name));
  };
  const drop = (): void => {
    if (confirm(t(`Delete ${name} and its entries?`, `删除 ${name} 及其条目？`))) void attempt(() => feeds.drop(name));
  };
  return (
    <article class="card" aria-label={name}>
      <header>
        <h2>{name}</h2>
        <span class={`dot ${tone}`}>{t(en, zh)}</span>
        <span class="actions">
          <button type="button" onClick={restart}>
            {t("Restart", "重启")}
          </button>
          <button type="button" class="danger" onClick={drop}>
            {t("Delete", "删除")}
          </button>
        </span>
      </header>
      {diagnosis !== undefined && <p class={tone === "bad" ? "problem" : "banner"}>{diagnosis}</p>}
      <dl>
        <div>
          <dt>{t("Prefix", "前缀")}</dt>
          <dd>
            {prefix === "" ? t("all keys", "所有键") : <code>{printable(prefix)}</code>}
            {owner !== "" && <small>{t(`owner: ${owner}`, `所有者：${owner}`)}</small>}
          </dd>
        </div>
        <div>
          <dt>{t("Stream", "流")}</dt>
          <dd>
            <a href={linkTo("data", { db, key: stream })}>{stream}</a>
          </dd>
        </div>
        <div>
          <dt>{t(`${percent(fullness)} full`, `已用 ${percent(fullness)}`)}</dt>
          <dd>
            {t(`${count(length)} of ${count(maxLength)} entries`, `${count(length)} / ${count(maxLength)} 条`)}
            <small>
              {t(`${bytes(feed.bytes)} of ${bytes(maxBytes)}`, `${bytes(feed.bytes)} / ${bytes(maxBytes)}`)}
            </small>
          </dd>
        </div>
        <div>
          <dt>{t("When it is full", "写满之后")}</dt>
          <dd>{whenFull === "trim" ? t("removes old entries", "删除最旧的条目") : t("refuses writes", "拒绝写入")}</dd>
        </div>
      </dl>
      <a href={linkTo("feeds", { db, feed: isChosen ? "" : name })} aria-expanded={isChosen}>
        {isChosen ? t("Hide the entries", "隐藏条目") : t("Show the newest entries", "显示最新条目")}
      </a>
      {isChosen && <Newest stream={stream} position={`${feed.position} ${length}`} />}
    </article>
  );
}

const printable = (word: string | Uint8Array): string =>
  typeof word === "string" ? word : idOf({ base64: btoa(String.fromCharCode(...word)) });

type Entry = readonly [id: string, fields: readonly JsonWord[]];

/**
 * A list of the newest entries of a feed. The entries can be large, so they are loaded again only when `position`, a text that
 * changes when the feed advances, has changed.
 */
function Newest({ position, stream }: { readonly stream: string; readonly position: string }) {
  const entries = useSignal<readonly Entry[]>([]);
  const problem = useSignal("");
  useEffect(() => {
    let isCurrent = true;
    run("XREVRANGE", stream, "+", "-", "COUNT", NEWEST).then(
      (reply) => isCurrent && ([entries.value, problem.value] = [reply as unknown as readonly Entry[], ""]),
      (error: Error) => isCurrent && (problem.value = error.message),
    );
    return () => void (isCurrent = false);
  }, [position]);
  if (problem.value !== "") return <p class="problem">{problem.value}</p>;
  return (
    <ol>
      {entries.value.map(([id, fields]) => {
        const words = fields.filter((_, at) => at % 2 === 1 && fields[at - 1] !== "last");
        const text = words.map(idOf).join(" ");
        return (
          <li key={id}>
            <time class="soft" title={id}>
              {timeOfDay(Number.parseInt(id, 10))}
            </time>
            <code>{text.length > SHOWN_LENGTH_MAX ? `${text.slice(0, SHOWN_LENGTH_MAX)} …` : text}</code>
          </li>
        );
      })}
    </ol>
  );
}

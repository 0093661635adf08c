// Searches an index. The URL has the index, the query, and the place at which the page begins.
import { type Hit, type IndexInfo, type SearchResult, searchOf } from "@quorate/client/search";
import { run } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { bytes } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo, query } from "../route.ts";

const PAGE = 20;
const PASSAGE_WORDS = 40;
const SHOWN_LENGTH_MAX = 600;
/**
 * The control character that the replica is asked to put before and after each matched word in a search result. It is used
 * instead of HTML tags, so that the page never has to treat a stored value as HTML. Texts rarely contain this character.
 */
const MARK = "\u001f";

/**
 * The client API for search, which sends its commands to the replica that serves the page. It converts all arguments to strings,
 * which loses nothing because this page sends no binary arguments.
 */
const search = searchOf({ run: async ({ decode, words }) => decode(await run(...words.map(String))) });

interface Page {
  readonly names: readonly string[];
  readonly info?: IndexInfo;
  readonly result?: SearchResult;
  /** The error message if the replica has refused the search query. */
  readonly refusal?: string;
}

async function load(wanted: string, text: string, offset: number): Promise<Page> {
  const names = await search.listIndexes();
  const name = wanted || names[0];
  if (name === undefined) return { names };
  const info = await search.info(name);
  const fields = info.fields.filter(({ type }) => type !== "vector").map((field) => field.name);
  const options = { fields, offset, count: PAGE, highlight: [MARK, MARK], passageWords: PASSAGE_WORDS } as const;
  const { highlight: _, passageWords: __, ...unmarked } = options;
  try {
    // Retry without highlights, because an index can exclude them.
    const result = await search
      .search(name, text || "*", options)
      .catch(() => search.search(name, text || "*", unmarked));
    return { names, info, result };
  } catch (error) {
    return { names, info, refusal: (error as Error).message };
  }
}

export default function SearchPage() {
  const [index = "", text = "", from = ""] = ["index", "q", "from"].map((name) => query.value.get(name) ?? "");
  const offset = Number(from) || 0;
  const { value, problem } = useRefreshed(`${index} ${offset} ${text}`, () => load(index, text, offset));
  const submit = (form: HTMLFormElement): void => {
    const data = new FormData(form);
    location.hash = linkTo("search", { index: String(data.get("index")), q: String(data.get("q")) });
  };
  const { names = [], info, result, refusal = problem } = value ?? {};
  return (
    <div class="search">
      <h1>{t("Search", "搜索")}</h1>
      {value !== undefined && names.length === 0 && (
        <p class="soft">
          {t("There is no index. Create one on the command line:", "还没有索引。请在命令行中创建：")}{" "}
          <code>FT.CREATE books PREFIX 1 book: SCHEMA title TEXT year NUMERIC</code>
        </p>
      )}
      {names.length > 0 && (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            submit(event.currentTarget);
          }}
        >
          <select
            name="index"
            aria-label={t("Index", "索引")}
            value={info?.name}
            onChange={(event) => submit(event.currentTarget.form!)}
          >
            {names.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
          <input
            key={text}
            type="search"
            name="q"
            defaultValue={text}
            aria-label={t("Query", "查询")}
            placeholder={'word "a phrase" pre* @tag:{a} @number:[1 9]'}
          />
          <button type="submit">{t("Search", "搜索")}</button>
        </form>
      )}
      {refusal !== "" && (
        <p class="problem" role="alert">
          {refusal}
        </p>
      )}
      {info !== undefined && <Summary info={info} />}
      {result !== undefined && <p role="status">{t(`Matches: ${result.total}`, `匹配：${result.total}`)}</p>}
      {result?.total === 0 && info?.language !== "chinese" && /\p{Script=Han}/u.test(text) && (
        <p class="banner">
          {t(
            "This index does not split Chinese text into words. Create an index with",
            "此索引不会对中文分词。创建索引时请加上",
          )}{" "}
          <code>LANGUAGE chinese</code>
        </p>
      )}
      {result?.hits.map((hit) => (
        <Result key={hit.key} hit={hit} />
      ))}
      {result !== undefined && offset + PAGE < result.total && (
        <a href={linkTo("search", { index, q: text, from: String(offset + PAGE) })} onClick={() => scrollTo(0, 0)}>
          {t("Next page", "下一页")}
        </a>
      )}
    </div>
  );
}

function Summary({ info }: { readonly info: IndexInfo }) {
  const percent = Math.floor(100 * info.progress);
  return (
    <>
      <p class="soft">
        {t(`Keys: ${info.documents}`, `键：${info.documents}`)} · {bytes(info.bytes)} ·{" "}
        {info.fields.map(({ name, type }) => `@${name} (${type})`).join(", ")}
        {percent < 100 && ` · ${t(`adding existing keys: ${percent} %`, `正在添加已有的键：${percent}%`)}`}
      </p>
      {info.failed > 0 && (
        <details>
          <summary>{t(`Keys that do not fit the schema: ${info.failed}`, `不符合模式的键：${info.failed}`)}</summary>
          {info.failures.map(({ key, error }) => (
            <p key={key}>
              <a href={linkTo("data", { key })}>{key}</a>: {error}
            </p>
          ))}
        </details>
      )}
    </>
  );
}

function Result({ hit: { key, score, fields } }: { readonly hit: Hit }) {
  return (
    <article class="card">
      <a href={linkTo("data", { key })}>{key}</a> {score > 0 && <span class="soft">{score.toFixed(2)}</span>}
      <dl>
        {Object.entries(fields).map(([name, value]) => (
          <div key={name}>
            <dt class="soft">{name}</dt>
            <dd>
              {String(value)
                .slice(0, SHOWN_LENGTH_MAX)
                .split(MARK)
                .map((part, at) => (at % 2 === 0 ? part : <mark key={at}>{part}</mark>))}
            </dd>
          </div>
        ))}
      </dl>
    </article>
  );
}

// The keys below a prefix on the left, the chosen key with its history on the right.
import { useRefreshed } from "../cluster/refreshed.ts";
import { bytes, count } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo } from "../route.ts";
import { printValue } from "./bytes.ts";
import { DetailsHeader, Facts, linkWith, Pages, Problem, parameter, printLease } from "./parts.tsx";
import { REFRESH_MS, readEntries, readHistory, type Version } from "./reads.ts";

export function Keys() {
  const [prefix = "", from = "", key = "", before = ""] = ["prefix", "from", "key", "before"].map(parameter);
  const search = (event: SubmitEvent): void => {
    event.preventDefault();
    location.hash = linkTo("etcd", { prefix: String(new FormData(event.target as HTMLFormElement).get("prefix")) });
  };
  return (
    <div class={`browser ${key === "" ? "" : "is-open"}`}>
      <section class="keys">
        <form onSubmit={search}>
          <input
            key={prefix}
            type="search"
            name="prefix"
            defaultValue={prefix}
            aria-label={t("Prefix of the keys", "键的前缀")}
            placeholder={t("Prefix, like /registry/", "前缀，例如 /registry/")}
          />
          <button type="submit">{t("Show", "显示")}</button>
        </form>
        <Entries key={`${prefix}\n${from}`} prefix={prefix} from={from} />
      </section>
      <section class="card value">
        {key === "" ? (
          <p class="soft hint">{t("Choose a key to see its value and history.", "选择一个键以查看其值和历史。")}</p>
        ) : (
          <History key={`${key}\n${before}`} name={key} before={before} />
        )}
      </section>
    </div>
  );
}

function Entries({ from, prefix }: { readonly prefix: string; readonly from: string }) {
  const { value, problem } = useRefreshed("", () => readEntries(prefix, from), REFRESH_MS);
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const parent = prefix.replace(/[^/]*\/?$/, "");
  const isDenied = problem.includes("etcdserver: permission denied");
  return (
    <>
      <Problem
        text={
          isDenied
            ? t(
                "You may not read all keys here. Give a prefix that you may read.",
                "你无权读取这里的所有键。请输入你有权读取的前缀。",
              )
            : problem
        }
      />
      {value !== undefined && (
        <div class="card">
          <ul>
            {prefix !== "" && (
              <li>
                <a
                  href={linkTo("etcd", { prefix: parent === "/" ? "" : parent })}
                  aria-label={t("Parent folder", "上级文件夹")}
                >
                  <code>..</code>
                </a>
              </li>
            )}
            {value.items.map(({ name, revision }) => (
              <li key={name}>
                <a
                  href={
                    revision === undefined
                      ? linkTo("etcd", { prefix: name })
                      : linkWith({ key: name, before: "", revision: "" })
                  }
                  aria-current={name === parameter("key")}
                >
                  <code>{name.slice(folder.length) || name}</code>
                  <span class="type">
                    {revision === undefined
                      ? t("folder", "文件夹")
                      : t(`revision ${count(revision)}`, `修订号 ${count(revision)}`)}
                  </span>
                </a>
              </li>
            ))}
          </ul>
          {value.items.length === 0 && <p class="soft hint">{t("No key was found.", "没有找到键。")}</p>}
          <Pages name="from" next={value.next} />
        </div>
      )}
    </>
  );
}

function History({ before, name }: { readonly name: string; readonly before: string }) {
  const { value, problem } = useRefreshed("", () => readHistory(name, before), REFRESH_MS);
  const versions = value?.items ?? [];
  const chosen = versions.find(({ revision }) => String(revision) === parameter("revision")) ?? versions[0];
  return (
    <>
      <DetailsHeader name="key" title={name} />
      <Problem text={problem} />
      {value?.items.length === 0 && (
        <p class="soft hint">{t("The store has no version of this key.", "存储中没有此键的任何版本。")}</p>
      )}
      {chosen?.version === 0 && (
        <p class="soft hint">
          {t(`Revision ${count(chosen.revision)} deleted the key.`, `修订号 ${count(chosen.revision)} 删除了此键。`)}
        </p>
      )}
      {chosen !== undefined && chosen.version > 0 && <Value {...chosen} />}
      {chosen !== undefined && (
        <>
          <h3>{t("History since the last compaction", "上次压缩以来的历史")}</h3>
          <ul>
            {versions.map(({ revision, value, version }) => (
              <li key={revision}>
                <a href={linkWith({ revision: String(revision) })} aria-current={revision === chosen.revision}>
                  <span>{t(`Revision ${count(revision)}`, `修订号 ${count(revision)}`)}</span>
                  <span class="type">
                    {version === 0
                      ? t("deleted", "已删除")
                      : t(
                          `version ${count(version)}, ${bytes(value.length)}`,
                          `版本 ${count(version)}，${bytes(value.length)}`,
                        )}
                  </span>
                </a>
              </li>
            ))}
          </ul>
        </>
      )}
      <Pages name="before" next={value?.next} />
    </>
  );
}

function Value({ created, lease, revision, value, version }: Version) {
  const { isBinary, shownBytes, text } = printValue(value);
  const size = bytes(value.length);
  return (
    <>
      <Facts
        facts={[
          [t("Revision", "修订号"), count(revision)],
          [t("Created in", "创建于"), count(created)],
          [t("Version", "版本"), count(version)],
          [
            t("Size", "大小"),
            shownBytes === value.length
              ? size
              : t(`${size}, ${bytes(shownBytes)} shown`, `${size}，显示 ${bytes(shownBytes)}`),
          ],
          [
            t("Lease", "租约"),
            lease === "0" ? "–" : <a href={linkTo("etcd", { view: "leases", lease })}>{printLease(lease)}</a>,
          ],
        ]}
      />
      <pre class={isBinary ? "" : "text"}>{text}</pre>
    </>
  );
}

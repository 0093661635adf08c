// The store of the etcd API: its state, keys, leases and watchers. The page changes nothing.
import { fieldsOf, run } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { bytes, count } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo } from "../route.ts";
import { Keys } from "./keys.tsx";
import { Leases } from "./leases.tsx";
import { Facts, Problem, parameter } from "./parts.tsx";
import { Watchers } from "./watchers.tsx";

const VIEWS = [
  { name: "", title: ["Keys", "键"], View: Keys },
  { name: "leases", title: ["Leases", "租约"], View: Leases },
  { name: "watchers", title: ["Watchers", "监视者"], View: Watchers },
] as const;

type Status = Readonly<
  Record<"revision" | "compacted" | "compacting" | "retained" | "keys" | "key-bytes" | "history-bytes", number>
> & { readonly phase: string };

export default function Etcd() {
  const { value, problem } = useRefreshed("", async () => fieldsOf(await run("ETCD.STATUS")) as Status);
  const chosen = VIEWS.find(({ name }) => name === parameter("view")) ?? VIEWS[0];
  return (
    <div class="etcd">
      <div class="title-row">
        <h1>etcd</h1>
        <fieldset class="segments" aria-label={t("View", "视图")}>
          {VIEWS.map(({ name, title: [en, zh] }) => (
            <button
              key={name}
              type="button"
              aria-pressed={name === chosen.name}
              onClick={() => (location.hash = linkTo("etcd", { view: name }))}
            >
              {t(en, zh)}
            </button>
          ))}
        </fieldset>
      </div>
      <Problem text={problem} />
      {value !== undefined && <Store status={value} />}
      {(value !== undefined || chosen.name === "watchers") && <chosen.View />}
    </div>
  );
}

function Store({ status }: { readonly status: Status }) {
  const { compacted, compacting, keys, phase, retained, revision } = status;
  const compaction = compacted < 0 ? t("none", "无") : count(compacted);
  return (
    <>
      {phase !== "serving" && (
        <p class="banner">
          {t(
            "An import from etcd is not complete. Until then, the store refuses writes.",
            "从 etcd 的导入尚未完成。在此之前，存储拒绝写入。",
          )}
        </p>
      )}
      <div class="card">
        <Facts
          facts={[
            [t("Keys", "键"), count(keys)],
            [t("Revision", "修订号"), count(revision)],
            [
              t("Last compaction", "上次压缩"),
              compacting === 1 ? t(`${compaction}, running`, `${compaction}，进行中`) : compaction,
            ],
            [
              t("Automatic compaction", "自动压缩"),
              retained === 0
                ? t("off", "关闭")
                : t(`keeps ${count(retained)} revisions`, `保留 ${count(retained)} 个修订`),
            ],
            [t("Keys and leases", "键和租约"), bytes(status["key-bytes"])],
            [t("Values and history", "值和历史"), bytes(status["history-bytes"])],
          ]}
        />
      </div>
      {revision === 1 && (
        <p class="soft">
          {t(
            "The store is empty. Its keys are separate from those on the Data page. To serve etcd clients, set etcd.listen, or run",
            "存储为空。它的键与“数据”页面的键相互独立。要为 etcd 客户端提供服务，请设置 etcd.listen，或运行",
          )}{" "}
          <code>quorate local --etcd</code>
        </p>
      )}
    </>
  );
}

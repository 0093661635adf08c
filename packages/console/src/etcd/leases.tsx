// The leases on the left, the chosen lease with its keys on the right.
import { useRefreshed } from "../cluster/refreshed.ts";
import { count, duration } from "../format.ts";
import { t } from "../preferences.ts";
import { linkTo } from "../route.ts";
import { DetailsHeader, Facts, linkWith, Pages, Problem, parameter, printLease } from "./parts.tsx";
import { type Lease, REFRESH_MS, readLease, readLeases } from "./reads.ts";

const SHOWN_KEYS = 200;

function printTime({ secondsGranted, secondsLeft }: Lease): string {
  const left = duration(1000 * secondsLeft);
  const granted = duration(1000 * secondsGranted);
  return secondsLeft < 0 ? t("ended", "已结束") : t(`${left} of ${granted} left`, `剩余 ${left}，共 ${granted}`);
}

export function Leases() {
  const from = parameter("from");
  const chosen = parameter("lease");
  const { value, problem } = useRefreshed(from, () => readLeases(from), REFRESH_MS);
  return (
    <div class={`browser ${chosen === "" ? "" : "is-open"}`}>
      <section class="keys">
        <Problem text={problem} />
        {value !== undefined && (
          <div class="card">
            <ul>
              {value.items.map((lease) => (
                <li key={lease.id}>
                  <a href={linkWith({ lease: lease.id })} aria-current={lease.id === chosen}>
                    <code>{printLease(lease.id)}</code>
                    <span class="type">{printTime(lease)}</span>
                  </a>
                </li>
              ))}
            </ul>
            {value.items.length === 0 && <p class="soft hint">{t("No lease was found.", "没有找到租约。")}</p>}
            <Pages name="from" next={value.next} />
          </div>
        )}
      </section>
      <section class="card value">
        {chosen === "" ? (
          <p class="soft hint">{t("Choose a lease to see its keys.", "选择一个租约以查看其键。")}</p>
        ) : (
          <Details key={chosen} id={chosen} />
        )}
      </section>
    </div>
  );
}

function Details({ id }: { readonly id: string }) {
  const { value, problem } = useRefreshed("", () => readLease(id), REFRESH_MS);
  const keys = value?.keys.length ?? 0;
  return (
    <>
      <DetailsHeader name="lease" title={printLease(id)} />
      <Problem text={problem} />
      {value !== undefined && (
        <>
          <Facts
            facts={[
              [t("Time", "时间"), printTime(value)],
              [
                t("Keys", "键"),
                keys > SHOWN_KEYS
                  ? t(`${count(keys)}, ${SHOWN_KEYS} shown`, `${count(keys)}，显示 ${SHOWN_KEYS} 个`)
                  : keys,
              ],
              [t("Id in commands", "命令中的 ID"), id],
            ]}
          />
          <ul>
            {value.keys.slice(0, SHOWN_KEYS).map((key) => (
              <li key={key}>
                <a href={linkTo("etcd", { prefix: key.slice(0, key.lastIndexOf("/") + 1), key })}>
                  <code>{key}</code>
                </a>
              </li>
            ))}
          </ul>
        </>
      )}
    </>
  );
}

// The watches that the etcd server of this replica serves, the slowest first.
import type { ClientsReport } from "@quorate/client/api";
import { request } from "../cluster/api.ts";
import { useRefreshed } from "../cluster/refreshed.ts";
import { bytesOf } from "../data/text.ts";
import { count } from "../format.ts";
import { t } from "../preferences.ts";
import { endOf, printKey } from "./bytes.ts";
import { Problem } from "./parts.tsx";
import { REFRESH_MS } from "./reads.ts";

type Watch = NonNullable<ClientsReport["watches"]>[number];

function printRange({ end, key }: Watch): string {
  const first = bytesOf({ base64: key });
  const from = printKey(first);
  if (end === null) return first.length === 0 || from === "\\x00" ? "*" : `${from} …`;
  const to = printKey(bytesOf({ base64: end }));
  const endOfPrefix = endOf(first);
  if (to === `${from}\\x00`) return from;
  return endOfPrefix !== undefined && to === printKey(endOfPrefix) ? `${from}*` : `${from} … ${to}`;
}

export function Watchers() {
  const { value, problem } = useRefreshed("", () => request<ClientsReport>("v1/clients"), REFRESH_MS);
  if (problem !== "" || value === undefined) return <Problem text={problem} />;
  const { clients, watches } = value;
  if (watches === undefined)
    return (
      <p class="soft">
        {t("This replica has no etcd server; set etcd.listen.", "此副本没有 etcd 服务；请设置 etcd.listen。")}
      </p>
    );
  if (watches.length === 0)
    return <p class="soft">{t("No client watches keys at this replica.", "没有客户端在此副本上监视键。")}</p>;
  const addresses = new Map(clients.map(({ address, id }) => [id, address]));
  const titles = [t("Keys", "键"), t("Client", "客户端"), t("User", "用户"), t("Lag in revisions", "落后的修订数")];
  return (
    <>
      <p class="soft">
        {t(
          "Up to 1,000 watches of this replica. The other replicas have their own.",
          "此副本的监视，最多 1,000 个。其他副本有各自的监视。",
        )}
      </p>
      <div class="card scroll">
        <table class="stacks">
          <thead>
            <tr>
              {titles.map((title) => (
                <th key={title} scope="col">
                  {title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {watches
              .toSorted((one, other) => other.lagRevisions - one.lagRevisions)
              .map((watch, at) => (
                <tr key={at}>
                  <td class="wraps" data-label={titles[0]}>
                    <code>{printRange(watch)}</code>
                  </td>
                  <td data-label={titles[1]}>{addresses.get(watch.client)}</td>
                  <td data-label={titles[2]}>{watch.user ?? "–"}</td>
                  <td data-label={titles[3]}>{count(watch.lagRevisions)}</td>
                </tr>
              ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

// Shows the holders of a lock, an election or a semaphore.
import { useSignal } from "@preact/signals";
import type { JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { duration } from "../format.ts";
import { t } from "../preferences.ts";
import { run } from "./database.ts";

/** The command that lists the current holders of a lock, an election or a semaphore, by the type of the key. */
export const LEASES: Readonly<Record<string, string>> = {
  lock: "LOCK.HOLDER",
  election: "ELECTION.WINNER",
  semaphore: "SEMAPHORE.HOLDERS",
};

type Holder = readonly [owner: string, token: number, leftMs: number];

interface LeaseProps {
  readonly name: JsonWord;
  readonly type: string;
  readonly revision: number;
}

export function Lease({ name, revision, type }: LeaseProps) {
  const holders = useSignal<readonly Holder[]>([]);
  const waiting = useSignal(0);
  useEffect(() => {
    void run(LEASES[type]!, name)
      .then((reply) => {
        const [held, queue] = (reply ?? [[], 0]) as unknown as readonly [readonly Holder[], number];
        holders.value = held;
        waiting.value = queue;
      })
      .catch(() => undefined);
  }, [revision, type]);
  return (
    <table class="entries">
      <thead>
        <tr>
          <th>{t("Holder", "持有者")}</th>
          <th>{t("Fencing token", "栅栏令牌")}</th>
          <th>{t("Expires in", "剩余时间")}</th>
          <th class="soft">{t(`${waiting.value} waiting`, `${waiting.value} 个等待`)}</th>
        </tr>
      </thead>
      <tbody>
        {holders.value.map(([owner, token, leftMs]) => (
          <tr key={token}>
            <td>{owner}</td>
            <td>{token}</td>
            <td>{duration(leftMs)}</td>
            <td />
          </tr>
        ))}
      </tbody>
    </table>
  );
}

// The consumer groups of a stream.
import { useSignal } from "@preact/signals";
import type { JsonReply, JsonWord } from "@quorate/client/api";
import { useEffect } from "preact/hooks";
import { fieldsOf } from "../cluster/api.ts";
import { t } from "../preferences.ts";
import { run } from "./database.ts";
import { idOf } from "./keys.ts";

const COLUMNS = [
  ["name", "Consumer group", "消费者组"],
  ["consumers", "Consumers", "消费者"],
  ["pending", "Pending", "待确认"],
  ["lag", "Not delivered", "未投递"],
  ["last-delivered-id", "Last delivered", "最后投递"],
] as const;

export function Groups({ name, revision }: { readonly name: JsonWord; readonly revision: number }) {
  const groups = useSignal<readonly JsonReply[]>([]);
  useEffect(() => {
    void run("XINFO", "GROUPS", name)
      .then((reply) => (groups.value = reply as readonly JsonReply[]))
      .catch(() => undefined);
  }, [revision]);
  if (groups.value.length === 0) return null;
  return (
    <div class="scroll groups">
      <table class="stacks">
        <thead>
          <tr>
            {COLUMNS.map(([field, en, zh]) => (
              <th key={field}>{t(en, zh)}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {groups.value.map(fieldsOf).map((group, at) => (
            <tr key={at}>
              {COLUMNS.map(([field, en, zh]) => (
                <td key={field} data-label={t(en, zh)}>
                  {idOf((group[field] ?? "–") as JsonWord)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

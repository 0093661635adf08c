// What has happened since the replica started, newest first.
import { useSignal } from "@preact/signals";
import type { ClusterEvent } from "@quorate/client/api";
import { events } from "../cluster/live.ts";
import { timeOfDay } from "../format.ts";
import { t } from "../preferences.ts";

const SHOWN = 5;

export function Events({ replica }: { readonly replica: string }) {
  const showsAll = useSignal(false);
  const all = events.value.toReversed();
  return (
    <section aria-label={t("Recent events", "最近事件")}>
      <h2>{t("Recent events", "最近事件")}</h2>
      <ol class="events">
        {(showsAll.value ? all : all.slice(0, SHOWN)).map((event, at) => {
          const [colour, text] = describe(event, replica);
          return (
            <li key={all.length - at}>
              <time class="soft">{timeOf(event.time)}</time>
              <span class={`dot ${colour}`} />
              {text}
            </li>
          );
        })}
      </ol>
      {!showsAll.value && all.length > SHOWN && (
        <button type="button" class="link" onClick={() => (showsAll.value = true)}>
          {t(`Show all ${all.length}`, `显示全部 ${all.length} 条`)}
        </button>
      )}
    </section>
  );
}

function timeOf(time: number): string {
  const day = (of: Date) => of.toLocaleDateString("sv");
  return day(new Date(time)) === day(new Date()) ? timeOfDay(time) : `${day(new Date(time))} ${timeOfDay(time)}`;
}

function describe(event: ClusterEvent, replica: string): readonly [colour: string, text: string] {
  switch (event.kind) {
    case "started":
      return [
        "soft",
        t(`${replica} started. It does not know earlier events.`, `${replica} 已启动。它不记得更早的事件。`),
      ];
    case "quorum-lost":
      return ["bad", t(`${replica} lost the quorum.`, `${replica} 失去了法定多数。`)];
    case "quorum-regained":
      return ["good", t(`${replica} regained the quorum.`, `${replica} 恢复了法定多数。`)];
    case "member-down":
      return ["warn", t(`${event.name} became unreachable.`, `${event.name} 失联。`)];
    case "member-up":
      return ["good", t(`${event.name} returned.`, `${event.name} 已恢复。`)];
    case "work-skipped":
      return ["bad", t(`The cluster skipped the fatal work ${event.name}.`, `集群跳过了致命的工作 ${event.name}。`)];
    case "import-began":
      return ["warn", t("Import mode began.", "导入模式已开始。")];
    case "import-ended":
      return ["good", t("Import mode ended.", "导入模式已结束。")];
    case "flush": {
      const { command, commit, count } = event;
      const last = t(`${command} ran in commit ${commit}.`, `提交 ${commit} 执行了 ${command}。`);
      const others = t(
        ` The audit log has ${count - 1} more just before it.`,
        `审计日志中还有紧邻其前的 ${count - 1} 次。`,
      );
      return ["warn", count > 1 ? last + others : last];
    }
    case "level":
      return ["soft", t(`The feature level rose to ${event.level}.`, `功能级别升至 ${event.level}。`)];
    case "epoch": {
      const added = event.added.join(", ");
      const removed = event.removed.join(", ");
      const sentences = [
        t(`Epoch ${event.epoch} began.`, `纪元 ${event.epoch} 开始。`),
        added && t(` ${added} joined.`, `${added} 已加入。`),
        removed && t(` ${removed} left.`, `${removed} 已离开。`),
      ];
      return ["soft", sentences.join("")];
    }
  }
}

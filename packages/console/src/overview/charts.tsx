// The charts of this replica, and the choice of their period.
import { computed, type ReadonlySignal } from "@preact/signals";
import type { FigureName } from "@quorate/client/api";
import { type Samples, samples } from "../cluster/live.ts";
import { bytes, count, milliseconds, percent, rate } from "../format.ts";
import { remembered, t } from "../preferences.ts";
import { Chart, type ChartData, isPointed } from "./chart.tsx";

const PERIODS = ["5", "15", "60"] as const;
const period = remembered("minutes", PERIODS, "5");

let frozen: Samples | undefined;
/** The samples of the chosen period. While a pointer is on a chart, they do not change. */
const shown = computed((): Samples | undefined => {
  if (isPointed.value && frozen !== undefined) return frozen;
  const all = samples.value;
  if (all === undefined) return undefined;
  const first = all.time.findIndex((time) => time! > Date.now() - Number(period.value) * 60_000);
  frozen = Object.fromEntries(
    Object.entries(all).map(([name, column]) => [name, first < 0 ? [] : column.slice(first)]),
  ) as unknown as Samples;
  return frozen;
});

function linesOf(...lines: readonly (readonly [FigureName, en: string, zh: string])[]): ReadonlySignal<ChartData> {
  return computed(() => ({
    time: shown.value?.time ?? [],
    lines: lines.map(([name, en, zh], at) => ({
      label: t(en, zh),
      values: shown.value?.[name] ?? [],
      color: at === 0 ? "first" : "second",
    })),
  }));
}

const load = linesOf(["writes", "writes/s", "写/秒"], ["reads", "reads/s", "读/秒"]);
const writeLatency = linesOf(["writeMs", "median", "中位数"], ["writeSlowMs", "slowest 1 %", "最慢 1 %"]);
const readLatency = linesOf(["readMs", "median", "中位数"], ["readSlowMs", "slowest 1 %", "最慢 1 %"]);
const syncs = linesOf(["syncMs", "median", "中位数"], ["syncSlowMs", "slowest 1 %", "最慢 1 %"]);
const memory = linesOf(["memoryBytes", "memory", "内存"], ["logBytes", "block log", "区块日志"]);
const processor = linesOf(["cpu", "of one core", "单核占比"]);
const keys = linesOf(["keys", "in all databases", "所有数据库合计"]);

/** The tick distances for an axis of bytes. They are powers of two, so that the axis shows whole MiB. */
const BINARY = Array.from({ length: 24 }, (_, at) => 2 ** (20 + at));

export function Charts() {
  return (
    <>
      <div class="title-row">
        <h2>{t("The last minutes on this replica", "本副本最近的情况")}</h2>
        <fieldset class="segments" aria-label={t("Period", "时间范围")}>
          {PERIODS.map((minutes) => (
            <button
              key={minutes}
              type="button"
              aria-pressed={period.value === minutes}
              onClick={() => (period.value = minutes)}
            >
              {minutes === "60" ? t("1 h", "1 小时") : t(`${minutes} min`, `${minutes} 分钟`)}
            </button>
          ))}
        </fieldset>
      </div>
      <div class="charts">
        <Chart
          title={t("Load", "负载")}
          data={load}
          format={rate}
          least={10}
          help={t(
            "Commands of clients that use this replica. Spread clients over all replicas.",
            "使用本副本的客户端命令。请把客户端分散到所有副本。",
          )}
        />
        <Chart
          title={t("Write latency", "写延迟")}
          data={writeLatency}
          format={milliseconds}
          least={2}
          help={t(
            "Time until a quorum has the write on disk. It follows the sync time and the distance to a quorum.",
            "写入在法定多数的磁盘上落盘所需的时间，取决于落盘时间和到法定多数的距离。",
          )}
        />
        <Chart
          title={t("Read latency", "读延迟")}
          data={readLatency}
          format={milliseconds}
          least={2}
          help={t(
            "A linearizable read asks a quorum once. For faster reads that may be old, use stale.",
            "线性一致读需询问法定多数一次。若可接受旧数据，用 stale 读取更快。",
          )}
        />
        <Chart
          title={t("Disk sync", "磁盘落盘")}
          data={syncs}
          format={milliseconds}
          least={2}
          help={t(
            "Time to make a block durable. If it grows, look for other load on the disk.",
            "让一个区块落盘的时间。如果变长，请检查磁盘上的其他负载。",
          )}
        />
        <Chart
          title={t("Memory and log", "内存与日志")}
          data={memory}
          format={bytes}
          least={64 * 2 ** 20}
          increments={BINARY}
          help={t(
            "Resident memory of the process, and the log on disk. The replica truncates the log automatically.",
            "进程常驻内存和磁盘上的日志。日志会自动截断。",
          )}
        />
        <Chart
          title={t("Processor", "处理器")}
          data={processor}
          format={percent}
          least={0.05}
          help={t(
            "A replica uses one core for commands. Near 100\u00a0%, latency grows: send large reads elsewhere.",
            "副本用一个核心处理命令。接近 100\u00a0% 时延迟上升：请把大量读取移到别处。",
          )}
        />
        <Chart
          title={t("Number of keys", "键的数量")}
          data={keys}
          format={count}
          least={10}
          help={t(
            "After a sudden fall, look for a flush in the recent events. Expiry and eviction also remove keys.",
            "如果骤降，请在最近事件中查找清空操作。过期和淘汰也会删除键。",
          )}
        />
      </div>
    </>
  );
}

// All replicas in one table. What a replica reports itself comes from that replica; link and distance are as seen from here.
import type { MemberReport, StatusReport } from "@quorate/client/api";
import { stakeWords } from "@quorate/core";
import { type ReplicaFigures, replicas, samples } from "../cluster/live.ts";
import { bytes, count, duration, milliseconds, rate } from "../format.ts";
import { t } from "../preferences.ts";
import { modeName } from "./health.tsx";

export function Replicas({ report }: { readonly report: StatusReport }) {
  const { isWeighted } = stakeWords(report.members);
  const keys = samples.value?.keys.at(-1) ?? null;
  return (
    <section>
      <div class="title-row">
        <h2>{t("Replicas", "副本")}</h2>
        <span class="soft">
          {t(
            `${count(keys)} keys · epoch ${report.epoch} · feature level ${report.level.current}`,
            `${count(keys)} 个键 · 纪元 ${report.epoch} · 功能级别 ${report.level.current}`,
          )}
        </span>
      </div>
      <div class="card scroll replicas">
        <table>
          <thead>
            <tr>
              <th>{t("Name", "名称")}</th>
              <th>{t("State", "状态")}</th>
              {isWeighted && <th class="number">{t("Stake", "权益")}</th>}
              <th class="number">{t("Writes/s", "写/秒")}</th>
              <th class="number">{t("Reads/s", "读/秒")}</th>
              <th>{t("Last 10 min", "最近 10 分钟")}</th>
              <th class="number">{t("Write latency", "写延迟")}</th>
              <th class="number">{t("Sync", "落盘")}</th>
              <th class="number">{t("Memory", "内存")}</th>
              <th class="number">{t("Free disk", "磁盘剩余")}</th>
              <th class="number">{t("Distance", "距离")}</th>
              <th class="number">{t("Behind", "落后")}</th>
              <th>{t("Version", "版本")}</th>
            </tr>
          </thead>
          <tbody>
            {report.members.map((member) => (
              <Row key={member.name} member={member} report={report} isWeighted={isWeighted} />
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

interface RowProps {
  readonly member: MemberReport;
  readonly report: StatusReport;
  readonly isWeighted: boolean;
}

function Row({ isWeighted, member, report }: RowProps) {
  const replica = replicas.value.find(({ name }) => name === member.name);
  const figures = replica?.figures ?? null;
  const last = (name: "memoryBytes" | "reads" | "syncMs" | "writeMs" | "writes") =>
    figures === null ? null : (replica!.samples?.[name].at(-1) ?? null);
  const [kind, state] = stateOf(member, replica);
  return (
    <tr>
      <th>
        {member.name}
        {member.self && <span class="soft"> {t("this one", "本副本")}</span>}
      </th>
      <td>
        <span class={`dot ${kind}`} title={replica?.problem ?? ""}>
          {state}
        </span>
      </td>
      {isWeighted && <td class="number">{member.stake}</td>}
      <td class="number">{rate(last("writes"))}</td>
      <td class="number">{rate(last("reads"))}</td>
      <td>
        <Sparkline replica={replica} />
      </td>
      <td class="number">{milliseconds(last("writeMs"))}</td>
      <td class="number">{milliseconds(last("syncMs"))}</td>
      <td class="number">{bytes(last("memoryBytes"))}</td>
      <td class="number">{bytes(figures?.freeBytes ?? null)}</td>
      <td class="number">{member.up ? milliseconds(member.rttMs) : "–"}</td>
      <td class="number">
        {kind === "bad" || figures === null ? "–" : count(Math.max(0, report.appliedIndex - figures.appliedIndex))}
      </td>
      <td>{figures?.version ?? "–"}</td>
    </tr>
  );
}

function stateOf(member: MemberReport, replica: ReplicaFigures | undefined): readonly [kind: string, state: string] {
  if (member.equivocations > 0) return ["bad", t("equivocates", "双重签发")];
  if (member.hasOtherState) return ["bad", t("has diverged", "状态不一致")];
  if (member.isIgnored) return ["bad", t("sent an invalid signature", "签名无效")];
  if (!member.self && !member.up)
    return ["bad", t(`unreachable for ${duration(member.silentMs)}`, `失联 ${duration(member.silentMs)}`)];
  const figures = replica?.figures;
  if (figures && figures.mode !== "normal") return ["warn", modeName(figures.mode)];
  if (figures && !figures.ready) return ["warn", t("not ready", "未就绪")];
  return ["good", t("ready", "就绪")];
}

const POINTS = 60;

/** A small chart of the commands per second of the replica's own clients, over the last ten minutes. */
function Sparkline({ replica }: { readonly replica: ReplicaFigures | undefined }) {
  if (replica?.samples === undefined) return null;
  const { reads, time, writes } = replica.samples;
  const first = Math.max(
    0,
    time.findIndex((each) => each! > Date.now() - 600_000),
  );
  const loads = time.slice(first).map((_, at) => writes[first + at]! + reads[first + at]!);
  const size = Math.max(1, Math.ceil(loads.length / POINTS));
  const points = Array.from({ length: Math.ceil(loads.length / size) }, (_, at) => {
    const group = loads.slice(at * size, (at + 1) * size);
    return group.reduce((sum, load) => sum + load, 0) / group.length;
  });
  const top = Math.max(1, ...points);
  const path = points.map(
    (load, at) =>
      `${at === 0 ? "M" : "L"}${(at * 90) / Math.max(1, points.length - 1)} ${(19 - (17 * load) / top).toFixed(1)}`,
  );
  return (
    <svg class="sparkline" width="90" height="20" viewBox="0 0 90 20" aria-hidden="true">
      <path d={path.join("")} />
    </svg>
  );
}

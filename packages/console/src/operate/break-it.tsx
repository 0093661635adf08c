// Injects faults into a local cluster, and shows their effect on continuous writes.
import { useSignal } from "@preact/signals";
import type { Fault, MemberCondition } from "@quorate/client/api";
import { useEffect, useState } from "preact/hooks";
import { request } from "../cluster/api.ts";
import { conditions, refresh, status } from "../cluster/live.ts";
import { Latencies } from "../drawing/latencies.tsx";
import { count } from "../format.ts";
import { Health } from "../overview/health.tsx";
import { t } from "../preferences.ts";
import { LiveGraph } from "./agreement.tsx";
import { LiveWriter, WRITTEN_KEY } from "./live-writer.ts";

const SPAN_MS = 20_000;

export function BreakIt() {
  const [writer] = useState(() => new LiveWriter());
  const marks = useSignal<readonly { readonly at: number; readonly text: string }[]>([]);
  const problem = useSignal("");
  useEffect(() => () => writer.stop(), []);
  const report = status.value;
  if (report === undefined || conditions.value === null)
    return (
      <>
        <h1>{t("Break it", "破坏测试")}</h1>
        <p class="soft lead">
          {t(
            "Only clusters started by quorate local can be broken from this page.",
            "只有由 quorate local 启动的集群才能在此页面上进行破坏。",
          )}
        </p>
      </>
    );
  const cause = async (member: string, fault: Fault) => {
    problem.value = "";
    marks.value = [...marks.value, { at: writer.now, text: `${member}: ${faultName(fault)}` }];
    try {
      await request("v1/faults", { member, fault });
      await refresh();
    } catch (error) {
      problem.value = (error as Error).message;
    }
  };
  return (
    <>
      <h1>{t("Break it", "破坏测试")}</h1>
      <p class="soft lead">
        {t(
          `This page writes to ${WRITTEN_KEY} all the time, through ${report.replica.name}. Cause faults and see what the writes do.`,
          `此页面通过 ${report.replica.name} 不断写入 ${WRITTEN_KEY}。制造故障，观察写入的反应。`,
        )}
      </p>
      <Health report={report} />
      {problem.value !== "" && (
        <p class="problem" role="alert">
          {problem.value}
        </p>
      )}
      <div class="stage">
        <section class="card">
          <table class="members">
            <tbody>
              {conditions.value.map((condition) => (
                <Row
                  key={condition.name}
                  condition={condition}
                  isServing={condition.name === report.replica.name}
                  isByzantine={report.cluster.fault.byzantine > 0}
                  caught={report.members.find(({ name }) => name === condition.name)?.equivocations ?? 0}
                  cause={cause}
                />
              ))}
            </tbody>
          </table>
        </section>
        <section class="card">
          <div class="title-row">
            <h2>{t("Writes", "写入")}</h2>
            <Acknowledged writer={writer} />
          </div>
          <Latencies
            height={170}
            spanMs={SPAN_MS}
            marks={marks.value}
            simulation={() => {
              writer.version.value;
              return writer;
            }}
          />
          <h2>{t("Agreement", "达成一致")}</h2>
          <LiveGraph />
        </section>
      </div>
    </>
  );
}

function Acknowledged({ writer }: { readonly writer: LiveWriter }) {
  writer.version.value;
  const acknowledged = writer.results.filter(({ isAcknowledged }) => isAcknowledged).length;
  return <output>{t(`${count(acknowledged)} acknowledged`, `已确认 ${count(acknowledged)} 次`)}</output>;
}

interface RowProps {
  readonly condition: MemberCondition;
  /** Whether this member's replica serves the page. */
  readonly isServing: boolean;
  /** Whether the cluster tolerates Byzantine members. */
  readonly isByzantine: boolean;
  /** How often the replica that serves this page has received two different blocks of this member for one round. */
  readonly caught: number;
  readonly cause: (member: string, fault: Fault) => Promise<void>;
}

function Row({ cause, caught, condition, isByzantine, isServing }: RowProps) {
  const { isCut, isEquivocating, isFrozen, isRunning, isSlow, name } = condition;
  const isHealthy = isRunning && !isFrozen && !isCut && !isSlow && !isEquivocating;
  const button = (fault: Fault, isPossible: boolean) => (
    <button key={fault} type="button" disabled={!isPossible} onClick={() => void cause(name, fault)}>
      {faultName(fault)}
    </button>
  );
  return (
    <tr>
      <th>{name}</th>
      <td>
        <span class={`dot ${isHealthy ? "good" : isRunning ? "warn" : "bad"}`}>{stateOf(condition)}</span>
        {caught > 0 && (
          <small class="bad">
            {t(`${count(caught)} times two blocks in one round`, `${count(caught)} 次在同一轮提出两个区块`)}
          </small>
        )}
      </td>
      <td>
        <div>
          {isRunning && button("kill", true)}
          {isRunning && !isFrozen && !isServing && button("freeze", true)}
          {isRunning && !isCut && button("cut", true)}
          {isRunning && !isSlow && button("slow", true)}
          {isRunning && isByzantine && !isEquivocating && !isServing && button("equivocate", true)}
          {!isHealthy && button("heal", true)}
        </div>
      </td>
    </tr>
  );
}

function stateOf({ isCut, isEquivocating, isFrozen, isRunning, isSlow }: MemberCondition): string {
  if (!isRunning) return t("down, restarts", "已停止，将重启");
  if (isFrozen) return t("frozen", "已冻结");
  if (isCut) return t("cut off", "已隔离");
  if (isEquivocating) return t("equivocates", "双重签发");
  return isSlow ? t("slow", "缓慢") : t("runs", "运行中");
}

function faultName(fault: Fault): string {
  return {
    kill: t("Kill", "杀死"),
    freeze: t("Freeze", "冻结"),
    cut: t("Cut off", "隔离"),
    slow: t("Slow down", "减慢"),
    equivocate: t("Equivocate", "双重签发"),
    heal: t("Heal", "恢复"),
  }[fault];
}

// The quorum calculator: what follows from the members, their stakes and the faults that must be tolerated.
import { useSignal } from "@preact/signals";
import { defaultCrash, isRegion, REGIONS, type RegionName } from "@quorate/core";
import { countsMembers, makePlan, notesOn, type Plan, type PlanNote, type PlannedThresholds } from "quorate/plan";
import { milliseconds } from "../format.ts";
import { t } from "../preferences.ts";
import { query, replaceQuery } from "../route.ts";

const MEMBERS_MAX = 64;
const HOURS_A_YEAR = 24 * 365.25;

interface Input {
  readonly stakes: string;
  readonly crash: string;
  readonly byzantine: string;
  readonly up: string;
  readonly regions: string;
}

const STANDARD: Input = { stakes: "5", crash: "2", byzantine: "0", up: "99.9", regions: "" };

export default function Calculator() {
  const given = (name: keyof Input) => query.value.get(name) ?? STANDARD[name];
  const input: Input = {
    stakes: given("stakes"),
    crash: given("crash"),
    byzantine: given("byzantine"),
    up: given("up"),
    regions: given("regions"),
  };
  const change = (changed: Partial<Input>) => replaceQuery({ ...input, ...changed });
  const result = planOf(input);
  const hasStakes = stakesIn(input.stakes).some((stake) => stake > 1);
  const lastPlan = useSignal<Plan | undefined>(undefined);
  if (typeof result !== "string") lastPlan.value = result;
  const field = (name: keyof Input, label: string, help: string) => (
    <label>
      {label}
      <input
        value={input[name]}
        spellcheck={false}
        onInput={(event) => change({ [name]: event.currentTarget.value })}
      />
      <small>{help}</small>
    </label>
  );
  return (
    <>
      <h1>{t("Quorum calculator", "法定多数计算器")}</h1>
      <section class="card settings-form">
        <div class="fields">
          {field(
            "stakes",
            hasStakes ? t("Stake of each member", "各成员权益") : t("Members", "成员"),
            t("Their number, or a weight for each, such as 3 1 1.", "成员个数，或各成员的权重，例如 3 1 1。"),
          )}
          {field(
            "crash",
            t("May crash", "可崩溃"),
            hasStakes
              ? t("Stake that may be down.", "可能宕机的权益。")
              : t("Members that may be down.", "可能宕机的成员数。"),
          )}
          {field(
            "byzantine",
            t("May be Byzantine", "可为拜占庭"),
            hasStakes
              ? t("Stake that may do anything.", "可能有任意行为的权益。")
              : t("Members that may do anything.", "可能有任意行为的成员数。"),
          )}
          {field(
            "up",
            t("Each member is up, %", "单成员可用率 %"),
            t("To compute the availability.", "用于计算可用性。"),
          )}
          {field(
            "regions",
            t("Regions", "地区"),
            t(`For example: ${REGIONS.slice(0, 3).join(" ")}`, `例如：${REGIONS.slice(0, 3).join(" ")}`),
          )}
        </div>
        {typeof result === "string" && (
          <p class="problem" role="alert">
            {result}
          </p>
        )}
      </section>
      {lastPlan.value !== undefined && <Result plan={lastPlan.value} isOld={typeof result === "string"} />}
    </>
  );
}

/**
 * Parses the stakes that the user has typed. One number is a count of members with equal stakes, and several numbers are their
 * stakes. Returns an empty list if the count is invalid.
 */
function stakesIn(text: string): readonly number[] {
  const numbers = text
    .trim()
    .split(/[\s,]+/)
    .map(Number);
  if (numbers.length > 1) return numbers;
  const length = numbers[0]!;
  return Number.isInteger(length) && length <= MEMBERS_MAX ? Array.from({ length }, () => 1) : [];
}

function planOf({ byzantine, crash, regions, stakes, up }: Input): Plan | string {
  const numbers = stakesIn(stakes);
  const names = regions.trim() === "" ? undefined : regions.trim().split(/[\s,]+/);
  const unknown = names?.find((name) => !isRegion(name));
  if (numbers.length === 0 || numbers.length > MEMBERS_MAX)
    return t(`Use 1 to ${MEMBERS_MAX} members.`, `成员数应为 1 到 ${MEMBERS_MAX}。`);
  if (unknown !== undefined)
    return t(
      `Unknown region ${unknown}. Use ${REGIONS.join(", ")}.`,
      `未知地区 ${unknown}。可用：${REGIONS.join(", ")}。`,
    );
  if (names !== undefined && names.length !== numbers.length)
    return t("Give one region for each member.", "请为每个成员填写一个地区。");
  const reliability = Number(up) / 100;
  if (!(reliability > 0 && reliability <= 1))
    return t("Each member is up between 0 and 100 % of the time.", "可用率应在 0 到 100 % 之间。");
  try {
    return makePlan({
      stakes: numbers,
      crash: Number(crash),
      byzantine: Number(byzantine),
      regions: names as readonly RegionName[] | undefined,
      reliabilities: numbers.map(() => reliability),
    });
  } catch (error) {
    return (error as Error).message;
  }
}

const THRESHOLDS: readonly (readonly [keyof PlannedThresholds, en: string, zh: string])[] = [
  ["quorum", "references commit a block", "个引用提交一个区块"],
  [
    "readQuorum",
    "replies make a linearizable read, or restore a member that lost its disk",
    "个回复完成一次线性一致读，或恢复丢失磁盘的成员",
  ],
];

function Result({ isOld, plan }: { readonly plan: Plan; readonly isOld: boolean }) {
  const { availability, members, notes, quorums, thresholds, tolerance, total } = plan;
  const downHours = availability === null ? undefined : (1 - availability) * HOURS_A_YEAR;
  const slowest = members.reduce((most, { latency }) => Math.max(most, latency.ms?.idle ?? 0), 0);
  return (
    <div class={isOld ? "is-old" : ""}>
      <dl class="facts">
        <div>
          <dt>{t("Quorum", "法定多数")}</dt>
          <dd>
            {t(`${thresholds.quorum} of ${total}`, `${thresholds.quorum}/${total}`)}
            <small>
              {quorums.count === null
                ? ""
                : t(`${quorums.count} different minimal ones`, `共 ${quorums.count} 种最小组合`)}
            </small>
          </dd>
        </div>
        <div>
          <dt>{t("Tolerates", "容忍")}</dt>
          <dd>
            {t(`${tolerance.stopped.any} crashed`, `${tolerance.stopped.any} 个崩溃`)}
            <small>
              {plan.fault.byzantine === 0
                ? t("whichever members they are", "无论是哪些成员")
                : t(`or ${tolerance.byzantine.any} Byzantine`, `或 ${tolerance.byzantine.any} 个拜占庭`)}
            </small>
          </dd>
        </div>
        {downHours !== undefined && (
          <div>
            <dt>{t("Without a quorum", "无法定多数的时间")}</dt>
            <dd>
              {hours(downHours)}
              <small>{t("a year, if members fail independently", "每年，假设成员独立故障")}</small>
            </dd>
          </div>
        )}
        <div>
          <dt>{t("A write takes", "一次写入耗时")}</dt>
          <dd>
            {slowest > 0
              ? milliseconds(slowest)
              : t(`${members[0]!.latency.delays.idle} delays`, `${members[0]!.latency.delays.idle} 次消息延迟`)}
            <small>
              {slowest > 0
                ? t("from the farthest member", "从最远的成员")
                : t("of one message; name regions for ms", "单程；填写地区可得毫秒数")}
            </small>
          </dd>
        </div>
      </dl>
      <div class="card scroll">
        <table>
          <tbody>
            {THRESHOLDS.map(([name, en, zh]) => (
              <tr key={name}>
                <th class="number">{thresholds[name]}</th>
                <td class="wraps">{t(en, zh)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {notes.length > 0 && (
        <ul class="notes">
          {notesOn(plan).map((note) => (
            <li key={note.kind}>{t(note.text, noteInChinese(note, plan))}</li>
          ))}
        </ul>
      )}
    </div>
  );
}

function noteInChinese({ kind, members }: PlanNote, plan: Plan): string {
  const { fault, total } = plan;
  const names = members.join("、");
  return {
    critical: `没有 ${names} 就无法提交：每个法定多数都包含${members.length === 1 ? "它" : "它们"}。`,
    unrecoverable: `如果 ${names} 丢失磁盘，其他成员无法恢复它：它们的${countsMembers(plan) ? "数量" : "权益"}太少。`,
    powerless: `没有法定多数需要 ${names}：任何法定多数去掉它们之后仍是法定多数。`,
    "low-bound": `这些成员允许的崩溃上限为 ${defaultCrash(total, fault.byzantine)}；设为 ${fault.crash} 会使法定多数更大。`,
    even: `${total - 1} 个成员与 ${total} 个成员能容忍的崩溃数相同，都是 ${fault.crash}。`,
  }[kind];
}

function hours(value: number): string {
  if (value < 1 / 60) return t(`${(value * 3600).toPrecision(2)} s`, `${(value * 3600).toPrecision(2)} 秒`);
  if (value < 1) return t(`${Math.round(value * 60)} min`, `${Math.round(value * 60)} 分钟`);
  return t(`${value.toPrecision(2)} h`, `${value.toPrecision(2)} 小时`);
}

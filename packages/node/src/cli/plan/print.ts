// Prints a plan as text.
import { type ExpectedLatency, type MemberCount, WINDOW_MEMBERS_MAX } from "@quorate/core";
import { columns, counted, printWindow } from "../base/text.ts";
import { countsMembers, type Plan, type PlannedMember } from "./plan.ts";

export function printPlan(plan: Plan): string {
  return [
    headline(plan),
    "",
    `thresholds, in ${countsMembers(plan) ? "members" : "stake"}`,
    ...columns(thresholdRows(plan)),
    "",
    "tolerates",
    ...columns(toleranceRows(plan)),
    "",
    "quorums",
    ...quorumLines(plan),
    ...availabilityLines(plan),
    ...windowLines(plan),
    "",
    `expected latency${plan.members[0]!.latency.ms === undefined ? ", in one-way message delays (--regions gives milliseconds)" : ", in milliseconds"}`,
    ...columns([
      ["member", "idle", "loaded", "read", ...(plan.window > 1 ? ["loaded without a window"] : [])],
      ...latencyRows(plan.members),
    ]),
    ...(plan.notes.length === 0 ? [] : ["", "notes", ...plan.notes.map((note) => `  ${note}`)]),
    "",
  ].join("\n");
}

function headline({ members, total, fault }: Plan): string {
  const [stake, unit] = countsMembers({ members, total }) ? ["", ""] : [` with stake ${total}`, "stake "];
  const committee = `${counted(members.length, "member")}${stake}`;
  return fault.byzantine === 0
    ? `${committee}: ${unit}${fault.crash} may crash, and no member may be Byzantine.`
    : `${committee}: ${unit}${fault.byzantine} may be Byzantine, and ${fault.crash} more may crash.`;
}

function thresholdRows({ thresholds, reasons }: Plan): readonly (readonly string[])[] {
  return Object.entries(thresholds).map(([name, stake]) => [
    name,
    String(stake),
    reasons[name as keyof typeof reasons],
  ]);
}

function toleranceRows({ members, tolerance, fault }: Plan): readonly (readonly string[])[] {
  const print = ({ any, best }: MemberCount) => {
    if (any === best) return any === 0 ? "none" : `any ${any} of ${members.length}`;
    return `${any === 0 ? "none" : `any ${any}`} in every case, up to ${best} of ${members.length} with the least stake`;
  };
  const rows = [["crashed", print(tolerance.stopped)]];
  if (fault.byzantine > 0) {
    rows.push(["Byzantine", print(tolerance.byzantine)]);
    rows.push([`crashed, with ${fault.byzantine} Byzantine`, print(tolerance.stoppedWithByzantine)]);
  }
  return rows;
}

function quorumLines({ quorums }: Plan): readonly string[] {
  if (quorums.count === null) return ["  not counted: the stakes have too many different sums"];
  const total = `${counted(quorums.count, "minimal quorum")}`;
  if (quorums.minimal === null) return [`  ${total}`];
  const shown = quorums.minimal.slice(0, 12).map((quorum) => quorum.join(" "));
  const more = quorums.minimal.length > shown.length ? ", …" : "";
  return [`  ${total}: ${shown.join(", ")}${more}`];
}

function availabilityLines({ availability, members }: Plan): readonly string[] {
  if (members[0]!.reliability === undefined) return [];
  if (availability === null) return ["", "availability", "  not computed: the stakes have too many different sums"];
  return ["", "availability, if members fail independently", ...columns([chance(availability)])];
}

function windowLines({ fault, members, window }: Plan): readonly string[] {
  if (members[0]!.region === undefined || fault.byzantine > 0) return [];
  const without =
    members.length > WINDOW_MEMBERS_MAX
      ? `none: a window allows at most ${WINDOW_MEMBERS_MAX} members`
      : "none: it would gain little or nothing at these distances";
  return ["", "window", `  ${window > 1 ? `${printWindow(window)}; quorate init --regions sets it` : without}`];
}

const SECONDS_A_YEAR = 365.25 * 24 * 3600;

function chance(up: number): readonly string[] {
  const seconds = (1 - up) * SECONDS_A_YEAR;
  const [amount, unit] =
    seconds < 60
      ? [seconds, "s"]
      : seconds < 3600
        ? [seconds / 60, "min"]
        : seconds < 86_400
          ? [seconds / 3600, "h"]
          : [seconds / 86_400, "days"];
  return [`${(up * 100).toPrecision(10).replace(/\.?0+$/, "")} %`, `${short(amount)} ${unit} of downtime a year`];
}

/** Returns the rows of the latency table. Members with equal figures share a row. */
function latencyRows(members: readonly PlannedMember[]): readonly (readonly string[])[] {
  const rows = new Map<string, string[]>();
  for (const { name, region, latency } of members) {
    const { idle, loaded, read }: ExpectedLatency = latency.ms ?? latency.delays;
    const cells = [idle, loaded, read, ...(latency.msWithoutWindow ? [latency.msWithoutWindow.loaded] : [])].map(short);
    const key = `${region ?? ""} ${cells.join(" ")}`;
    const row = rows.get(key);
    if (row === undefined) rows.set(key, [region === undefined ? name : `${name} ${region}`, ...cells]);
    else row[0] = region === undefined ? `${row[0]} ${name}` : `${name} ${row[0]}`;
  }
  return [...rows.values()];
}

function short(value: number): string {
  return String(Number(value.toPrecision(3)));
}

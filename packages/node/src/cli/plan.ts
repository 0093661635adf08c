// `quorate plan`: what a committee tolerates and how fast it is, before it exists.
import type { Command } from "@commander-js/extra-typings";
import { defaultCrash, MEMBERS_MAX, type RegionName, STAKE_TOTAL_MAX, totalStake } from "@quorate/core";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { checkOneForEach, JSON_HELP, list, REGIONS_HELP, region, wholeNumber } from "./base/options.ts";
import { makePlan, type PlanRequest, QUORUMS_LIST_MAX } from "./plan/plan.ts";
import { printPlan } from "./plan/print.ts";
import { planTakeover, printTakeover } from "./plan/takeover.ts";

export function addPlan(program: Command, context: Context): void {
  program
    .command("plan")
    .description("compute thresholds, fault tolerance, availability and latency of a committee")
    .option(
      "--members <n>",
      "number of members (default: as many as --stakes or --regions)",
      wholeNumber(1, MEMBERS_MAX),
    )
    .option(
      "--crash <c>",
      "members that may crash; with --stakes, their stake (default: the most that --byzantine allows)",
      wholeStake,
    )
    .option("--byzantine <f>", "members that may be Byzantine; with --stakes, their stake", wholeStake, 0)
    .option("--stakes <3,1,1>", "stake of each member (default: 1 each)", list(wholeNumber(1, STAKE_TOTAL_MAX)))
    .option("--regions <a,b,c>", "region of each member, for the window and the latency in milliseconds", list(region))
    .option("--reliability <0.99>", "share of time that a member is up: one value, or one for each", list(readShare))
    .option(
      "--attacker <percent>",
      "for selection by stake: the share of all weight that an attacker has",
      wholeNumber(1, 99),
    )
    .option("--candidates <n>", "with --attacker: the number of honest candidates (default: 80)", wholeNumber(1, 200))
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
${REGIONS_HELP}

Expected latency:
  Time from a command's arrival at a member to its reply, from message delays alone, with every member up.
  idle: a lone write. loaded: the mean while all members write. read: a linearizable read without writes.
  Disk and processor time add to it.

--json prints one object:
  total, fault { crash, byzantine }
  window       the number of open rounds that suits --regions; 1 without them
  thresholds   { quorum, readQuorum, skip, link, active, client }
  reasons      { name: text } for the thresholds
  tolerance    { stopped, byzantine, stoppedWithByzantine: { any, best } in members,
                 critical: [name], powerless: [name] or null }
  quorums      { count, minimal: [[name]], or null beyond ${QUORUMS_LIST_MAX} }
  availability share of time with a quorum, null without --reliability
  members      [{ name, stake, region?, reliability?,
                  latency: { delays, ms?, msWithoutWindow? } }], each { idle, loaded, read }
  notes        [text]
  With --attacker: { percent, honest, seats, heaviest: { seats, share }, lottery: { chance, chanceWithSeats } }
  An impossible committee gives { error: { code: "configuration", message } } and exit code ${EXIT.configuration}.

Examples:
  quorate plan --members 5
  quorate plan --members 7 --byzantine 1 --reliability 0.99
  quorate plan --members 21 --attacker 20
  quorate plan --regions dublin,london,virginia --json`,
    )
    .action(async ({ attacker, candidates, json, ...options }) => {
      if (attacker === undefined && candidates !== undefined) throw new UsageError("--candidates needs --attacker");
      if (attacker !== undefined) {
        const takeover = planTakeover({ percent: attacker, honest: candidates ?? 80, seats: options.members ?? 19 });
        context.stdout(json ? `${JSON.stringify(takeover)}\n` : printTakeover(takeover));
        return;
      }
      const plan = makePlan(completeRequest(options));
      context.stdout(json ? `${JSON.stringify(plan)}\n` : printPlan(plan));
    });
}

const wholeStake = wholeNumber(0, STAKE_TOTAL_MAX);

interface PlanOptions {
  readonly members?: number | undefined;
  readonly crash?: number | undefined;
  readonly byzantine: number;
  readonly stakes?: readonly number[] | undefined;
  readonly regions?: readonly RegionName[] | undefined;
  readonly reliability?: readonly number[] | undefined;
}

function completeRequest({ members, crash, byzantine, regions, ...options }: PlanOptions): PlanRequest {
  const isListed = (options.reliability?.length ?? 0) > 1;
  const count =
    members ?? options.stakes?.length ?? regions?.length ?? (isListed ? options.reliability?.length : undefined);
  if (count === undefined)
    throw new UsageError("the number of members is missing: give --members, --stakes or --regions");
  const reliabilities = isListed ? options.reliability : options.reliability && repeat(options.reliability[0]!, count);
  const stakes = options.stakes ?? repeat(1, count);
  checkOneForEach(count, { stakes, regions, reliability: reliabilities });
  return { stakes, crash: crash ?? defaultCrash(totalStake(stakes), byzantine), byzantine, regions, reliabilities };
}

function repeat(value: number, count: number): readonly number[] {
  return Array.from({ length: count }, () => value);
}

function readShare(text: string): number {
  const value = /^(0|1|0?\.\d+|1\.0+)$/.test(text) ? Number(text) : Number.NaN;
  if (value >= 0 && value <= 1) return value;
  throw new UsageError(`--reliability takes numbers from 0 to 1, such as 0.99, not ${JSON.stringify(text)}`);
}

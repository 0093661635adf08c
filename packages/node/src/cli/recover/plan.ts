// The plan of a recovery: which survivor has the newest data, what may be lost, and what speaks against it.
import { z } from "zod";
import { columns, printTime } from "../base/text.ts";

export interface SurvivorReport {
  readonly name: string;
  /** The last commit in this surviving member's data that a quorum has decided. */
  readonly commit: number;
  /**
   * The number of commands that this surviving member holds in blocks that were not decided when it stopped. These commands come
   * after `commit`, and may have been acknowledged to clients.
   */
  readonly undecided: number;
  readonly keys: number;
  /** Log time of the newest data. */
  readonly time: number;
  /**
   * Whether the data found on this surviving member are complete and usable, so that it could start normally with them. This is
   * false if the member has since given these data up, if they have diverged or are partly unreadable, or if the member runs with
   * the durability `memory`.
   */
  readonly isComplete: boolean;
  /** Whether the replica has found that its state differs from that of other members. */
  readonly isDiverged: boolean;
  readonly problems: readonly string[];
}

/** The cluster that has lost its quorum, as the surviving member on this host knows it. */
export interface OldCluster {
  readonly cluster: string;
  readonly epoch: number;
  readonly byzantine: number;
  readonly quorum: number;
  /** The members of the old cluster. `runsAt` is the address at which a member still answers, or null if it does not answer. */
  readonly members: readonly { readonly name: string; readonly stake: number; readonly runsAt: string | null }[];
  /** The names of the learners, spares and observers. */
  readonly nonMembers: readonly string[];
}

export interface Plan extends OldCluster {
  /** The reports of the survivors. The survivor on this machine comes first. */
  readonly survivors: readonly SurvivorReport[];
  readonly newest: string;
  /** Descriptions of the risks of a recovery on this host. If there is any, `quorate recover apply` needs `--force`. */
  readonly risks: readonly string[];
}

/** The schema of the part of a `quorate recover` plan that the other surviving members read from a file. */
export const SHARED_PLAN: z.ZodType<Pick<Plan, "cluster" | "survivors">> = z.object({
  cluster: z.string(),
  survivors: z.array(
    z.object({
      name: z.string(),
      commit: z.int(),
      undecided: z.int(),
      keys: z.int(),
      time: z
        .int()
        .min(0)
        .max(2 ** 48),
      isComplete: z.boolean(),
      isDiverged: z.boolean(),
      problems: z.array(z.string()),
    }),
  ),
});

/**
 * Makes the plan of `quorate recover`: picks the surviving member with the newest data, and lists the risks. `successor` is the
 * folder of a new cluster that an earlier run has already made from this member's data, if there is one.
 */
export function makePlan(old: OldCluster, reports: readonly SurvivorReport[], successor: string | undefined): Plan {
  const survivors = reports.filter(({ name }, at) => reports.findIndex((other) => other.name === name) === at);
  // The sort is stable, so this machine wins a tie.
  const newest = survivors.toSorted(
    (a, b) => Number(a.isDiverged) - Number(b.isDiverged) || b.commit - a.commit || b.undecided - a.undecided,
  )[0]!;
  const complete = old.members.filter(({ name }) => survivors.some((one) => one.name === name && one.isComplete));
  const isQuorum = complete.reduce((sum, { stake }) => sum + stake, 0) >= old.quorum;
  const own = survivors[0]!;
  const risks = [
    ...old.members.flatMap(({ name, runsAt }) =>
      runsAt === null ? [] : `${name} still runs at ${runsAt}; stop it, or two clusters may serve`,
    ),
    ...(own.isDiverged ? [`the state of ${own.name} differs from that of other members; prefer another survivor`] : []),
    ...(newest === own || own.isDiverged ? [] : [`${newest.name} has newer data than ${own.name}; recover there`]),
    ...(isQuorum ? [`a quorum has its data (${namesOf(complete)}); start these members, and nothing is lost`] : []),
    ...(successor === undefined ? [] : [`these data continue in ${successor} already; start that cluster`]),
  ];
  return { ...old, survivors, newest: newest.name, risks };
}

export function printPlan(plan: Plan): readonly string[] {
  const { byzantine, cluster, epoch, nonMembers, members, newest, quorum, survivors } = plan;
  const isUnread = (name: string): boolean => survivors.every((survivor) => survivor.name !== name);
  const missing = members.filter(({ name }) => isUnread(name));
  const unread = nonMembers.filter(isUnread).join(", ");
  const { commit, time, undecided } = survivors.find(({ name }) => name === newest)!;
  const total = members.reduce((sum, { stake }) => sum + stake, 0);
  const others = missing.length === 0 ? "" : `, because only ${namesOf(missing)} had them`;
  return [
    `cluster ${cluster}, epoch ${epoch}: quorum ${quorum} of ${total}`,
    "",
    ...columns([
      ["member", "commit", "undecided", "keys", "log time"],
      ...survivors.map((one) => [one.name, ...[one.commit, one.undecided, one.keys].map(String), printTime(one.time)]),
      ...missing.map(({ name }) => [name, "-", "-", "-", "not read"]),
    ]),
    "",
    `newest survivor: ${newest}`,
    `kept: all commits up to ${commit}${undecided === 0 ? "" : `, and the undecided commands (${undecided}), which may have been acknowledged`}`,
    `may be lost: writes after commit ${commit} (${printTime(time)})${others}`,
    ...survivors.flatMap(({ name, problems }) => problems.map((problem) => `problem on ${name}: ${problem}`)),
    ...survivors.flatMap(({ isDiverged, name }) => (isDiverged ? `diverged: ${name}` : [])),
    ...(unread === ""
      ? []
      : [
          `note: observers and spares may have newer data, and must join the new cluster again; stop ${unread}, and run the plan there`,
        ]),
    ...(byzantine === 0
      ? []
      : [`note: no quorum confirms the data of ${newest}, and the new cluster is in crash mode`]),
    "",
  ];
}

const namesOf = (members: OldCluster["members"]): string => members.map(({ name }) => name).join(", ");

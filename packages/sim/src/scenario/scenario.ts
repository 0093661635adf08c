// A scenario is a cluster with its load, its faults and the expected result. A run is a scenario and a seed.
import {
  type Committee,
  createCommittee,
  type FaultBounds,
  type Millis,
  oneWayDelayMs,
  type RegionName,
  type Round,
} from "@quorate/core";
import type { Rules, Tuning } from "@quorate/engine";
import type { Ending } from "../fault/ending.ts";
import type { TimedFault } from "../fault/fault.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD, type Workload, type WorkloadSpec } from "../workload/workload.ts";
import type { DelayModel } from "../world/delays.ts";
import { type DiskModel, FAST_DISK } from "../world/disk.ts";
import type { Bandwidth } from "../world/network.ts";
import type { Adversaries } from "../world/world.ts";

export interface Scenario {
  readonly name: string;
  /** What the scenario shows, in one sentence. */
  readonly about: string;
  /** Stake by member. */
  readonly stakes: readonly number[];
  readonly fault: FaultBounds;
  /** The number of open rounds in the first epoch. Default: 1. */
  readonly window?: Round | undefined;
  /** The number of additional replicas that can join the cluster during the run. */
  readonly spares: number;
  readonly rules: Partial<Rules>;
  readonly tuning: Partial<Tuning>;
  readonly delays: DelayModel;
  /** The bandwidth of the simulated links. Default: no limit. */
  readonly bandwidth?: Bandwidth | undefined;
  /** Shortest and longest time until members notice a link that broke silently. */
  readonly noticeMs: readonly [Millis, Millis];
  readonly disk: DiskModel;
  /** See `WorldOptions.commitMs`. */
  readonly commitMs?: readonly Millis[] | undefined;
  readonly workload: WorkloadSpec;
  /**
   * The state machine that the replicas run, and the clients that use it. Default: the standard state machine, with clients that
   * perform a few basic operations.
   */
  readonly uses?: Workload;
  /** See `WorldOptions.survivesFatalWork`. */
  readonly survivesFatalWork?: boolean;
  /** See `WorldOptions.riderShare`. */
  readonly riderShare?: number | undefined;
  /** See `WorldOptions.sparedShare`. */
  readonly sparedShare?: number | undefined;
  readonly faults: readonly TimedFault[];
  readonly ending: Ending;
  readonly adversaries: Adversaries;
  /**
   * The shortest and the longest duration of the phase with faults. Within this range, the phase ends as soon as the run has
   * reached `rounds`, `commits` and `operations`.
   */
  readonly chaosMs: readonly [Millis, Millis];
  readonly rounds: number;
  readonly commits: number;
  readonly operations: number;
  /** The time for which the clients continue after the faults have ended. */
  readonly calmMs: Millis;
  /**
   * The time limit within which all operations must be answered and applied, counted from the moment at which the clients stop
   * sending new ones.
   */
  readonly boundMs: Millis;
  /** The longest time without a new commit while a quorum can vote (`PauseWatch`). Default: no such check. */
  readonly pauseMsMax?: Millis | undefined;
  /** Whether to check that the clients' recorded operations are linearizable, which needs an expensive search. */
  readonly checkHistories: boolean;
  /** Starts custom actions that a schedule of faults cannot express. It is called when the clients start. */
  script?(run: ScenarioRun): void;
  /** Returns the violations of this scenario's own checks, which run in addition to the checks of every run. */
  check?(run: ScenarioRun): readonly Violation[];
}

export interface Violation {
  readonly kind: "safety" | "no-progress";
  readonly text: string;
}

const BASE: Omit<Scenario, "name" | "about"> = {
  stakes: [1, 1, 1],
  fault: { crash: 1, byzantine: 0 },
  spares: 0,
  rules: {},
  tuning: {},
  delays: { kind: "constant", ms: 10 },
  noticeMs: [200, 600],
  disk: FAST_DISK,
  workload: DEFAULT_WORKLOAD,
  faults: [],
  ending: { fates: [] },
  adversaries: { members: [], behaviours: [] },
  chaosMs: [2_000, 60_000],
  rounds: 0,
  commits: 0,
  operations: 0,
  calmMs: 300,
  boundMs: 30_000,
  checkHistories: true,
};

/** Creates a scenario from the given parts. The defaults are three members, constant delays and no faults. */
export function defineScenario(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>): Scenario {
  return { ...BASE, ...parts };
}

/** The delays between members in these regions. */
export function regionDelays(regions: readonly RegionName[]): DelayModel {
  const matrix = regions.map((from) => regions.map((to) => Math.max(0.3, oneWayDelayMs(from, to))));
  return { kind: "places", places: [...regions.keys()], matrix, jitter: 0.1 };
}

export function equalStakes(members: number): readonly number[] {
  return Array.from({ length: members }, () => 1);
}

export function committeeOf({ stakes, fault, window }: Pick<Scenario, "stakes" | "fault" | "window">): Committee {
  return createCommittee({
    members: stakes.map((stake, index) => ({ name: `m${index}`, stake, publicKey: new Uint8Array(0) })),
    fault,
    window,
  });
}

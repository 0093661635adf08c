// One run: a cluster gets writes on a fixed schedule while one fault after another is injected. The same code
// measures Quorate and etcd, and both get the same data at the same rate.
//
// A member is unhealthy from the start of its fault until its clients are served again. The report covers the clients of all
// other members.
import { loadavg } from "node:os";
import { withSlowSyncs } from "@quorate/test-kit";
import { now, pause } from "./load/clock.ts";
import type { LoadReport, ProtocolName, Window, WindowReport } from "./load/messages.ts";
import { LoadGenerator } from "./load-generator.ts";
import type { Members } from "./members.ts";
import { type Cut, inNamespaces, type Network, namespacesProblem, onLoopback } from "./network.ts";

export interface System {
  readonly protocol: ProtocolName;
  /** Starts the members of the system, and resolves when all of them serve. */
  start(network: Network): Promise<Members>;
}

/**
 * A disk cannot become slow while its member runs. So with `slow disk`, the first member has slow syncs during the whole run, and
 * the run should have no other fault.
 */
export type Fault = "none" | "kill" | "freeze" | "half the CPU" | "slow disk" | "dead link" | Cut;

/**
 * Selects the member into which a fault is injected. `leader` and `follower` are for etcd. `one replica` is for Quorate, which has no
 * leader: the faults are then spread over the members in turn.
 */
export type Target = "one replica" | "leader" | "follower";

export interface Injection {
  readonly fault: Fault;
  readonly target: Target;
}

export interface Durations {
  readonly calmMs: number;
  readonly deadMs: number;
  readonly frozenMs: number;
  /** The duration of a cut, and of each fault that only makes a member or a link bad. */
  readonly cutMs: number;
  /** The minimum time for which the cluster is observed after the end of each fault. */
  readonly returnMs: number;
}

export interface FaultRunOptions extends Durations {
  /** Number of members. */
  readonly size: number;
  readonly injections: readonly Injection[];
  /** The number of keys that the clients write before the faults. That also lets Node.js optimize the code of a replica. */
  readonly warmUpWrites: number;
  /** The number of writes per second that the clients send while faults are injected. */
  readonly rate: number;
  /** The index of the member that gets the first fault. */
  readonly first: number;
  /**
   * The path of the file to which the clients' operations are written for the linearizability checker. With it, further clients
   * run, so the run is not comparable with one of etcd.
   */
  readonly history: string | undefined;
}

export interface FaultReport {
  readonly injection: Injection;
  /** The description of the injection. */
  readonly fault: string;
  readonly during: WindowReport;
  /**
   * What the clients measured in the period after the end of the fault. Undefined for the control measurement, in which no fault
   * is injected.
   */
  readonly after: WindowReport | undefined;
}

export interface FaultRunReport {
  /** The number of writes per second that the clients are scheduled to send during the faults. */
  readonly rate: number;
  readonly faults: readonly FaultReport[];
  /** A message that says which faults could not be injected on this host, and why. Undefined if all faults were injected. */
  readonly skipped: string | undefined;
  readonly load: LoadReport;
  /** The load average of the host at the start of the run. */
  readonly machineLoad: number;
}

export const CONNECTIONS = 64;
export const SLOW_SYNC_MS = 40;
const SETTLE_MS = 1_000;
/**
 * The wait between the end of one fault and the injection of the next. Without it, a single pause in the cluster's writes could
 * be reported for both faults.
 */
const REST_MS = 1_000;
/**
 * The longest time for which the benchmark waits for a member to serve its clients again after its fault has ended. The
 * benchmark's report leaves out the clients of a faulty member. After this time they are included again, so if the member still
 * does not answer, the report shows a pause in the writes.
 */
const RETURN_MS_MAX = 20_000;

export async function runWithFaults(system: System, options: FaultRunOptions): Promise<FaultRunReport> {
  const machineLoad = loadavg()[0]!;
  const cuts = options.injections.map(({ fault }) => fault).filter(needsNamespaces);
  const problem = cuts.length > 0 ? namespacesProblem() : undefined;
  const network =
    cuts.length > 0 && problem === undefined ? inNamespaces(options.size) : await onLoopback(options.size);
  const injections = options.injections.filter(({ fault }) => problem === undefined || !needsNamespaces(fault));
  const hasSlowDisk = injections.some(({ fault }) => fault === "slow disk");
  let members: Members | undefined;
  let generator: LoadGenerator | undefined;
  try {
    members = await system.start(hasSlowDisk ? withSlowDisk(network) : network);
    generator = new LoadGenerator(network);
    await generator.connect(CONNECTIONS, system.protocol, options.history !== undefined);
    const { rate, warmUpWrites } = options;
    await generator.warmUp(warmUpWrites);
    await generator.startSchedule(rate);
    await pause(SETTLE_MS);
    const injector = new Injector({ network, members, generator }, options);
    for (const injection of injections) {
      await injector.inject(injection);
      await pause(REST_MS);
    }
    const load = await generator.finish(injector.windows, options.history);
    if (load.lost > 0 || load.refusedReads > 0) console.error(`logs of the members: ${members.keepLogs()}`);
    const skipped =
      problem === undefined ? undefined : `NOT TESTED: cut links (${cuts.join(", ")}), because ${problem}`;
    return { rate, faults: pairWindows(load.windows, injections), skipped, load, machineLoad };
  } catch (error) {
    if (members !== undefined) console.error(`logs of the members: ${members.keepLogs()}`);
    throw error;
  } finally {
    await generator?.close();
    await members?.close();
    network.remove();
  }
}

const needsNamespaces = (fault: Fault): boolean => fault === "dead link" || fault in CUT_NAMES;

function withSlowDisk(network: Network): Network {
  const atReplica: Network["atReplica"] = (index, command) =>
    network.atReplica(index, withSlowSyncs(command, index === 0 ? SLOW_SYNC_MS : 0));
  return { ...network, atReplica };
}

const CUT_NAMES: Readonly<Record<Cut, string>> = {
  "both ways": "disconnected",
  sending: "cannot send",
  receiving: "cannot receive",
};
const RETURN = ", return";

interface Run {
  readonly network: Network;
  readonly members: Members;
  readonly generator: LoadGenerator;
}

class Injector {
  readonly windows: Window[] = [];
  readonly #run: Run;
  readonly #options: FaultRunOptions;

  constructor(run: Run, options: FaultRunOptions) {
    this.#run = run;
    this.#options = options;
  }

  async inject({ fault, target }: Injection): Promise<void> {
    const { calmMs, cutMs, deadMs, frozenMs, returnMs } = this.#options;
    const { members, network } = this.#run;
    switch (fault) {
      case "none":
        return this.#observe("none", [], calmMs);
      case "kill": {
        const killed = await this.#select(target, 0);
        const name = `\`kill -9\` of ${target === "one replica" ? target : `the ${target}`}`;
        await this.#observe(name, [killed], deadMs, () => members.kill(killed));
        return this.#observe(name + RETURN, [killed], returnMs, () => members.restart(killed), killed);
      }
      case "freeze": {
        const frozen = await this.#select(target, 1);
        const name = `${target} frozen for ${frozenMs / 1_000} s`;
        await this.#observe(name, [frozen], frozenMs, () => members.freeze(frozen));
        return this.#observe(name + RETURN, [frozen], returnMs, () => members.thaw(frozen), frozen);
      }
      case "half the CPU": {
        const slow = await this.#select(target, 0);
        const name = `${target} has half the CPU time`;
        const end = members.throttle(slow);
        await this.#observe(name, [slow], cutMs);
        return this.#observe(name + RETURN, [slow], returnMs, end, slow);
      }
      case "slow disk": {
        const isLeader = target !== "one replica" && (await this.#run.generator.findLeader()) === 0;
        if (isLeader !== (target === "leader")) throw new Error(`the member with the slow disk is no ${target}`);
        return this.#observe(`${target} syncs ${SLOW_SYNC_MS} ms slower`, [0], cutMs);
      }
      case "dead link": {
        // The other end is never the leader. Both ends count as healthy, because each still reaches a quorum.
        const one = await this.#select(target, 1);
        const name = `${target} loses one link for ${cutMs / 1_000} s`;
        const heal = network.links!.cutBetween(one, (one + 1) % this.#options.size);
        await this.#observe(name, [], cutMs);
        return this.#observe(name + RETURN, [], returnMs, heal);
      }
      default: {
        const cut = await this.#select(target, 2);
        const name = `${target} ${CUT_NAMES[fault]} for ${cutMs / 1_000} s`;
        await this.#observe(name, [cut], cutMs, () => network.links?.cut(cut, fault));
        return this.#observe(name + RETURN, [cut], returnMs, () => network.links?.heal(cut, fault), cut);
      }
    }
  }

  async #select(target: Target, turn: number): Promise<number> {
    const { first, size } = this.#options;
    if (target === "one replica") return (first + turn) % size;
    const leader = await this.#run.generator.findLeader();
    return target === "leader" ? leader : (leader + 1) % size;
  }

  /**
   * Calls `act`, which starts or ends a fault, and waits for `ms`. If `returning` is given, it then also waits until that member
   * serves its clients again. It records the whole period under `name`, so that the report has measurements for it.
   */
  async #observe(
    name: string,
    unhealthy: readonly number[],
    ms: number,
    act: () => Promise<void> | void = () => {},
    returning?: number,
  ): Promise<void> {
    const from = now();
    await act();
    await pause(ms);
    if (returning !== undefined) await this.#run.generator.waitUntilServed([returning], RETURN_MS_MAX);
    this.windows.push({ name, from, to: now(), unhealthy });
  }
}

function pairWindows(windows: readonly WindowReport[], injections: readonly Injection[]): readonly FaultReport[] {
  return windows
    .filter(({ name }) => !name.endsWith(RETURN))
    .map((during, at) => ({
      injection: injections[at]!,
      fault: during.name,
      during,
      after: windows.find(({ name }) => name === during.name + RETURN),
    }));
}

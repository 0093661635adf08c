// Collects the facts of a plan: the data on this machine, the reports of other survivors, and the members that still run.
import { readFile } from "node:fs/promises";
import { type CommitIndex, createCommittee, type EpochMember, genesisHash, type Skip } from "@quorate/core";
import { presentObservers } from "@quorate/machine";
import { type Cipher, createNodeCrypto, nodeFiles, successorOf } from "@quorate/replica";
import { isAnswering, openSurvivor, type Survivor } from "@quorate/replica/open";
import { parseAddress, printAddress } from "@quorate/server";
import type { LoadedConfig } from "../../config/load-config.ts";
import type { ReplicaFiles } from "../../config/replica-files.ts";
import { allModules } from "../../services/services.ts";
import { UsageError } from "../base/exit-code.ts";
import { makePlan, type Plan, SHARED_PLAN, type SurvivorReport } from "./plan.ts";

/** The configuration, files and cipher of the stopped member on this host. */
export interface Member extends LoadedConfig, ReplicaFiles {
  readonly cipher: Cipher | undefined;
  /** The work that the operator leaves out. */
  readonly skips: readonly { readonly index: CommitIndex; readonly skip: Skip }[];
  /** See `SurvivorOptions.uncounted`. */
  readonly uncounted: boolean;
}

const ANSWER_MS = 3_000;

/**
 * Opens the data of the surviving member on this host, makes the plan of `quorate recover`, and calls `use` with both. `reports`
 * are the paths of the plans that were made on the other surviving members. The data stay open until `use` has finished.
 */
export async function examine(
  member: Member,
  reports: readonly string[],
  use: (plan: Plan, survivor: Survivor) => Promise<void> | void,
): Promise<void> {
  const { cipher, config, genesis, skips, uncounted } = member;
  const others = await Promise.all(reports.map((path) => readReport(path, genesis.clusterId)));
  const hash = genesisHash(genesis, createNodeCrypto({ publicKeys: [] }));
  const directory = config.data;
  const modules = await allModules(genesis);
  const survivor = await openSurvivor({ directory, genesis, genesisHash: hash, modules, skips, uncounted, cipher });
  try {
    const { decided, epoch, isCurrent, isDiverged, machine, problems, undecided } = survivor;
    const members = await Promise.all(
      epoch.members.map(async (one) => ({ name: one.name, stake: one.stake, runsAt: await runsAt(one, member, hash) })),
    );
    const { quorum } = createCommittee(epoch).thresholds;
    const roster = machine.membership;
    const nonMembers = [...roster.learners, ...presentObservers(roster)].map(({ name }) => name);
    const { byzantine } = epoch.fault;
    const old = { cluster: genesis.clusterId, epoch: epoch.epoch, byzantine, quorum, members, nonMembers };
    const own: SurvivorReport = {
      name: config.member,
      commit: decided,
      undecided,
      keys: machine.stats.keys,
      time: machine.time,
      isComplete: isCurrent && !isDiverged && problems.length === 0 && config.durability !== "memory",
      isDiverged,
      problems,
    };
    await use(makePlan(old, [own, ...others.flat()], await successorOf(nodeFiles, directory)), survivor);
  } finally {
    await survivor.store.close();
  }
}

async function readReport(path: string, cluster: string): Promise<readonly SurvivorReport[]> {
  const todo = "give what quorate recover plan --json has printed on another survivor";
  const plan = await readFile(path, "utf8")
    .then((text) => SHARED_PLAN.parse(JSON.parse(text)))
    .catch((cause: unknown) => {
      throw new UsageError(`${path} cannot be read as a plan; ${todo}`, { cause });
    });
  if (plan.cluster !== cluster) throw new UsageError(`${path} is about the cluster ${plan.cluster}; ${todo}`);
  return plan.survivors;
}

async function runsAt(other: EpochMember, { config, privateKey }: Member, hash: Uint8Array): Promise<string | null> {
  const address = parseAddress(other.address) ?? config.peers.addresses.get(other.name);
  if (address === undefined) return null;
  const signal = AbortSignal.timeout(ANSWER_MS);
  return (await isAnswering({ address, genesisHash: hash, privateKey, signal })) ? printAddress(address) : null;
}

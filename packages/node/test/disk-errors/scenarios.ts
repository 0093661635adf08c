// The scenarios into which the sweep injects disk faults. Each scenario runs one process with the fault. If that process fails,
// the scenario repeats the command on the same page cache, as a service manager does. Then the power fails, and the replica must
// start with all its data.
//
// Most scenarios have one member, so that no peer can hide a loss.
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { waitUntil } from "@quorate/test-kit";
import { expect } from "vitest";
import { printGenesis, readGenesis } from "../../src/config/genesis-file.ts";
import { makeDataDirectory } from "../../src/config/new-cluster.ts";
import { type Call, type Fault, NO_FAULT } from "./modelled-disk.ts";
import { type Ended, expectNoCorruption, type Member, serve, succeed, type Trial, type Victim } from "./trial.ts";

export interface Outcome extends Ended {
  /**
   * The file system calls of this run that the test will make fail, one in each further run. These are the calls of the scenario
   * itself, without those of the shutdown that follows it.
   */
  readonly swept: readonly Call[];
}

export type Scenario = (trial: Trial, fault: Fault) => Promise<Outcome>;

/**
 * The size of a test value. After a failed sync, Linux drops the affected pages, and they reach the disk only if they are written
 * again. With values smaller than a page, the next write could rewrite all these pages by chance, and so hide the loss from the
 * test. Therefore a value is larger than a page.
 */
const VALUE_BYTES = 5_000;
/**
 * The number and the size of the values of a bulk write. They are enough to trigger a flush of the state immediately, and to fill
 * a segment of the log.
 */
const BULK = { count: 40, bytes: 230_000 };
const SHORT_LOG = { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 };

const membersFlag = (members: readonly Member[]): readonly string[] => [
  "--members",
  members.map(({ name, peer }) => `${name}=${peer}`).join(","),
];

/**
 * Creates the files of a cluster whose limits are so low that its replicas delete old blocks from their block logs after a few
 * commits.
 */
export async function createCluster(directory: string, members: readonly Member[]): Promise<void> {
  await succeed("init", "--dir", directory, ...membersFlag(members));
  const made = readGenesis(readFileSync(join(directory, "genesis.json"), "utf8"), directory);
  const genesis = { ...made, limits: { ...made.limits, ...SHORT_LOG } };
  for (const { name } of members) {
    writeFileSync(join(directory, name, "genesis.json"), printGenesis(genesis));
    rmSync(join(directory, name, "data"), { recursive: true });
    await makeDataDirectory(join(directory, name, "data"), genesis);
  }
}

/**
 * Makes some acknowledged writes on a source cluster and backs it up. Returns the arguments of the `quorate restore` command for
 * that backup.
 */
export async function prepareRestore(trial: Trial): Promise<readonly string[]> {
  const [first, source] = trial.members;
  const directory = join(trial.disk.outside, "source");
  const backup = join(trial.disk.root, "backup");
  await createCluster(directory, [source]);
  const stop = await serve([...source.startIn(directory), "--durability", "memory"]);
  await trial.write(source, 20, VALUE_BYTES);
  await succeed("backup", backup, "--url", source.url);
  await stop();
  return ["restore", backup, ...membersFlag([first])];
}

function filesIn(directory: string): Readonly<Record<string, string>> {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const contentOf = (path: string): string => (statSync(path).isFile() ? readFileSync(path, "latin1") : "a folder");
  return Object.fromEntries(names.map((name) => [name, contentOf(join(directory, name))]));
}

/**
 * Runs a `quorate` subcommand that creates a cluster, while `fault` makes one file system call fail. Then checks that the
 * cluster's files survive a simulated power loss. Returns the outcome of the process, and the folder of the cluster.
 */
async function create(trial: Trial, words: readonly string[], fault: Fault): Promise<[Outcome, string]> {
  const { disk } = trial;
  let directory = join(disk.root, "new", "cluster");
  disk.adopt("synced");
  disk.arm();
  const ended = await trial.launch([...words, "--dir", directory], fault).end();
  trial.expectProperEnd(ended);
  if (ended.status !== 0) {
    // A device that stays broken does not let the command remove its files.
    if (fault.later === "fail") directory += "-2";
    expect(await trial.launch([...words, "--dir", directory], NO_FAULT).end()).toMatchObject({ status: 0 });
  }
  const files = filesIn(directory);
  disk.losePower();
  expect(filesIn(directory), "the files after a loss of power").toEqual(files);
  return [{ ...ended, swept: ended.calls }, directory];
}

interface Work {
  /** The arguments of the `quorate` command to run. By default, the command starts the first member. */
  readonly words?: readonly string[];
  /**
   * The actions that the test performs once the replica is ready. If they are given, they must enable the disk fault themselves
   * by calling `arm`. Otherwise the fault is enabled from the start of the process.
   */
  readonly steps?: (victim: Victim) => Promise<void>;
  readonly sweepsStop?: boolean;
}

/**
 * Runs the first member on a simulated disk on which `fault` makes one file system call fail. Then simulates a power loss, and
 * checks that the member restarts with all its data. The member's folder must be directly in the root of that disk.
 */
export async function runReplica(trial: Trial, fault: Fault, work: Work = {}): Promise<Outcome> {
  const { disk, members } = trial;
  const [member] = members;
  const { words = member.startIn(disk.root), steps, sweepsStop = false } = work;
  if (steps === undefined) disk.arm();
  const victim = trial.launch(words, fault);
  await victim.during(async () => {
    await victim.logs("ready");
    await steps?.(victim);
    await trial.write(member, 2, VALUE_BYTES);
    // The answer waits for the spare segments, which the replica prepares in the background.
    expect((await fetch(`${member.url}/livez`)).ok).toBe(true);
  });
  const stoppedAt = Date.now();
  if (sweepsStop) disk.arm();
  const ended = await victim.end("SIGTERM");
  trial.expectProperEnd(ended);
  if (ended.status !== 0) await writeAndKill(trial, words);
  disk.losePower();
  await expectRecovery(trial, disk.root);
  return { ...ended, swept: ended.calls.filter(({ unixMs }) => sweepsStop || unixMs < stoppedAt) };
}

export async function writeAndKill(trial: Trial, words: readonly string[]): Promise<void> {
  const victim = trial.launch(words, NO_FAULT);
  await victim.during(async () => {
    await victim.logs("ready");
    await trial.write(trial.members[0], 3, VALUE_BYTES);
  });
  const { status, stderr } = await victim.end("SIGKILL");
  expect(status, `a start without a fault:\n${stderr}`).toBe("SIGKILL");
  expectNoCorruption(stderr);
}

/**
 * Starts the first member, and asserts that it has all acknowledged writes, and that it still uses its original block log instead
 * of starting over as after a lost disk.
 */
export async function expectRecovery(trial: Trial, directory: string): Promise<void> {
  const [member] = trial.members;
  const stop = await serve(member.startIn(directory));
  await trial.expectWrites(member);
  expect((await member.status()).replica.incarnation, "the number of logs that the replica has had").toBe(1);
  expectNoCorruption(await stop());
}

async function createAlone({ disk, members }: Trial): Promise<void> {
  await createCluster(disk.root, [members[0]]);
  disk.adopt("synced");
}

/** Writes until the members have flushed their states. */
async function writeBulk(trial: Trial, members: readonly Member[]): Promise<void> {
  await trial.write(members[0]!, 3 * SHORT_LOG.checkpointCommits, 10);
  const { commitIndex } = await members[0]!.status();
  await trial.write(members[0]!, BULK.count, BULK.bytes);
  for (const member of members)
    await waitUntil(async () => (await member.status()).storage.flushedIndex >= commitIndex, "a flush");
}

export const SCENARIOS = {
  async init(trial, fault) {
    const [member] = trial.members;
    const [outcome, directory] = await create(trial, ["init", "--secure", ...membersFlag([member])], fault);
    await serve(member.startIn(directory));
    return outcome;
  },

  async restore(trial, fault) {
    const [outcome, directory] = await create(trial, await prepareRestore(trial), fault);
    await expectRecovery(trial, directory);
    return outcome;
  },

  /**
   * The scenario in which disk faults hit a new replica that joins a cluster. It becomes the second of two members, so every
   * later write needs this replica to write its block log.
   */
  async join(trial, fault) {
    const { disk, members } = trial;
    const [joiner, initialMember] = members;
    const directory = join(disk.outside, "initial");
    await createCluster(directory, [initialMember]);
    await serve([...initialMember.startIn(directory), "--durability", "os"]);
    await trial.write(initialMember, 5, VALUE_BYTES);
    const token = (await succeed("member", "add", joiner.name, "--force", "--url", initialMember.url))
      .trim()
      .split("\n")
      .at(-1)!;
    disk.adopt("synced");
    const words = ["join", token, "--dir", join(disk.root, joiner.name), "--address", joiner.peer, ...joiner.flags];
    return await runReplica(trial, fault, { words });
  },

  /**
   * The scenario in which disk faults hit the first start of a replica that was restored from a backup. At this start, the
   * replica creates its block log and its store, and loads the backup into the store.
   */
  async "a first start"(trial, fault) {
    const { disk, members } = trial;
    const directory = join(disk.outside, "restored");
    await succeed(...(await prepareRestore(trial)), "--dir", directory);
    renameSync(join(directory, members[0].name), join(disk.root, members[0].name));
    disk.adopt("synced");
    return await runReplica(trial, fault);
  },

  async "a start after a kill"(trial, fault) {
    await createAlone(trial);
    await writeAndKill(trial, trial.members[0].startIn(trial.disk.root));
    return await runReplica(trial, fault);
  },

  async "writes with a flush"(trial, fault) {
    const [member] = trial.members;
    await createAlone(trial);
    const steps = async (): Promise<void> => {
      await fetch(`${member.url}/livez`);
      await trial.write(member, 2 * SHORT_LOG.checkpointCommits, 10);
      const { commitIndex } = await member.status();
      trial.disk.arm();
      await trial.write(member, BULK.count, BULK.bytes);
      await waitUntil(async () => (await member.status()).storage.flushedIndex > commitIndex, "a flush");
    };
    return await runReplica(trial, fault, { steps });
  },

  /**
   * The scenario in which disk faults hit a member during a state transfer. The member has its own block log and store, but needs
   * a snapshot because the other members have deleted the blocks that it needs next.
   */
  async "a transfer"(trial, fault) {
    const { disk, members } = trial;
    const [member, ...others] = members;
    await createCluster(join(disk.outside, "peers"), members);
    renameSync(join(disk.outside, "peers", member.name), join(disk.root, member.name));
    // A log in memory deletes old blocks at once. One on a disk deletes only whole segments.
    const peers = others.map((peer) => serve([...peer.startIn(join(disk.outside, "peers")), "--durability", "memory"]));
    const [stop] = await Promise.all([serve(member.startIn(disk.root)), ...peers]);
    await trial.write(member, 2, VALUE_BYTES);
    await stop();
    await writeBulk(trial, others);
    disk.adopt("synced");
    const outcome = await runReplica(trial, fault);
    if (fault.nth === 0) expect(outcome.stderr).toContain("restored the state of a peer's snapshot");
    return outcome;
  },

  async "a stop"(trial, fault) {
    await createAlone(trial);
    return await runReplica(trial, fault, {
      steps: () => trial.write(trial.members[0], 5, VALUE_BYTES),
      sweepsStop: true,
    });
  },
} satisfies Readonly<Record<string, Scenario>>;

// What the sweep interrupts. Each scenario runs one process with the fault. If that process fails, the scenario repeats the command
// on the same page cache, as a service manager does. Then the power fails, and the replica must start with all its data.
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
  /** The calls that belong to the scenario, without those of the stop that follows it. */
  readonly swept: readonly Call[];
}

export type Scenario = (trial: Trial, fault: Fault) => Promise<Outcome>;

/** Larger than a page, so that the next write does not make a dropped page dirty again by chance. */
const VALUE_BYTES = 5_000;
/** So many values of this size start a flush of the state at once, and fill a segment of the log. */
const BULK = { count: 40, bytes: 230_000 };
const SHORT_LOG = { gcDepth: 24, weakDepth: 12, checkpointCommits: 32 };

const membersFlag = (members: readonly Member[]): readonly string[] => [
  "--members",
  members.map(({ name, peer }) => `${name}=${peer}`).join(","),
];

/** Creates a cluster whose replicas soon delete old blocks. */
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

/** Returns the words of a `quorate restore` with the backup of some acknowledged writes. */
export async function prepareRestore(trial: Trial): Promise<readonly string[]> {
  const [first, source] = trial.members;
  const [directory, backup] = [join(trial.disk.outside, "source"), join(trial.disk.root, "backup")];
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

/** Runs a verb that creates a cluster. Returns the folder of the cluster too. */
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
  /** Default: a start of the first member. */
  readonly words?: readonly string[];
  /** Runs when the replica is ready. If it is given, it decides from when calls count. */
  readonly steps?: (victim: Victim) => Promise<void>;
  readonly sweepsStop?: boolean;
}

/** Runs the first member, whose folder is at the top of the disk. */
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

/** The first member starts with its first log, and has all acknowledged writes. */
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

  /** The joiner becomes the second of two members, so each later write needs its log. */
  async join(trial, fault) {
    const { disk, members } = trial;
    const [joiner, founder] = members;
    const directory = join(disk.outside, "founder");
    await createCluster(directory, [founder]);
    await serve([...founder.startIn(directory), "--durability", "os"]);
    await trial.write(founder, 5, VALUE_BYTES);
    const token = (await succeed("member", "add", joiner.name, "--force", "--url", founder.url))
      .trim()
      .split("\n")
      .at(-1)!;
    disk.adopt("synced");
    const words = ["join", token, "--dir", join(disk.root, joiner.name), "--address", joiner.peer, ...joiner.flags];
    return await runReplica(trial, fault, { words });
  },

  /** The first start of a restored cluster creates the log and the state, and fills the state. */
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

  /** The member has a log and a state, but the others have deleted the blocks that follow them. */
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

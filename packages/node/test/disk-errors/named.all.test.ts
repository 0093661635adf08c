// Cases that the sweep contains or cannot contain, by name. The sample of the sweep need not meet them.
import { renameSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { CAN_INJECT, compileFaults, type Fault, NO_FAULT } from "./modelled-disk.ts";
import { expectRecovery, prepareRestore, SCENARIOS, writeAndKill } from "./scenarios.ts";
import { succeed, Trial } from "./trial.ts";

const once = (pattern: string): Fault => ({ pattern, nth: 1, later: "succeed" });

describe.runIf(CAN_INJECT)("errors of the disk", () => {
  let library = "";
  beforeAll(() => {
    library = compileFaults();
  });

  it("a replica exits and keeps its data if it has no descriptor for LMDB at the start", async () => {
    const { status, stderr } = await SCENARIOS["a start after a kill"](
      await Trial.create(library),
      once("open */lock.mdb"),
    );
    expect(status).toBe(1);
    expect(stderr).toMatch(/quorate: open the state in .*state-1: EMFILE.*raise the open file limit/);
  });

  it.for([
    ["a page", "write */data.mdb"],
    ["the sync", "sync */data.mdb"],
    ["the header", "write+sync */data.mdb"],
  ])("a replica exits with advice if %s of a flush fails", async ([, pattern]) => {
    const { status, stderr } = await SCENARIOS["writes with a flush"](await Trial.create(library), once(pattern!));
    expect(status).toBe(1);
    // After a failed header, LMDB also refuses reads. Such a read can fail before the writer's thread has reported its error.
    expect(stderr).toMatch(/quorate: (\w+ the state|use the data directory .*MDB_PANIC.*check the device)/);
  });

  it("a replica keeps its later writes after a failed sync of its log, a restart and a loss of power", async () => {
    const { status } = await SCENARIOS["writes with a flush"](await Trial.create(library), once("sync *.log"));
    expect(status).toBe(1);
  });

  it("a failed replica ends even if the device blocks its other threads", async () => {
    const trial = await Trial.create(library);
    const [member] = trial.members;
    const directory = join(trial.disk.root, "cluster");
    await succeed("init", "--dir", directory, "--members", `${member.name}=${member.peer}`);
    trial.disk.adopt("synced");
    const victim = trial.launch(member.startIn(directory), { pattern: "write *.log", nth: 1, later: "block" });
    await victim.logs("ready");
    await trial.write(member, 1, 10);
    trial.disk.arm();
    await expect(trial.write(member, 1, 10)).rejects.toThrow();
    const { status, stderr } = await victim.end();
    expect(status).toBe("SIGKILL");
    expect(stderr).toMatch(/quorate: .*EIO.*check the device/);
    trial.disk.losePower();
    await expectRecovery(trial, directory);
  });

  it.for(["init", "restore"] as const)("all files of %s outlive a loss of power", async (verb) => {
    expect((await SCENARIOS[verb](await Trial.create(library), NO_FAULT)).status).toBe(0);
  });

  it("a folder that was copied without a sync outlives a loss of power after its start", async () => {
    const trial = await Trial.create(library);
    const { disk, members } = trial;
    const made = join(disk.outside, "restored");
    const copy = join(disk.root, "cluster");
    await succeed(...(await prepareRestore(trial)), "--dir", made);
    renameSync(made, copy);
    disk.adopt("unsynced");
    await writeAndKill(trial, members[0].startIn(copy));
    disk.losePower();
    await expectRecovery(trial, copy);
  });
});

// This build must run the data of each supported feature level as the build that wrote them did, and restore the backups of all
// levels. docs/contributing/releases.md says what a failure means.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { LEVEL_MAX, lowestLevel } from "@quorate/core";
import { checkBackup } from "@quorate/replica";
import { createMemoryHub } from "@quorate/replica/open";
import { atEnd, temporaryDirectory } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { newGenesis } from "../../src/config/genesis-file.ts";
import { newDataDirectory, readGenesis } from "../../src/index.ts";
import { keepLevel } from "./keep.ts";
import {
  digestsOf,
  type Facts,
  folderOf,
  MODES,
  membersOf,
  openMember,
  printCommands,
  printErrors,
  printVectors,
  repliesOf,
  unpack,
} from "./kept.ts";

const NEEDS_LEVEL =
  "Replicas of two versions would differ. Guard the change with a new feature level; if no release has this level yet, run npm run level:keep";

/**
 * The tests that compare this build with the reference files which the repository keeps for each feature level. If those of the
 * highest level do not exist yet, the test first writes them to a temporary folder.
 */
describe.each(Array.from({ length: LEVEL_MAX }, (_, at) => at + 1))("level %i", (level) => {
  const isSupported = level >= lowestLevel();
  let kept = folderOf(level);
  const read = (...path: readonly string[]): string => readFileSync(join(kept, ...path), "utf8");

  beforeAll(async () => {
    if (level < LEVEL_MAX || existsSync(kept)) return;
    kept = temporaryDirectory("kept");
    await keepLevel(kept, temporaryDirectory("replicas"));
  }, 600_000);

  if (isSupported)
    it("has the commands that it had", async () => {
      expect(await printCommands(level), NEEDS_LEVEL).toBe(read("commands.txt"));
    });

  if (isSupported)
    it.for([
      ["errors", printErrors],
      ["vectors", printVectors],
    ] as const)("has the %s that it had", async ([name, print]) => {
      const present = new Set((await print()).split("\n"));
      const lines = read(`${name}.txt`).split("\n");
      expect(
        lines.filter((line) => !present.has(line)),
        NEEDS_LEVEL,
      ).toEqual([]);
    });

  describe.each(MODES)("in %s mode", (mode) => {
    const unpacked = () => {
      const folder = temporaryDirectory("level");
      unpack(join(kept, mode), folder);
      return { folder, ...(JSON.parse(read(mode, "facts.json")) as Facts) };
    };

    if (isSupported)
      it("the kept log gives the kept digest, and a replica starts with the kept directory", async () => {
        const { digest, folder, replies } = unpacked();
        const genesis = readGenesis(read(mode, "genesis.json"), "genesis.json");
        const directory = join(folder, "data");
        expect(await digestsOf(genesis, directory), NEEDS_LEVEL).toEqual([digest, digest]);
        const replica = await openMember(0, createMemoryHub(), { genesis, directory });
        atEnd(() => replica.close());
        expect(replica.status()).toMatchObject({ level: { current: level }, replica: { incarnation: 1 } });
        expect(repliesOf(replica, Object.keys(replies))).toEqual(replies);
      });

    it("a cluster starts with the kept backup, at that level or at the lowest supported one", async () => {
      const { folder, replies } = unpacked();
      const initialState = join(folder, "backup");
      const directory = join(folder, "restored");
      const { facts, hash } = await checkBackup(initialState);
      const genesis = newGenesis(
        { members: membersOf(1), fault: { crash: 0, byzantine: 0 }, services: facts.services },
        { ...facts, hash },
      );
      await newDataDirectory({ directory, genesis });
      const replica = await openMember(0, createMemoryHub(), { genesis, directory, initialState });
      atEnd(() => replica.close());
      expect(replica.status().level.current).toBe(Math.max(level, lowestLevel()));
      expect(repliesOf(replica, Object.keys(replies))).toEqual(replies);
    });
  });
});

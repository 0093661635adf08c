// This build must run the data of each feature level as the build that wrote them did. CONTRIBUTING.md says what a failure means.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { checkBackup } from "@quorate/replica";
import { createMemoryHub } from "@quorate/replica/open";
import { atEnd, atScale, temporaryDirectory } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { newDataDirectory, newGenesis, readGenesis } from "../../src/index.ts";
import {
  digestsOf,
  ERROR_WORDS,
  type Facts,
  folderOf,
  MODES,
  membersOf,
  openMember,
  printCommands,
  repliesOf,
  unpack,
} from "./kept.ts";

const NEEDS_LEVEL =
  "Replicas of two versions would differ. Guard the change with a new feature level; if no release has this level yet, run npm run level:keep";

describe.each(Array.from({ length: LEVEL_MAX }, (_, at) => at + 1))("level %i", (level) => {
  const read = (...path: readonly string[]): string => readFileSync(join(folderOf(level), ...path), "utf8");

  it("has its files in the repository", () => {
    expect(existsSync(folderOf(level)), "Run npm run level:keep").toBe(true);
  });

  it("has the commands that it had", async () => {
    expect(await printCommands(level), NEEDS_LEVEL).toBe(read("commands.txt"));
  });

  it("has the words of errors that it had", () => {
    const present = new Set(readFileSync(ERROR_WORDS, "utf8").split("\n"));
    const missing = read("error-words.txt")
      .split("\n")
      .filter((line) => !present.has(line));
    expect(missing, NEEDS_LEVEL).toEqual([]);
  });

  describe.each(atScale("all") ? MODES : MODES.slice(0, 1))("in %s mode", (mode) => {
    const unpacked = () => {
      const folder = temporaryDirectory("level");
      unpack(join(folderOf(level), mode), folder);
      return { folder, ...(JSON.parse(read(mode, "facts.json")) as Facts) };
    };

    it("the kept log gives the kept digest, and a replica starts with the kept directory", async () => {
      const { digest, folder, replies } = unpacked();
      const [genesis, directory] = [readGenesis(read(mode, "genesis.json"), "genesis.json"), join(folder, "data")];
      expect(await digestsOf(genesis, directory), NEEDS_LEVEL).toEqual([digest, digest]);
      const replica = await openMember(0, createMemoryHub(), { genesis, directory });
      atEnd(() => replica.close());
      expect(replica.status()).toMatchObject({ level: { current: level }, replica: { incarnation: 1 } });
      expect(repliesOf(replica, Object.keys(replies))).toEqual(replies);
    });

    it("a cluster starts with the kept backup, at that level", async () => {
      const { folder, replies } = unpacked();
      const [initialState, directory] = [join(folder, "backup"), join(folder, "restored")];
      const { facts, hash } = await checkBackup(initialState);
      const genesis = newGenesis(
        { members: membersOf(1), fault: { crash: 0, byzantine: 0 }, services: facts.services },
        { ...facts, hash },
      );
      await newDataDirectory({ directory, genesis });
      const replica = await openMember(0, createMemoryHub(), { genesis, directory, initialState });
      atEnd(() => replica.close());
      expect(replica.status().level.current).toBe(level);
      expect(repliesOf(replica, Object.keys(replies))).toEqual(replies);
    });
  });
});

import { readdirSync, readFileSync } from "node:fs";
import { createRng } from "@quorate/sim";
import { pause, SEED, scaled, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { createInitialMembers } from "./initial-members.ts";

it("processes form a cluster, replace a volume and change their number, although they are killed at each step", async () => {
  const rng = createRng(SEED);
  const cluster = await createInitialMembers();
  const recordOf = (name: string): string => {
    try {
      return `${readdirSync(cluster.path(name))} ${readFileSync(cluster.path(name, "bootstrap.json"), "utf8")}`;
    } catch {
      return cluster.clusterOf(name) === undefined ? "" : "complete";
    }
  };
  /**
   * Interrupts the bootstrap of a replica again and again. It starts the replica, and kills it soon after the files in its folder
   * have changed. This repeats until the bootstrap is complete, or stops earlier at random. It then starts the replica a last
   * time.
   */
  const stumble = async (name: string): Promise<void> => {
    for (let before = recordOf(name); before !== "complete"; before = recordOf(name)) {
      cluster.start(name);
      await waitUntil(
        () => recordOf(name) !== before,
        () => cluster.logOf(name),
        200_000,
      );
      await pause(rng.integer(20));
      await cluster.end(name);
      // The others need some time in which all initial members run.
      if (rng.chance(0.3)) break;
    }
    cluster.start(name);
  };
  await Promise.all([..."abc"].map(stumble));
  await cluster.ready("abc");
  await cluster.ask("a", "call", "SET", "k", "kept");

  for (let round = 0; round < scaled({ small: 1, all: 1, long: 20 }); round++) {
    const name = rng.pick([..."abc"]);
    await cluster.end(name);
    cluster.lose(name);
    await stumble(name);
    await cluster.ready("abc");
  }

  await Promise.all([..."de"].map(stumble));
  await cluster.ready("de");
  expect(await cluster.members("e")).toBe("abcde");
  // The replica is removed while it does not run, so it learns that at its next start.
  await cluster.end("e");
  expect((await cluster.ask("a", "member", "remove", "e", "--force")).code).toBe(0);
  cluster.start("e");
  await cluster.ready("e");
  expect(cluster.logOf("e")).toContain("joining again with a new key");
  expect(await cluster.members("e")).toBe("abcde");
  for (const name of "abcde") expect((await cluster.ask(name, "call", "GET", "k")).stdout).toBe('"kept"\n');
});

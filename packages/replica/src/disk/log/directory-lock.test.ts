import { mkdirSync, readdirSync, renameSync } from "node:fs";
import { Socket } from "node:net";
import { join, relative } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { inspect } from "node:util";
import { temporaryDirectory, usePlatform } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { lockDirectory } from "./directory-lock.ts";

const PLATFORMS = [...new Set([process.platform, "darwin" as const])];

it.each(PLATFORMS)(
  "a directory with a long path has one owner at a time on %s, and its lock leaves no file behind",
  async (platform) => {
    const directory = join(temporaryDirectory("lock"), "a long name 名字 ".repeat(12));
    mkdirSync(directory);
    usePlatform(platform);
    for (const path of [directory, relative(".", directory)]) {
      const unlock = await lockDirectory(path);
      await expect(lockDirectory(path)).rejects.toMatchObject({ code: "data-directory-in-use" });
      expect(readdirSync("/tmp").filter((name) => name.startsWith(`quorate-lock.${process.pid}.`))).toEqual([]);
      await unlock();
      expect(readdirSync(directory)).toEqual([]);
    }
  },
);

it.each(PLATFORMS)("only one of several contenders takes over a stale lock on %s", async (platform) => {
  const directory = temporaryDirectory("lock");
  const lock = join(directory, "lock");
  const kept = join(directory, "kept");
  usePlatform(platform);
  const lockAfter = async (turns: number): Promise<() => Promise<void>> => {
    for (let turn = 0; turn < turns; turn++) await nextTurn();
    return await lockDirectory(directory);
  };
  let unlock = await lockDirectory(directory);
  for (let round = 0; round < 50; round++) {
    // The socket closes and its file stays, as after a crash.
    renameSync(lock, kept);
    await unlock();
    renameSync(kept, lock);
    const results = await Promise.allSettled(Array.from({ length: 8 }, (_, nth) => lockAfter(nth * (round % 4))));
    const owners = results.filter((result) => result.status === "fulfilled");
    expect(owners).toHaveLength(1);
    unlock = owners[0]!.value;
  }
  await unlock();
});

it("a contender does not remove a lock that another one takes just after the old owner has left", async () => {
  const directory = temporaryDirectory("lock");
  const lock = join(directory, "lock");
  const hidden = join(directory, "hidden");
  onTestFinished(await lockDirectory(directory));
  const { connect } = Socket.prototype;
  let probes = 0;
  // The lock is absent during both probes of the contender, and has a live owner before and after them.
  const spy = vi.spyOn(Socket.prototype, "connect").mockImplementation(function (this: Socket, ...parameters) {
    if (!inspect(parameters).includes("/lock")) return connect.apply(this, parameters);
    if (++probes === 1) renameSync(lock, hidden);
    if (probes === 2) this.once("error", () => renameSync(hidden, lock));
    return connect.apply(this, parameters);
  });
  onTestFinished(() => spy.mockRestore());
  await expect(lockDirectory(directory)).rejects.toMatchObject({ code: "data-directory-in-use" });
});

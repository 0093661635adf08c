import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { atEnd, temporaryDirectory } from "@quorate/test-kit";
import { expect, it, vi } from "vitest";
import { MarkFile } from "./mark-file.ts";

/** Returns a machine whose reboot keeps only the synced content of the mark. A replica has released commit 7 on it. */
function newMachine() {
  const directory = temporaryDirectory("mark");
  const path = join(directory, "applying");
  let boots = 0;
  let synced = Buffer.alloc(0);
  const sync = vi.spyOn(fs, "fdatasyncSync").mockImplementation(() => void (synced = fs.readFileSync(path)));
  syncBuiltinESMExports();
  atEnd(() => {
    sync.mockRestore();
    syncBuiltinESMExports();
  });
  const run = <T>(use: (file: MarkFile) => T, { isFresh = false, logId = "" } = {}): T => {
    const file = new MarkFile({ directory, bootId: `${boots}`, logId, isFresh });
    try {
      return use(file);
    } finally {
      file.close();
    }
  };
  const reboot = (): void => {
    boots += 1;
    fs.writeFileSync(path, synced);
  };
  run(({ mark }) => mark.reached(7), { isFresh: true });
  return { path, reboot, run };
}

const knows = ({ mark }: MarkFile): boolean => mark.isUnreleased(8);
const seal = (file: MarkFile): void => file.seal();

it("a mark survives its process, but not a loss of power", () => {
  const { reboot, run } = newMachine();
  expect(run(knows)).toBe(true);
  reboot();
  expect(run(knows)).toBe(false);
});

it("a sealed mark survives a reboot", () => {
  const { reboot, run } = newMachine();
  run(seal);
  reboot();
  expect(run((file) => [knows(file), file.mark.vouchesFor(7)])).toEqual([true, true]);
});

it.each([false, true])(
  "a loss of power does not bring a seal back; an earlier start has failed at its sync: %s",
  (fails) => {
    const { reboot, run } = newMachine();
    run(seal);
    if (fails) {
      vi.mocked(fs.fdatasyncSync).mockImplementationOnce(() => expect.fail("killed"));
      expect(() => run(knows)).toThrow();
    }
    run(({ mark }) => mark.reached(8));
    reboot();
    expect(run(knows)).toBe(false);
  },
);

it("a seal holds neither for another block log, nor for other numbers", () => {
  const first = newMachine();
  first.run(seal);
  expect(first.run(knows, { logId: "new" })).toBe(false);
  const { path, run } = newMachine();
  run(seal);
  fs.writeFileSync(path, fs.readFileSync(path).fill(0, 8, 16));
  expect(run(knows)).toBe(false);
});

import { expect, it, onTestFinished, vi } from "vitest";
import { Progress } from "./progress.ts";

it("the progress of 400 files takes twenty lines", () => {
  const log = vi.spyOn(console, "log").mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  const progress = new Progress();
  const files = Array.from({ length: 400 });
  progress.onTestRunStart(files);
  for (const _ of files) progress.onTestModuleEnd();
  expect(log).toHaveBeenCalledTimes(20);
  expect(log).toHaveBeenLastCalledWith(expect.stringMatching(/^400 of 400 files after \d+ s$/));
});

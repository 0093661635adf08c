import { scaled } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import { runModel } from "./connection-model.ts";

it("connections keep their guarantees under random pipelines and faults of the replica", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  for (let seed = 0; seed < scaled({ small: 60, all: 120, long: 10_000 }); seed++) {
    const { problems, trace } = await runModel(seed);
    expect(problems, problems.length === 0 ? "" : `seed ${seed}:\n${trace.join("\n")}\n`).toEqual([]);
  }
});

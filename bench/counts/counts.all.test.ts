import { expect, it } from "vitest";
import { countLoads, excessOf, recordedCounts } from "./counts.ts";

const ADVICE = "remove the added work, or run `npm run bench -- counts` and give the reason in the commit";

it("no count of a write, a read or a transfer is more than 5 % above counts.json", async () => {
  expect(excessOf(await countLoads(), recordedCounts()), ADVICE).toEqual([]);
});

it("the counts show a needless copy of each commit", async () => {
  const loads = ["write of 100 KiB"];
  const copy = "for (const { payload } of arguments[1].blocks) new Uint8Array(payload);";
  const planted = await countLoads({
    loads,
    plant: (code) => code.replace(/^function commitOf\d*\(.*\{$/m, `$& ${copy}`),
  });
  expect(excessOf(planted, await countLoads({ loads }))).toEqual([expect.stringContaining("bytes")]);
});

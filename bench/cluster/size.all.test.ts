import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { benchSize } from "./size.ts";

it("the benchmark of sizes passes all stages, and a second run in its folder repeats none", async () => {
  const size = { keys: 2000, valueBytes: 500 };
  const directory = temporaryDirectory("size");
  const findings = await benchSize(size, directory);
  expect(findings.tables["stages"]).toHaveLength(8);
  expect(findings.tables["loads"]![0]).toMatchObject({ command: "`SET`", "write calls": expect.any(Number) });
  expect(await benchSize(size, directory)).toEqual(findings);
});

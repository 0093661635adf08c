import { expect, it } from "vitest";
import { printTimes } from "./test-times.ts";

it("the report sums the files of each package, and marks a package above its budget", () => {
  const files = [
    { path: "packages/sim/test/a.test.ts", ms: 20_000, cpuMs: 19_000 },
    { path: "services/new/src/b.test.ts", ms: 9_000, cpuMs: 1_000 },
    { path: "services/new/test/c.test.ts", ms: 7_000, cpuMs: 2_000 },
    { path: "bench/compare/d.test.ts", ms: 1_000, cpuMs: 500 },
  ];
  expect(printTimes(files, { "packages/sim": 20 }).replace(/ +/g, " ").split("\n")).toEqual([
    "Packages:",
    " 20.0 s (CPU 19.0 s) packages/sim budget 20 s",
    " 16.0 s (CPU 3.0 s) services/new budget 15 s, EXCEEDED",
    " 1.0 s (CPU 0.5 s) bench budget 15 s",
    "Slowest files:",
    " 20.0 s (CPU 19.0 s) packages/sim/test/a.test.ts",
    " 9.0 s (CPU 1.0 s) services/new/src/b.test.ts",
    " 7.0 s (CPU 2.0 s) services/new/test/c.test.ts",
  ]);
});

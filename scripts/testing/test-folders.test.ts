import { join } from "node:path";
import { expect, it } from "vitest";
import { bundlesOfTests, CONTRACTS, foldersOfTests } from "./test-folders.ts";

const ROOT = join(import.meta.dirname, "../..");
const EVM = "packages/evm/test/programs";
const REDIS = "services/redis/test/programs";
const FOLDERS = ["scripts", EVM, REDIS, CONTRACTS];

it.each([
  [["packages/engine/test/joining.all.test.ts"], []],
  [["programs/lost-reply", "-t", "a title"], [REDIS]],
  [["embedding/docs"], ["scripts"]],
  [["programs/tracers"], [EVM, CONTRACTS]],
  [["-t", "joining"], FOLDERS],
  [[], FOLDERS],
])("test:all with %j installs %j", (args, folders) => {
  expect(foldersOfTests(ROOT, args, FOLDERS)).toEqual(folders);
});

it.each([
  ["packages/server/src/list-of.test.ts", []],
  ["packages/sim/test/named.test.ts", ["simulator"]],
  ["packages/node/test/cli/local.test.ts", ["command"]],
])("%s needs the bundles %j", (test, bundles) => {
  expect(bundlesOfTests(ROOT, [test])).toEqual(bundles);
});

import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { bundlesOfTests, CONTRACTS, foldersOfTests } from "./test-folders.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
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

import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { CONTRACTS, foldersOfTests } from "./test-folders.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const [EVM, REDIS] = ["packages/evm/test/programs", "services/redis/test/programs"];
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

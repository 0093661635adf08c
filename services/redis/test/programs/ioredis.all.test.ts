// The tests of ioredis 6 for the expiry of fields. Its npm package does not contain them, so they come from a clone of
// its repository, after `npm install`:
//
//   TEST_IOREDIS_CLONE=/path/to/ioredis npm run test:long -- programs/ioredis
import { isFree } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { begin } from "./tools.ts";

const CLONE = process.env["TEST_IOREDIS_CLONE"];
/** The port for ioredis's tests. It is the default port of Redis, because the tests cannot use another port. */
const PORT = 6379;
const FIELD_EXPIRY = "hexpire hexpireat hexpiretime hpersist hpexpire hpexpireat hpexpiretime hpttl httl".split(" ");

interface Report {
  readonly passes: readonly { readonly fullTitle: string }[];
  readonly pending: readonly unknown[];
}

it.skipIf(CLONE === undefined)("the tests of field expiry in ioredis pass", async () => {
  expect(await isFree(PORT), `port ${PORT} is in use, and the tests would change the data of that server`).toBe(true);
  await startProcessCluster({ firstRedisPort: PORT });
  const files = ["test/helpers/*.ts", ...FIELD_EXPIRY.map((name) => `test/functional/commands/${name}.ts`)];
  const env = { ...process.env, NODE_ENV: "test", TS_NODE_TRANSPILE_ONLY: "true", DISABLE_V8_COMPILE_CACHE: "1" };
  const mocha = ["node_modules/mocha/bin/mocha.js", "--reporter", "json", ...files];
  const { stdout } = await begin(process.execPath, mocha, "", { cwd: CLONE!, env }).ended;
  const { passes, pending } = JSON.parse(stdout) as Report;
  // The tests skip themselves if the server reports an older version.
  expect(pending).toEqual([]);
  expect([...new Set(passes.map(({ fullTitle }) => fullTitle.split(" ")[0]))].sort()).toEqual(FIELD_EXPIRY);
  console.log(`${passes.length} tests of ioredis passed`);
});

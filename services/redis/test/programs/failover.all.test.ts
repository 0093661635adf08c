import { describe } from "vitest";
import { testFailover } from "./failover.ts";

describe.each([
  { name: "ioredis 5", args: ["ioredis.mjs", "5"] },
  { name: "ioredis 6", args: ["ioredis.mjs", "6"] },
  { name: "node-redis", args: ["node-redis.mjs"] },
])("$name", ({ args }) => {
  testFailover(() => [process.execPath, ...args]);
});

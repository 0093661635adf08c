import { describe, it } from "vitest";
import { expectFailover, MODES } from "./failover.ts";

describe.each([
  { name: "ioredis 5", args: ["ioredis.mjs", "5"] },
  { name: "ioredis 6", args: ["ioredis.mjs", "6"] },
  { name: "node-redis", args: ["node-redis.mjs"] },
])("$name", ({ args }) => {
  it.each(MODES)("finds a live replica through a %s", (mode) => expectFailover([process.execPath, ...args], mode));
});

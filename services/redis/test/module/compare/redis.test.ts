// Compares the machine with a real Redis 7.4: the same random commands must return the same replies.
// `TEST_SEED` and `TEST_REDIS_COMMANDS` select another run.
import { atScale, SEED, scaled } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { compare, type Generator } from "./compare.ts";
import { GENERATORS, largeValues } from "./families.ts";
import { hasReference, RedisServer, redisVersion } from "./redis-server.ts";
import { transactions } from "./transactions.ts";
import type { Protocol } from "./wire.ts";

const COMMANDS = Number(process.env["TEST_REDIS_COMMANDS"] ?? scaled({ small: 4_000, all: 16_000, long: 128_000 }));

const version = redisVersion();
const usable = hasReference();
if (!usable) {
  process.stderr.write(
    `\n*** SKIPPED: the comparison with Redis needs redis-server 7.4 (found ${version ?? "none"}); docs/contributing/tests.md shows how to install it ***\n\n`,
  );
}

describe.skipIf(!usable)(`the machine and Redis ${version ?? ""}`, () => {
  let server: RedisServer;
  beforeAll(async () => {
    server = await RedisServer.start();
  });

  const all = Object.values(GENERATORS);
  const families = Object.entries(GENERATORS).map(([name, one]): [string, Protocol, readonly Generator[]] => [
    name,
    2,
    [one],
  ]);
  const runs: [string, Protocol, readonly Generator[]][] = [
    ["all families", 2, all],
    ["all families", 3, all],
    ["large values", 2, [largeValues]],
    ["transactions of all families", 2, [transactions(all)]],
    ...(atScale("all") ? families : []),
  ];
  const share = Math.ceil(COMMANDS / runs.length);

  it.each(runs)("return the same replies: %s, RESP%i", async (name, protocol, generators) => {
    const seed = SEED + protocol * 1000 + name.length;
    const compared = await compare({ port: server.port, protocol, generators, seed, commands: share });
    expect(compared).toBeGreaterThanOrEqual(share);
  });

  it.runIf(atScale("all"))(
    "differ visibly if the machine returns a wrong reply to one command in a thousand",
    async () => {
      const machine = { config: { valueBytesMax: 295 } };
      const run = compare({
        port: server.port,
        protocol: 2,
        generators: [GENERATORS["strings"]!],
        seed: SEED,
        commands: 50_000,
        machine,
      });
      await expect(run).rejects.toThrow(
        /differ under RESP2 \(seed \d+\):\n(?: .*\n){1,4}machine: .*proto-max-bulk-len/,
      );
    },
  );
});

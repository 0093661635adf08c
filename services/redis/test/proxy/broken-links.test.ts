// Several users send random pipelines and the examples of all commands through a proxy whose links break (twins.ts). They must get
// the replies and the data of unbroken connections.
import type { Submission } from "@quorate/server";
import { beginScope, endScope, SEED, scaled, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../module/compare/chance.ts";
import { ask, openTestProxy } from "./open-proxy.ts";
import { DATA, examplePipelines, type Pipeline, pipelineOf, randomPipelines, SUBSCRIBING } from "./pipelines.ts";
import { type Alter, compare, Twins } from "./twins.ts";

/** Returns a digest of all keys and their values, because a repeated write often has the same reply. */
const DIGEST = `local keys = redis.call('KEYS', '*')
table.sort(keys)
for at, key in ipairs(keys) do keys[at] = key .. cjson.encode(redis.pcall('DUMP', key)) end
return redis.sha1hex(table.concat(keys))`;

type Scenario = (twins: Twins, chance: Chance, seed: number) => Promise<void>;

const mixedPipelines: Scenario = async (twins, chance) => {
  await twins.addUsers();
  const pairs = [await twins.connect("PING"), await twins.connect("AUTH ann a"), await twins.connect("AUTH bob b")];
  for (const line of randomPipelines(chance)) {
    const pair = chance.pick(pairs);
    await compare(pair, pipelineOf(line));
    if (chance.once(8)) await twins.idle();
    if (chance.once(8)) await twins.outage(pair);
  }
  twins.deliverAllLate();
  await compare(pairs[0]!, pipelineOf(`RESET; ${DATA}; SELECT 1; ${DATA}`));
  await compare(pairs[0]!, pipelineOf(`HELLO ${chance.pick([2, 3])}; ${SUBSCRIBING}`));
};

const examples: Scenario = async (twins, _, seed) => {
  const pair = await twins.connect("PING");
  const runAll = async (pipelines: readonly Pipeline[]): Promise<void> => {
    for (const pipeline of pipelines)
      await compare(pair, [...pipeline, ["DISCARD"], ["UNWATCH"], ["EVAL", DIGEST, "0"], ["FLUSHALL"]]);
  };
  // The examples assume a cluster without users, and the first user of an example would lock the client out.
  const namesUsers = (pipeline: Pipeline): boolean => pipeline.some(([name]) => name!.startsWith("USER."));
  const all = examplePipelines(seed);
  await runAll(all.filter((pipeline) => !namesUsers(pipeline)));
  await twins.addUsers();
  await runAll(all.filter(namesUsers));
};

async function run(
  scenario: Scenario,
  count: number,
  makeAlter = (): Alter => (submission) => submission,
): Promise<void> {
  let postponedCount = 0;
  for (let seed = 1000 * SEED; seed < 1000 * SEED + count; seed++) {
    beginScope();
    try {
      const chance = new Chance(seed);
      const twins = await Twins.open(chance, makeAlter());
      await scenario(twins, chance, seed);
      expect(twins.linkCount).toBeGreaterThan(5);
      postponedCount += twins.postponedCount;
    } finally {
      await endScope();
    }
  }
  expect(postponedCount).toBeGreaterThan(0);
}

it("clients of the proxy get the replies and the data of unbroken connections", () =>
  run(mixedPipelines, scaled({ small: 3, all: 10, long: 150 })));

it("the examples of all commands get the replies and the data of an unbroken connection", () =>
  run(examples, scaled({ small: 1, all: 10, long: 50 })));

const CANARIES = {
  "the order":
    () =>
    (submission: Submission): Submission => {
      if (submission.session === undefined) return submission;
      const { order: _, ...session } = submission.session;
      return { ...submission, session };
    },
  "the stored replies": () => {
    const seen = new Set<string>();
    return (submission: Submission): Submission => {
      const { session, ...plain } = submission;
      const size = seen.size;
      return seen.add(`${session?.id} ${session?.sequence}`).size > size ? submission : plain;
    };
  },
};

it.each(Object.entries(CANARIES))("the comparison fails without %s", async (_, canary) => {
  await expect(run(mixedPipelines, 50, canary)).rejects.toThrow("a difference");
});

it("a transaction is applied wholly and in its database, or not at all, whichever of its commands the proxy gives up", async () => {
  const { connect, direct, limit, proxy, relays } = await openTestProxy();
  const chance = new Chance(SEED);
  const lines = ["SELECT 1", "MULTI", "INCR a", "GET a", "INCR b", "INCR c", "EXEC"];
  for (let round = 0; round < lines.length * scaled({ small: 1, all: 3, long: 30 }); round++) {
    const client = await connect();
    // Some clients already have a session, so that their commands get numbers.
    if (chance.once(2)) await ask(client, "DEL unused");
    // The client ignores errors, as one does that checks only the reply to EXEC.
    const tell = (line: string): Promise<string> => ask(client, line).catch(() => "closed");
    for (const [at, line] of lines.entries()) {
      if (at !== round % lines.length) await tell(line);
      else {
        relays[0]!.kill();
        await waitUntil(() => !proxy.isReady);
        limit({ waitMs: 1 });
        expect(await tell(line)).toMatch(/^-TRYAGAIN|^-INDETERMINATE/);
        limit({ waitMs: Infinity });
        relays[0]!.revive();
        await waitUntil(() => proxy.isReady);
      }
    }
    const sizes = await ask(direct, "DBSIZE; SELECT 1; DBSIZE; FLUSHALL; SELECT 0");
    expect(sizes, `after the loss of ${lines[round % lines.length]}`).toMatch(/^:0; OK; :[03];/);
  }
});

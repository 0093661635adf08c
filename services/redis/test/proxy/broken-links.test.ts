// Random pipelines run through a proxy whose links break at any byte, and on one unbroken connection to another replica. The requests
// of broken links arrive late, and the replica loses, delays and refuses commands. Both clients must get the same replies.
import type { Submission } from "@quorate/server";
import { beginScope, endScope, type RespClient, SEED, scaled } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { expect, it } from "vitest";
import { Chance } from "../module/compare/chance.ts";
import { openTestServer } from "../server/open-server.ts";
import { ask, openTestProxy, send } from "./open-proxy.ts";

/** Each # becomes a new number, and each ? one of two letters. */
const OF_DATA = [
  ...["INCR n", "GET n", "SET s? #", "APPEND s? #", "GET s?", "GET s?; SET s? #", "GETDEL s?", "KEYS n*", "PING"],
  ...[
    "RPUSH log #",
    "RPUSH log #; RPUSH log #",
    "RPUSH jobs #",
    "BLPOP jobs 0.001",
    "BLMOVE jobs log LEFT RIGHT 0.001",
  ],
  ...["EVAL return(redis.call('incr','n')) 0", "EVAL return{err='NOQUORUM\\32'..redis.call('incr','n')} 0"],
  ...["XADD x #-0 f v", "XREADGROUP GROUP g c COUNT 1 BLOCK 1 STREAMS x >", "XPENDING x g", "HSET h ? #", "HGETALL h"],
  ...["INCR log", "PUBLISH other #", "CLIENT SETNAME name#", "CLIENT GETNAME", "ACL WHOAMI", "CLIENT TRACKINGINFO"],
  ...["CONFIG SET maxmemory #gb import-mode no", "CONFIG GET maxmemory", "ACL SETUSER u?", "ACL DELUSER ua ub"],
];
const OF_CONNECTION = [
  ...["HELLO 2", "HELLO 3", "SELECT 0", "SELECT 1", "AUTH ann a", "HELLO 3 AUTH bob b", "AUTH bob wrong", "RESET"],
  ...["WATCH n", "WATCH s? h", "UNWATCH", "MULTI", "EXEC", "DISCARD", "NOSUCH", "SET n"],
  ...["CLIENT TRACKING ON NOLOOP", "CLIENT TRACKING ON BCAST PREFIX s?", "CLIENT TRACKING OFF"],
  ...["CLIENT REPLY SKIP; INCR n", "CLIENT REPLY OFF; RPUSH log #; GET n; INCR n; CLIENT REPLY ON"],
];
/** A switch closes a subscriber, so only the last pipeline subscribes. Its replies must still be complete. */
const SUBSCRIBING =
  "SUBSCRIBE a b; PSUBSCRIBE p; GET n; INCR n; UNSUBSCRIBE b a; PUNSUBSCRIBE; SSUBSCRIBE a; PING; SUNSUBSCRIBE";
const GROUP = "XGROUP CREATE x g 0 MKSTREAM";
const SET_UP = `ACL SETUSER ann on >a ~* &* +@all; ACL SETUSER bob on >b ~* &* +@all -append; ${GROUP}; SELECT 1; ${GROUP}`;
const DATA = "MGET n sa sb; LRANGE log 0 -1; LRANGE jobs 0 -1; HGETALL h; XRANGE x - +; XPENDING x g";

function randomPipelines(chance: Chance): readonly string[] {
  let number = 0;
  const some = (max: number, make: () => string): string =>
    Array.from({ length: chance.between(1, max) }, make).join("; ");
  const one = (): string => chance.pick(chance.once(4) ? OF_CONNECTION : OF_DATA);
  const transaction = (): string => `${chance.once(2) ? `WATCH n; ${one()}; ` : ""}MULTI; ${some(4, one)}; EXEC`;
  return Array.from({ length: 20 }, () =>
    some(12, () => (chance.once(6) ? transaction() : one()))
      .concat("; DISCARD")
      .replaceAll("#", () => String(++number))
      .replaceAll("?", () => chance.pick(["a", "b"])),
  );
}

/** Returns the replies to a pipeline, without what a switch may change: invalidations, and the id of the client. */
async function repliesTo(client: RespClient, line: string): Promise<readonly string[]> {
  send(client, `${line}; PING end`);
  const replies: string[] = [];
  while (replies.at(-1) !== '"end"') replies.push((await client.reply()).replace(/"id" :\d+/, ""));
  return replies.slice(0, -1).filter((reply) => !reply.startsWith('>["invalidate"'));
}

/** Returns the first difference, if there is one. `alter` changes each command on its way to the log. */
async function differenceAt(seed: number, alter = (submission: Submission) => submission): Promise<object | undefined> {
  beginScope();
  try {
    const chance = new Chance(seed);
    const pipelines = randomPipelines(chance);
    const delayed: (() => void)[] = [];
    const { connect, direct, links, replica } = await openTestProxy({
      onLink(wire) {
        if (chance.once(2)) wire.left.requests = chance.between(1, 2000);
        else wire.left.replies = chance.between(1, 600);
      },
    });
    const [client, unbroken] = [
      await connect(),
      await (await openTestServer({ makeAccess: createTestAccess })).connect(),
    ];
    for (const each of [direct, unbroken])
      for (const line of `${SET_UP}; RESET`.split("; ")) expect(await ask(each, line)).toMatch(/^(OK|RESET)$/);
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => {
      if (chance.once(3)) chance.pick(links.slice(-4)).deliverLate();
      if (chance.once(3)) delayed.pop()?.();
      if (!chance.once(12)) submit(alter(submission), answer);
      else if (chance.once(2)) answer({ kind: "refused", reason: "no-quorum" });
      else {
        delayed.push(() => submit(alter(submission), () => {}));
        setImmediate(() => answer({ kind: "indeterminate", why: "the test delays the command" }));
      }
    };
    for (const line of [
      ...pipelines,
      `RESET; ${DATA}; SELECT 1; ${DATA}`,
      `HELLO ${chance.pick([2, 3])}; ${SUBSCRIBING}`,
    ]) {
      if (line.endsWith(DATA)) {
        for (const link of links) link.deliverLate();
        for (const apply of delayed.splice(0)) apply();
      }
      const [actual, expected] = [await repliesTo(client, line), await repliesTo(unbroken, line)];
      if (expected.join() !== actual.join()) return { seed, line, expected, actual };
    }
    expect(links.length).toBeGreaterThan(5);
    return undefined;
  } finally {
    await endScope();
  }
}

it("a client of the proxy gets the replies and the data of one unbroken connection", async () => {
  for (let run = 0; run < scaled({ small: 3, all: 10, long: 150 }); run++)
    expect(await differenceAt(1000 * SEED + run)).toBeUndefined();
});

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
  let difference: object | undefined;
  for (let run = 0; run < 50 && difference === undefined; run++)
    difference = await differenceAt(1000 * SEED + run, canary());
  expect(difference).toBeDefined();
});

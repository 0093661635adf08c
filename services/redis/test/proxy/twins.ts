// Two replicas that get the same commands. One is behind a proxy whose links break at any byte. The requests of broken links arrive
// late, and that replica loses, delays, postpones and refuses commands. The clients of the other replica have unbroken connections.
import { POSTPONED } from "@quorate/machine";
import type { Submission } from "@quorate/server";
import { type RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { encoded } from "@quorate/test-kit/driver";
import type { SoloReplica } from "@quorate/test-kit/solo-replica";
import { expect } from "vitest";
import { MODULES } from "../../../../packages/node/test/kernel/world.ts";
import type { Chance } from "../module/compare/chance.ts";
import { openTestServer, type TestServer } from "../server/open-server.ts";
import { afterChecks, ask, openTestProxy, send, type TestProxy } from "./open-proxy.ts";
import { LARGE_LOOP, type Pipeline, pipelineOf, SET_UP, SHOWS_LOG, STEPS_PER_COMMIT } from "./pipelines.ts";

const CHECK_MS = 5;
const SMALL = encoded(["DBSIZE"]);
const LARGE = encoded(["EVAL_RO", LARGE_LOOP, "0"]);
const SOLO = { modules: MODULES, clock: () => 1_000_000, config: { stepsPerCommit: STEPS_PER_COMMIT } };

export interface Pair {
  readonly proxied: RespClient;
  readonly unbroken: RespClient;
}

/** Changes a command on its way to the log. */
export type Alter = (submission: Submission) => Submission;

/** Returns the replies to a pipeline, without what a switch may change: invalidations, and the id of the client. */
async function repliesTo(client: RespClient, pipeline: Pipeline): Promise<readonly string[]> {
  client.send(...pipeline, ["PING", "the end"]);
  const replies: string[] = [];
  while (replies.at(-1) !== '"the end"') replies.push((await client.reply()).replace(/"id" :\d+/, ""));
  const showsLog = pipeline.some(([name]) => SHOWS_LOG.test(name!));
  return replies.filter((reply) => (showsLog ? reply.startsWith("-") : !reply.startsWith('>["invalidate"')));
}

export async function compare({ proxied, unbroken }: Pair, pipeline: Pipeline): Promise<void> {
  const actual = await repliesTo(proxied, pipeline);
  const expected = await repliesTo(unbroken, pipeline);
  expect(actual, `a difference after ${pipeline.map((words) => words.join(" ")).join("; ")}`).toEqual(expected);
}

export class Twins {
  postponedCount = 0;
  readonly #chance: Chance;
  readonly #test: TestProxy;
  readonly #reference: TestServer;
  readonly #delayed: (() => void)[] = [];
  /** The number of submissions until the replica loses its quorum. */
  #outageIn = Infinity;

  static async open(chance: Chance, alter: Alter): Promise<Twins> {
    const test = await openTestProxy({
      server: { solo: SOLO },
      limits: { checkMs: CHECK_MS, settleMs: 0 },
      onLink(wire) {
        if (chance.once(2)) wire.left.requests = chance.between(1, 2000);
        // Some links must last for the longest reply.
        else wire.left.replies = chance.between(1, chance.once(8) ? 10_000 : 600);
      },
    });
    // The clients also move, although there is only one replica.
    test.proxy.cluster.nearerThan = (replica) => (replica.state === "ready" && chance.once(3) ? replica : undefined);
    const reference = await openTestServer({ makeAccess: createTestAccess, solo: SOLO });
    return new Twins(chance, test, reference, alter);
  }

  private constructor(chance: Chance, test: TestProxy, reference: TestServer, alter: Alter) {
    this.#chance = chance;
    this.#test = test;
    this.#reference = reference;
    this.#shapeCommits(test.replica, () => chance.once(5));
    this.#shapeCommits(reference.replica, () => false);
    this.#disturbSubmissions(alter);
  }

  get linkCount(): number {
    return this.#test.links.length;
  }

  async addUsers(): Promise<void> {
    const pair = await this.connect("PING");
    for (const command of pipelineOf(SET_UP)) await compare(pair, [command]);
    expect(await ask(pair.unbroken, "ACL USERS")).toContain("bob");
  }

  async connect(signIn: string): Promise<Pair> {
    const pair = { proxied: await this.#test.connect(), unbroken: await this.#reference.connect() };
    await compare(pair, pipelineOf(signIn));
    return pair;
  }

  deliverAllLate(): void {
    for (const link of this.#test.links) link.deliverLate();
    for (const apply of this.#delayed.splice(0)) apply();
  }

  /** Lets the proxy end its idle sessions. Sometimes it goes on ending each session as early as it may. */
  async idle(): Promise<void> {
    this.#test.limit({ sessionIdleMs: 1 });
    await afterChecks(this.#test.proxy, 3);
    if (this.#chance.once(2)) this.#test.limit({ sessionIdleMs: Infinity });
  }

  /** Lets the proxy give up within a pipeline of writes. The other replica then gets those that the client's next read shows. */
  async outage(pair: Pair): Promise<void> {
    const { limit, proxy, replica } = this.#test;
    const count = 4;
    await compare(pair, pipelineOf("CLIENT TRACKING OFF; SET outage 0"));
    this.#outageIn = this.#chance.between(1, count);
    send(pair.proxied, Array(count).fill("INCR outage").join("; "));
    await waitUntil(() => !proxy.isReady);
    limit({ waitMs: 1 });
    const replies = await pair.proxied.replies(count);
    limit({ waitMs: Infinity });
    if (this.#chance.once(2)) await this.idle();
    replica.refuse(undefined);
    const applied = Number(JSON.parse(await ask(pair.proxied, "GET outage")));
    const countOf = (start: string): number => replies.filter((reply) => reply.startsWith(start)).length;
    const isExplained = applied >= countOf(":") && applied <= countOf(":") + countOf("-INDETERMINATE");
    expect(isExplained, `a difference: ${applied} writes after ${replies}`).toBe(true);
    for (let at = 0; at < applied; at++) await ask(pair.unbroken, "INCR outage");
    this.deliverAllLate();
    await compare(pair, pipelineOf("GET outage; INCR outage"));
  }

  /** Begins each commit with two commands, of which large ones cause postponements. All commits get the same random numbers. */
  #shapeCommits({ machine }: SoloReplica, isLarge: () => boolean): void {
    const apply = machine.apply.bind(machine);
    machine.apply = (context, [block]) => {
      const fillers = [isLarge(), isLarge()].map((each) => (each ? LARGE : SMALL));
      const applied = apply({ ...context, chainDigest: "" }, [{ ...block!, payload: [...fillers, ...block!.payload] }]);
      const replies = applied.replies[0]!.slice(fillers.length);
      if (replies.includes(POSTPONED)) this.postponedCount++;
      return { ...applied, replies: [replies] };
    };
  }

  #disturbSubmissions(alter: Alter): void {
    const chance = this.#chance;
    const delayed = this.#delayed;
    const { links, replica } = this.#test;
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => {
      if (chance.once(3)) chance.pick(links.slice(-4)).deliverLate();
      if (chance.once(3)) delayed.pop()?.();
      const beginsOutage = submission.session !== undefined && --this.#outageIn === 0;
      if (beginsOutage) setImmediate(() => replica.refuse("no-quorum"));
      if (!beginsOutage && !chance.once(12)) submit(alter(submission), answer);
      else if (!beginsOutage && chance.once(2)) answer({ kind: "refused", reason: "no-quorum" });
      else {
        delayed.push(() => submit(alter(submission), () => {}));
        const ms = chance.once(4) ? 3 * CHECK_MS : 0;
        setTimeout(() => answer({ kind: "indeterminate", why: "the test delays the command" }), ms);
      }
    };
  }
}

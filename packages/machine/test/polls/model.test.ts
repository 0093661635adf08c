// Random panels, ballots and deadlines against a reference that keeps every ballot and counts all of them again each time.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { Reply } from "../../src/base/reply.ts";
import { VoteDriver } from "./fixtures.ts";

const VOTERS = ["a", "b", "c", "d", "e"];
const VALUES = {
  approve: ["yes", "no", "yes", "yes", "maybe"],
  agree: ["x", "y", "x", "z".repeat(64), "z".repeat(65)],
  median: ["1,-2", "2.5,1e3", "-7,0.1", "10,9", "3", "nan,1"],
};
const INVALID = ["maybe", "3", "nan,1"];

const small = (max: number) => fc.integer({ min: 1, max });
const panel = fc.array(small(4), { minLength: 1, maxLength: VOTERS.length });
const terms = fc.record({
  rule: fc.constantFrom("approve", "agree", "median"),
  threshold: fc.oneof(fc.constantFrom("MAJORITY", "TWOTHIRDS", "ALL"), small(8)),
  tolerated: fc.nat(2),
  durationMs: small(60),
  keepMs: small(100),
  fails: fc.boolean(),
});
const step = fc.oneof(
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("panel"), weights: panel }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("open"), terms }) },
  {
    weight: 20,
    arbitrary: fc.record({ kind: fc.constant("cast"), age: fc.nat(1), voter: fc.nat(4), value: fc.nat() }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("cancel"), age: fc.nat(3) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("pass"), ms: small(30) }) },
);
type Terms = typeof terms extends fc.Arbitrary<infer T> ? T : never;

interface Vote extends Terms {
  readonly id: number;
  readonly weights: readonly number[];
  readonly needed: number;
  readonly deadline: number;
  readonly ballots: Map<number, string>;
  state: string;
  result?: string | undefined;
  endedAt?: number;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((left, right) => left + right, 0);

class Reference {
  readonly votes: Vote[] = [];
  /**
   * The values that the commands attached to the votes must have appended so far, in order: `then ID` for an approved vote, and
   * `else ID` for a rejected or expired one.
   */
  readonly ran: string[] = [];
  weights: readonly number[] = [];
  time = 0;

  open(terms: Terms): string {
    const total = sum(this.weights);
    const reaches = (weight: number): boolean =>
      ({ MAJORITY: 2 * weight > total, TWOTHIRDS: 3 * weight >= 2 * total, ALL: weight === total })[terms.threshold] ??
      weight === terms.threshold;
    const needed = Array.from({ length: total }, (_, at) => at + 1).find(reaches);
    if (needed === undefined || (terms.rule === "median" && needed <= 2 * terms.tolerated)) return "ERR";
    const id = this.votes.length + 1;
    const deadline = this.time + terms.durationMs;
    this.votes.push({ ...terms, id, weights: this.weights, needed, deadline, ballots: new Map(), state: "open" });
    return String(id);
  }

  cast(vote: Vote, voter: number, value: string): string {
    if (this.isForgotten(vote)) return "NOTFOUND";
    if (voter >= vote.weights.length) return "NOVOTER";
    if (INVALID.includes(value)) return "ERR";
    if (vote.ballots.has(voter)) return vote.ballots.get(voter) === value ? vote.state : "VOTED";
    if (vote.state !== "open") return "CLOSED";
    vote.ballots.set(voter, value);
    this.#count(vote);
    return vote.state;
  }

  cancel(vote: Vote): string {
    if (this.isForgotten(vote)) return "NOTFOUND";
    if (vote.state === "open") this.#end(vote, "cancelled");
    return vote.state === "cancelled" ? "OK" : "CLOSED";
  }

  pass(ms: number): void {
    this.time += ms;
    for (const vote of this.votes.toSorted((left, right) => left.deadline - right.deadline))
      if (vote.state === "open") this.#count(vote);
  }

  isForgotten({ endedAt, keepMs }: Vote): boolean {
    return endedAt !== undefined && this.time >= endedAt + keepMs;
  }

  #count(vote: Vote): void {
    // Each unit of weight is one copy of the ballot.
    const copies = [...vote.ballots].flatMap(([voter, value]) => Array<string>(vote.weights[voter]!).fill(value));
    const missing = sum(vote.weights) - copies.length;
    const isDue = this.time >= vote.deadline;
    const count = (value: string): number => copies.filter((copy) => copy === value).length;
    const candidates = vote.rule === "approve" ? ["yes"] : VALUES.agree;
    const winner = candidates.find((value) => count(value) >= vote.needed);
    const middle = (at: number): number =>
      copies.map((copy) => Number(copy.split(",")[at])).sort((a, b) => a - b)[(copies.length - 1) >> 1]!;
    if (vote.rule === "median") {
      if (missing === 0 || (isDue && copies.length >= vote.needed))
        this.#end(vote, "approved", `${middle(0)},${middle(1)}`);
    } else if (winner !== undefined) this.#end(vote, "approved", vote.rule === "agree" ? winner : undefined);
    else if (candidates.every((value) => count(value) + missing < vote.needed)) this.#end(vote, "rejected");
    if (isDue && vote.state === "open") this.#end(vote, "expired");
  }

  #end(vote: Vote, verdict: string, result?: string): void {
    const state = verdict === "approved" && vote.fails ? "failed" : verdict;
    Object.assign(vote, { state, result, endedAt: this.time });
    if (state === "approved") this.ran.push(`then ${vote.id}`);
    if (state === "rejected" || state === "expired") this.ran.push(`else ${vote.id}`);
  }
}

function plain(reply: Reply): unknown {
  if (reply.kind === "array") return reply.items.map(plain);
  if (reply.kind === "error" || reply.kind === "simple") return reply.text.split(" ")[0];
  return "value" in reply ? String(reply.value) : undefined;
}

function openWords(id: number, { rule, tolerated, threshold, durationMs, keepMs, fails }: Terms): string[] {
  const ruleWords = { approve: [], agree: ["AGREE"], median: ["MEDIAN", tolerated, "LENGTH", 2] }[rule];
  const onApproval = ["THEN", 3, "RPUSH", "ran", `then ${id}`, ...(fails ? [2, "INCR", "ran"] : [])];
  const commands = [...onApproval, "ELSE", 3, "RPUSH", "ran", `else ${id}`];
  return ["VOTE.OPEN", "p", "s", durationMs, ...ruleWords, "THRESHOLD", threshold, "KEEP", keepMs, ...commands].map(
    String,
  );
}

it("votes reply, end and run their commands as the reference does, and leave no record", async () => {
  const endings = new Set<string>();
  const property = fc.property(panel, fc.array(step, { minLength: 30, maxLength: 80 }), (weights, steps) => {
    const driver = new VoteDriver();
    const reference = new Reference();
    const run = (...words: (string | number)[]): unknown => plain(driver.run(...words.map(String)));
    const read = (...words: string[]): unknown => plain(driver.query(words) as Reply);
    for (const next of [{ kind: "panel", weights } as const, ...steps]) {
      const vote = "age" in next ? reference.votes.at(-1 - next.age) : undefined;
      if (next.kind === "panel") {
        reference.weights = next.weights;
        run("PANEL.SET", "p", "VOTERS", ...next.weights.map((weight, at) => `${VOTERS[at]}=${weight}`));
      } else if (next.kind === "open") {
        expect(run(...openWords(reference.votes.length + 1, next.terms))).toBe(reference.open(next.terms));
      } else if (next.kind === "pass") {
        driver.pass(next.ms);
        reference.pass(next.ms);
      } else if (vote === undefined) continue;
      else if (next.kind === "cancel") expect(run("VOTE.CANCEL", vote.id)).toBe(reference.cancel(vote));
      else {
        const value = VALUES[vote.rule][next.value % VALUES[vote.rule].length]!;
        expect(run("VOTE.CAST", vote.id, VOTERS[next.voter]!, value)).toBe(reference.cast(vote, next.voter, value));
      }
      expect(read("LRANGE", "ran", "0", "-1")).toEqual(reference.ran);
      expect(reference.votes.map(({ id }) => read("VOTE.RESULT", String(id)))).toEqual(
        reference.votes.map((each) => (reference.isForgotten(each) ? "NOTFOUND" : [each.state, each.result])),
      );
    }
    const inState = (state: string): number => reference.votes.filter((vote) => vote.state === state).length;
    const { open, ended } = driver.machine.stats.polls;
    for (const [state, votes] of Object.entries({ open, ...ended })) expect(votes).toBe(inState(state));
    for (const { rule, state } of reference.votes) endings.add(`${rule} ${state}`);
    run("PANEL.DROP", "p");
    while (driver.nextDeadline !== undefined) driver.pass(100);
    expect(driver.entries().filter(([key]) => key.includes("votes."))).toEqual([]);
    expect([driver.recordsOf("votes").filter((key) => key[0] !== "c"), driver.miscounted()]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 60, all: 120, long: 20_000 }) });
  // Three rules and six states, but a median is never rejected.
  expect(endings.size).toBe(17);
});

// Several users send random numbered commands and session commands. A model predicts each reply, and the number of applied writes.
import type { Numbering } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { Driver, encoded } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { packReply, type Reply, sized } from "../src/index.ts";

const CONFIG = { sessionWindow: 4, sessionReplyBytesMax: 300, sessionTimeoutMs: 400, stepsPerCommit: 1000 };
const LONG = "x".repeat(200);
const LOOP = "for i = 1, 100000 do end";
const COUNT = "redis.call('INCR', 'n')";

/** A reply as a plain value. An error is the name of its declaration, followed by `!` if its command has left an effect. */
type Shown = string | number | null | readonly Shown[];

function shown(reply: Reply): Shown {
  if (reply.kind === "error") return `-${reply.id!.split(".").at(-1)}${reply.effect === "kept" ? "!" : ""}`;
  if (reply.kind === "array") return reply.items.map(shown);
  if (reply.kind === "integer") return Number(reply.value);
  return reply.kind === "bulk" ? reply.value : reply.kind === "simple" ? reply.text : null;
}

const DATA: Readonly<Record<string, readonly string[]>> = {
  count: ["INCR", "n"],
  "count with nil": ["EVAL", COUNT, "0"],
  "count with a long reply": ["EVAL", `${COUNT} return '${LONG}'`, "0"],
  "count too slowly": ["EVAL", `${COUNT} ${LOOP}`, "0"],
  "count and fail": ["EVAL", `${COUNT} error('late')`, "0"],
  "wrong type": ["LPUSH", "text", "x"],
  "wait for a wrong type": ["BLPOP", "text", "0"],
  "wait with a wrong time-out": ["BLPOP", "jobs", "never"],
  wait: ["BLPOP", "jobs", "0"],
  push: ["RPUSH", "jobs", "job"],
};

interface Session {
  readonly owner: string;
  readonly timeoutMs: number;
  lastActive: number;
  acknowledged: number;
  generation: number;
  lastOrdered: number;
  readonly stored: Map<number, { readonly reply: Shown; readonly bytes: number }>;
}

const isForeign = ({ owner }: Session, user: string): boolean => owner !== "" && owner !== user;
const storedBytes = ({ stored }: Session): number => [...stored.values()].reduce((sum, { bytes }) => sum + bytes, 0);

class Model {
  readonly sessions = new Map<string, Session>();
  readonly ids: string[] = [];
  count = 0;
  time = 1_000_000;
  #jobs = 0;

  pass(ms: number): void {
    this.time += ms;
    for (const [id, { lastActive, timeoutMs }] of this.sessions)
      if (lastActive + timeoutMs <= this.time) this.sessions.delete(id);
  }

  /** `actual` is the machine's reply. It supplies only the random name of a new session, and the size of a stored reply. */
  numbered(user: string, words: readonly string[], numbering: Numbering, isLate: boolean, actual: Reply): Shown {
    const { acknowledgedUpTo, id, order, sequence } = numbering;
    const session = this.sessions.get(id);
    if (session === undefined) return "-sessionEnded";
    if (isForeign(session, user)) return "-foreignSession";
    if (sequence <= session.acknowledged) return "-staleSequence";
    if (session.stored.has(sequence)) return session.stored.get(sequence)!.reply;
    session.acknowledged = Math.max(session.acknowledged, Math.min(acknowledgedUpTo, sequence - 1));
    for (const number of session.stored.keys()) if (number <= session.acknowledged) session.stored.delete(number);
    if (order !== undefined) {
      if (order.generation !== session.generation) return "-otherGeneration";
      if (sequence <= session.lastOrdered) return "-commandResolved";
      if (order.after > Math.max(session.lastOrdered, session.acknowledged)) return "-outOfOrder";
      if (isLate) return "-commandExpired";
    }
    if (sequence > session.acknowledged + CONFIG.sessionWindow) return "-beyondWindow";
    if (sequence > session.acknowledged + 1 && storedBytes(session) > CONFIG.sessionReplyBytesMax)
      return "-unacknowledgedReplies";
    const reply = isLate ? "-commandExpired" : this.run(user, words, actual);
    if (reply === "-postponed") return reply;
    session.lastActive = this.time;
    if (order !== undefined && words[0] === "BLPOP" && (reply === null || reply === "-wrongType")) return reply;
    if (order !== undefined) session.lastOrdered = sequence;
    session.stored.set(sequence, { reply, bytes: sized(packReply(actual)).length });
    return reply;
  }

  run(user: string, words: readonly string[], actual: Reply): Shown {
    const [name, id = "", ...numbers] = words;
    if (!name!.startsWith("SESSION.")) return this.#runOnData(words);
    const [first, second] = numbers.map(Number) as [number, number];
    const session = this.sessions.get(id);
    if (name === "SESSION.OPEN") return this.#open(user, first, actual);
    if (name === "SESSION.ATTACH") return this.#attach(user, id, first, second, actual);
    if (name === "SESSION.LIST") return this.#list();
    if (session === undefined) return name === "SESSION.CLOSE" || name === "SESSION.END" ? 0 : "-noSession";
    if (name === "SESSION.KEY") return null;
    const mayBeForeign = name === "SESSION.END" || (name === "SESSION.OUTCOME" && user === "");
    if (isForeign(session, user) && !mayBeForeign) return "-foreignSession";
    if (name === "SESSION.CLOSE" || name === "SESSION.END") return Number(this.sessions.delete(id));
    if (name === "SESSION.KEEP") {
      session.lastActive = this.time;
      return "OK";
    }
    return this.#outcome(session, first, name === "SESSION.RESOLVE" ? actual : undefined);
  }

  #runOnData(words: readonly string[]): Shown {
    if (words[1] === "text") return "-wrongType";
    if (words === DATA["count too slowly"]) return "-postponed";
    if (words[2] === "never") return "-timeoutNotAFloat";
    if (words === DATA["push"]) return ++this.#jobs;
    if (words === DATA["wait"]) return this.#jobs > 0 && this.#jobs-- > 0 ? ["jobs", "job"] : null;
    this.count++;
    if (words === DATA["count"]) return this.count;
    if (words === DATA["count and fail"]) return "-verbatim!";
    return words === DATA["count with nil"] ? null : LONG;
  }

  #open(owner: string, timeoutMs: number, actual: Reply): Shown {
    const id = String(shown(actual.kind === "array" ? actual.items[0]! : actual));
    if (this.ids.includes(id) || actual.kind === "error") return "a new name";
    const counters = { acknowledged: 0, generation: 0, lastOrdered: 0 };
    this.sessions.set(id, { ...counters, owner, timeoutMs, lastActive: this.time, stored: new Map() });
    this.ids.push(id);
    return id;
  }

  #attach(user: string, id: string, generation: number, timeoutMs: number, actual: Reply): Shown {
    const named = this.sessions.get(id);
    const isOwn = named !== undefined && !isForeign(named, user);
    if (isOwn && generation < named.generation) return "-otherGeneration";
    if (timeoutMs === 0) {
      if (isOwn) this.sessions.delete(id);
      return null;
    }
    const name = isOwn ? id : this.#open(user, Math.min(timeoutMs, CONFIG.sessionTimeoutMs), actual);
    const session = this.sessions.get(String(name))!;
    Object.assign(session, { generation, lastActive: this.time });
    return [name, session.lastOrdered];
  }

  #list(): Shown {
    return [...this.sessions.keys()].sort().map((id) => {
      const { lastActive, owner, timeoutMs } = this.sessions.get(id)!;
      return [id, owner, this.time - lastActive, timeoutMs];
    });
  }

  /** `resolved` is the machine's reply to SESSION.RESOLVE, and undefined for SESSION.OUTCOME. */
  #outcome(session: Session, sequence: number, resolved: Reply | undefined): Shown {
    if (sequence <= session.acknowledged) return ["forgotten", null];
    if (!session.stored.has(sequence)) {
      if (resolved === undefined) return ["pending", null];
      if (sequence > session.acknowledged + CONFIG.sessionWindow) return "-beyondWindow";
      const bytes = resolved.kind === "array" ? sized(packReply(resolved.items[1]!)).length : 0;
      session.stored.set(sequence, { reply: "-commandResolved", bytes });
      session.lastActive = this.time;
    }
    const { reply } = session.stored.get(sequence)!;
    return [typeof reply === "string" && /^-\w+$/.test(reply) ? "rejected" : "applied", reply];
  }
}

const often = <T>(usual: T, ...others: T[]): fc.Arbitrary<T> =>
  fc.constantFrom(...Array<T>(3 * others.length).fill(usual), ...others);

/** One command. Its numbers are relative to the state of its session, so that most commands are near a boundary. */
const step = fc.record({
  name: fc.oneof(
    { weight: 3, arbitrary: fc.constantFrom(...Object.keys(DATA)) },
    { weight: 1, arbitrary: fc.constantFrom("OPEN", "ATTACH", "ATTACH", "KEEP", "OUTCOME", "RESOLVE", "LIST", "KEY") },
  ),
  ending: fc.constantFrom(...Array<string>(60).fill(""), "CLOSE", "END"),
  age: often(0, 1, 2),
  /** The distance from the session that numbers a session command to the one that the command names. */
  distance: often(0, 1),
  user: often<string | undefined>(undefined, "ann", "bob", ""),
  way: fc.constantFrom("plain", "numbered", "numbered", "ordered", "ordered"),
  ahead: fc.integer({ min: 0, max: 6 }),
  target: fc.integer({ min: 0, max: 6 }),
  acknowledges: often(0, 1, 2, 9),
  after: often(0, -1, 1),
  generation: often(0, -1, 1),
  timeoutMs: fc.constantFrom(0, 300, 300, 600),
  isLate: fc.nat(9).map((number) => number === 5),
  passedMs: often(0, 100, 100, 200),
});

type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

/** Returns the command of a step. It has no `numbering` if it is sent without a session. */
function commandOf(model: Model, step: Step): { user: string; words: readonly string[]; numbering?: Numbering } {
  const id = model.ids.at(-1 - step.age) ?? "none";
  const named = model.ids.at(-1 - step.age - step.distance) ?? id;
  const { acknowledged = 0, generation = 0, lastOrdered = 0, owner = "ann" } = model.sessions.get(id) ?? {};
  const name = step.ending || (model.sessions.size === 0 ? "OPEN" : step.name);
  const stated = Math.max(0, generation + step.generation);
  const sequence = Math.max(1, acknowledged + step.ahead);
  const target = Math.max(1, acknowledged + step.target);
  const argumentsOf: Readonly<Record<string, readonly (string | number)[]>> = {
    OPEN: ["TIMEOUT", step.timeoutMs || 500],
    ATTACH: [id, Math.max(1, stated), step.timeoutMs],
    OUTCOME: [named, target],
    RESOLVE: [named, target],
    LIST: [],
  };
  const words = DATA[name] ?? [`SESSION.${name}`, ...(argumentsOf[name] ?? [named]).map(String)];
  const user = step.user ?? owner;
  // Servers give no number to the commands that manage sessions for them, and a command cannot resolve itself.
  if (step.way === "plain" || /^(OPEN|ATTACH|LIST)$/.test(name) || (name === "RESOLVE" && target === sequence))
    return { user, words };
  const after = Math.max(0, Math.min(sequence - 1, Math.max(lastOrdered, acknowledged) + step.after));
  const order = step.way === "ordered" ? { order: { generation: stated, after } } : {};
  // The machine need not store the acknowledgement of a postponed command.
  const acknowledgedUpTo = acknowledged + (name === "count too slowly" ? 0 : step.acknowledges);
  return { user, words, numbering: { id, sequence, acknowledgedUpTo, ...order } };
}

it("sessions reply as their model does, and leave no record when they have ended", async () => {
  const property = fc.property(fc.array(step, { minLength: 60, maxLength: 120 }), (steps) => {
    const driver = new Driver({ config: CONFIG });
    const model = new Model();
    driver.run("MSET", "text", "x", "n", "0");
    for (const each of steps) {
      driver.passDeadlines(each.passedMs);
      model.pass(each.passedMs);
      const { numbering, user, words } = commandOf(model, each);
      const isLate = numbering !== undefined && each.isLate;
      const command = encoded(words, { user, session: numbering, ...(isLate ? { notAfter: 1 } : {}) });
      // A commit runs only one large command.
      const before = words === DATA["count too slowly"] ? [encoded(["EVAL", LOOP, "0"])] : [];
      const actual = driver.apply([...before, command]).at(-1)!;
      const expected =
        numbering === undefined
          ? model.run(user, words, actual)
          : model.numbered(user, words, numbering, isLate, actual);
      const description = `${user}: ${words.join(" ")} ${JSON.stringify(numbering)}`;
      expect([shown(actual), driver.machine.stats.sessions], description).toEqual([expected, model.sessions.size]);
    }
    expect(driver.cli("GET n")).toBe(`"${model.count}"`);
    driver.passDeadlines(1000);
    driver.commit([]);
    expect([driver.recordsOf("replies.session", "replies.outcome"), driver.miscounted()]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 60, all: 200, long: 5000 }), endOnFailure: true });
});

it("each repeat of a command pays for reading its stored reply", async () => {
  const property = fc.property(fc.integer({ min: 3000, max: 6000 }), (length) => {
    const driver = new Driver({ config: { readBytesPerCommit: 100_000 } });
    const id: string = JSON.parse(driver.cli("SESSION.OPEN"));
    const script = `local t = {} for i = 1, ${length} do t[i] = 'twenty bytes of text' end return t`;
    const attempt = encoded(["EVAL", script, "0"], { session: { id, sequence: 1, acknowledgedUpTo: 0 } });
    driver.apply([attempt]);
    expect(shown(driver.apply(Array(4).fill(attempt)).at(-1)!)).toBe("-postponed");
  });
  await fc.assert(property, { numRuns: 3 });
});

// A client's requests pass links that break, to a model of a cluster. Old links go on running what they have got, the proxy gives
// requests up, and the cluster refuses and ends sessions. Each reply must agree with the writes that the cluster has applied.
import { byteString, bytesOf } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { TRAIT } from "../server/links/proxy-protocol.ts";
import type { Cluster } from "./cluster.ts";
import { Requests } from "./requests.ts";

const LIMITS = { blameMs: 0, checkMs: 10, sessionIdleMs: 30 };
/** The commands of the model: a write, a read, and a read that must run alone. */
const TRAITS: Readonly<Record<string, number>> = { W: TRAIT.writes, R: TRAIT.reads, A: TRAIT.reads | TRAIT.isAlone };
const traitsOf = (name: Uint8Array): number => TRAIT.mayFail | TRAITS[byteString(name)]!;

interface Session {
  generation: number;
  readonly stored: Map<number, string>;
}

type Frame = { readonly kind: "attached" | "reply"; readonly text: string } | { readonly kind: "leave" };

class ModelCluster {
  readonly sessions = new Map<string, Session>();
  /** The ids of the applied writes. */
  readonly log: number[] = [];
  refusesSessions = false;
  openedCount = 0;
}

class ModelLink {
  readonly input: string[][] = [];
  readonly frames: Frame[] = [];
  readonly unanswered: string[] = [];
  readonly #cluster: ModelCluster;
  #session: { readonly id: string; readonly generation: number } | undefined;
  #isRefused = false;
  #sequence = 0;

  constructor(cluster: ModelCluster) {
    this.#cluster = cluster;
  }

  receive(output: string): void {
    for (const command of output.split("*").slice(1)) {
      const words = command.split("\r\n").filter((_, at) => at > 0 && at % 2 === 0);
      this.input.push(words);
      if (words[0] !== "PROXY") this.unanswered.push(words[0]!);
    }
    if (this.unanswered.includes("A")) expect(this.unanswered).toEqual(["A"]);
    const attaching = this.input.filter(([, instruction]) => instruction === "ATTACH");
    expect(attaching.length + this.frames.filter(({ kind }) => kind === "attached").length).toBeLessThan(2);
  }

  runNext(): void {
    const [name, first = "", second = "", third] = this.input.shift() ?? [];
    if (name === undefined) return;
    if (name !== "PROXY") this.#run(name, Number(first));
    else if (first === "NUMBER") this.#sequence = Number(second);
    else if (first === "ATTACH") this.#attach(second, Number(third));
    else {
      if (this.#current !== undefined) this.#cluster.sessions.delete(this.#session!.id);
      this.#session = undefined;
    }
  }

  /** The session, unless it has ended or a newer link has attached it. */
  get #current(): Session | undefined {
    const session = this.#cluster.sessions.get(this.#session?.id ?? "");
    return session?.generation === this.#session?.generation ? session : undefined;
  }

  #attach(named: string, generation: number): void {
    const cluster = this.#cluster;
    const known = cluster.sessions.get(named);
    this.#session = undefined;
    this.#isRefused = cluster.refusesSessions;
    if (this.#isRefused) this.frames.push({ kind: "attached", text: "" });
    else if (known !== undefined && known.generation > generation) this.#leave();
    else {
      const id = known === undefined ? `s${++cluster.openedCount}` : named;
      cluster.sessions.set(id, { generation, stored: known?.stored ?? new Map() });
      this.#session = { id, generation };
      this.frames.push({ kind: "attached", text: id });
    }
  }

  #run(name: string, id: number): void {
    const { log } = this.#cluster;
    const session = this.#current;
    const sequence = this.#sequence === 0 ? 0 : this.#sequence++;
    const apply = (): string => (name === "W" && log.push(id) > 0 ? "applied" : `read ${log.join()}`);
    if (sequence === 0) {
      if (name === "W") expect(this.#isRefused, "a write lacks a number, although it could have a session").toBe(true);
      this.frames.push({ kind: "reply", text: name === "W" ? "refused" : apply() });
    } else if (session === undefined) this.#leave();
    else {
      if (!session.stored.has(sequence)) session.stored.set(sequence, apply());
      this.frames.push({ kind: "reply", text: session.stored.get(sequence)! });
    }
  }

  #leave(): void {
    this.frames.push({ kind: "leave" });
    this.input.length = 0;
  }
}

class Run {
  readonly cluster = new ModelCluster();
  readonly requests = new Requests({ limits: LIMITS, traitsOf } as unknown as Cluster);
  readonly links = [new ModelLink(this.cluster)];
  /** The reply to each request by its id, and the number of writes that were applied when the cluster gave it. */
  readonly replies: { readonly text: string; readonly logLength: number }[] = [];
  isClosed = false;
  sentCount = 0;

  get link(): ModelLink {
    return this.links.at(-1)!;
  }

  add(name: string): void {
    this.requests.add([name, String(this.sentCount++)].map(bytesOf));
  }

  deliver(): void {
    const frame = this.link.frames.shift();
    if (frame?.kind === "leave") this.switch();
    else if (frame?.kind === "attached" && !this.requests.attached(frame.text)) this.giveUp();
    else if (frame?.kind === "reply") {
      this.replies.push({ text: frame.text, logLength: this.cluster.log.length });
      this.link.unanswered.shift();
      this.requests.answered(frame.text.length);
    }
  }

  switch(): void {
    this.requests.linkEnded(undefined);
    this.links.push(new ModelLink(this.cluster));
  }

  giveUp(): void {
    this.switch();
    const { errors, mayContinue } = this.requests.giveUp("the test");
    for (const [text] of errors.matchAll(/INDETERMINATE|TRYAGAIN/g)) this.replies.push({ text, logLength: Infinity });
    this.isClosed = !mayContinue || errors === "";
    if (errors.includes("INDETERMINATE")) expect(this.requests.openSession).toBeDefined();
  }

  /** The replica closes a new link before it has a session. The proxy must then still end the attempts of earlier links. */
  closeOnPurpose(): void {
    this.switch();
    const { openSession } = this.requests;
    this.requests.noteClosedOnPurpose();
    expect(this.requests.openSession).toEqual(openSession);
    this.isClosed = true;
  }

  /** Runs the current link until it has nothing more to do. */
  settle(): void {
    for (let turns = 0; turns < 1000 && !this.isClosed; turns++) {
      this.link.receive(this.requests.takeOutput());
      if (this.link.input.length + this.link.frames.length === 0) return;
      this.link.runNext();
      this.deliver();
    }
  }
}

const ACTIONS: Readonly<Record<string, (run: Run, number: number) => unknown>> = {
  write: (run) => run.add("W"),
  read: (run, number) => run.add(number < 4 ? "A" : "R"),
  close: (run, number) => number === 0 && run.closeOnPurpose(),
  loseReplies(run, number) {
    for (const name of number % 2 === 0 ? "RW" : "WRW") run.add(name);
    run.link.receive(run.requests.takeOutput());
    while (run.link.input.length > 0) run.link.runNext();
    run.switch();
  },
  run: ({ link }, number) => [1, 2, 3].slice(number % 3).map(() => link.runNext()),
  deliver: (run) => run.deliver(),
  settle: (run) => run.settle(),
  runLate: ({ links }, number) => [1, 2, 3].map(() => links.at(-2 - (number % 2))?.runNext()),
  switch: (run) => run.switch(),
  giveUp: (run) => run.requests.count > 0 && run.giveUp(),
  check: ({ requests }) => [1, 2].map(() => requests.check()),
  refuse: ({ cluster }, number) => (cluster.refusesSessions = number < 3),
  endSessions: ({ cluster }, number) => number < 2 && cluster.sessions.clear(),
};

function checkReplies({ cluster: { log }, replies }: Run): void {
  expect(log).toEqual([...new Set(log)].sort((left, right) => left - right));
  for (const [id, { logLength, text }] of replies.entries()) {
    if (text !== "INDETERMINATE") expect([id, text, log.includes(id)]).toEqual([id, text, text === "applied"]);
    const earlier = log.filter((each) => each < id);
    if (text.startsWith("read")) expect([id, text]).toEqual([id, `read ${earlier.join()}`]);
    expect(earlier.length, "a write was applied after a later request was answered").toBeLessThanOrEqual(logLength);
  }
}

it("requests get true replies in order, and leave no session open, however links break", async () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...Object.keys(ACTIONS)), fc.nat(11)), {
    minLength: 40,
    maxLength: 80,
  });
  const property = fc.property(steps, (actions) => {
    const run = new Run();
    const { cluster, requests } = run;
    for (const [name, number] of actions) {
      if (!run.isClosed) ACTIONS[name]!(run, number);
      if (!run.isClosed) run.link.receive(requests.takeOutput());
    }
    cluster.refusesSessions = false;
    run.settle();
    for (const link of run.links) while (link.input.length > 0) link.runNext();
    checkReplies(run);
    if (run.isClosed) return;
    expect(run.replies.length).toBe(run.sentCount);
    expect([requests.awaitsAnswer, requests.openSession, requests.heldBytes]).toEqual([false, undefined, 0]);
    // A write now gets a session, which ends when the client is idle.
    run.add("W");
    run.settle();
    run.add("W");
    run.settle();
    if (run.isClosed) return;
    const openCount = cluster.sessions.size;
    for (let ms = 0; ms < LIMITS.sessionIdleMs; ms += LIMITS.checkMs) {
      expect(cluster.sessions.size).toBe(openCount);
      requests.check();
      run.settle();
    }
    expect([run.replies.at(-1)!.text, cluster.sessions.size]).toEqual(["applied", openCount - 1]);
  });
  await fc.assert(property, { numRuns: scaled({ small: 300, all: 1000, long: 50_000 }) });
});

// Runs `Resubmissions` against a model of the log, with random postponements, expiries, rate limits, full queues, failures and stops.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { RESUME } from "../accounts/postponed.ts";
import { byteString, bytesOf } from "../base/byte-string.ts";
import { OK } from "../base/reply.ts";
import { heldBytes } from "../base/sizes.ts";
import { type ResubmissionOptions, Resubmissions } from "./resubmissions.ts";
import type { Outcome, Submission } from "./submission.ts";

const WORDS = [Uint8Array.of(0)];
/** A command that has a signature among its arguments. */
const COPYABLE_WORDS = [bytesOf("c")];
const COMMANDS = Object.assign(new Map([["c", { name: "C", flags: ["copyable"] }]]), {
  hasCopyable: true,
}) as unknown as ResubmissionOptions["machine"]["commands"];
/** The memory that a waiting command counts. */
const COMMAND_BYTES = 256 + heldBytes(WORDS);
const WAITING_MS_MAX = 5000;
const PAUSE_MS_MAX = 3000;
const APPLIED: Outcome = { kind: "reply", reply: OK, index: 1, block: undefined };
const OVERLOADED: Outcome = { kind: "refused", reason: "overloaded" };
const LATE: Outcome = { ...APPLIED, reply: { kind: "error", text: "EXPIRED" } };

interface Command {
  readonly number: number;
  readonly origin: { lastApplied: number };
  readonly submittedAt: number;
  /** It has a reply after its client's time-out. */
  readonly request: { reply: typeof OK | undefined };
  readonly isSigned: boolean;
  state: "held" | "logged" | "returned" | "dropped" | "applied" | "answered";
  notAfter: number;
}

const STEP = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("submit"), origin: fc.nat(2), repeats: fc.boolean() }) },
  { weight: 6, arbitrary: fc.record({ kind: fc.constantFrom("apply", "apply", "postpone", "expire", "drop") }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("wait"), ms: fc.constantFrom(10, 20, 1000, 4980, 5000) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("room"), room: fc.constantFrom(0, 1, 3, 100) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("limit"), left: fc.constantFrom(-1, 0.001, 0.01, 1) }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constantFrom("pause", "time-out", "lose-resume", "toggle-quorum", "stop") }),
  },
);

class Model {
  readonly commands: Command[] = [];
  readonly log: {
    readonly command: Command | undefined;
    readonly submission: Submission;
    answer(outcome: Outcome): void;
  }[] = [];
  readonly resubmissions: Resubmissions;
  readonly #origins = [0, 1, 2].map(() => ({ lastApplied: -1 }));
  readonly #heldMax: number;
  readonly #pausedMs: number;
  /** The commands belong to this many users in turn, also within one origin. */
  readonly #userCount: number;
  /** The first two origins share a network connection. */
  readonly #connection = {};
  /** What is left of the rate limit; infinite while there is none. */
  #left = Infinity;
  room = 100;
  hasQuorum = true;
  #now = 0;
  #timers: { readonly at: number; run(): void }[] = [];
  /** Whether the machine postpones all commands until `RESUME`. */
  #isPostponing = false;
  /** The commands that must have their replies before another one is sent. */
  #awaited: readonly Command[] = [];
  /** The only reason besides an overload with which a command may be refused now. */
  #refusal: string | undefined;

  constructor(heldMax: number, pausedMs: number, batchSize: number, userCount: number) {
    this.#heldMax = heldMax;
    this.#userCount = userCount;
    this.#pausedMs = pausedMs;
    this.resubmissions = new Resubmissions({
      send: (submission, answer) => this.#send(submission, answer),
      machine: { commands: COMMANDS, isApplying: false, time: 0, rateLimitLeft: () => this.#left },
      author: () => 0,
      now: () => this.#now,
      pausedMs: () => pausedMs,
      after: (delay, run) => void this.#timers.push({ at: this.#now + delay, run }),
      batchSize,
      bytesMax: heldMax * COMMAND_BYTES,
    });
  }

  #countOf(...states: Command["state"][]): number {
    return this.commands.filter(({ state }) => states.includes(state)).length;
  }

  #send(submission: Submission, answer: (outcome: Outcome) => void): void {
    if (!this.hasQuorum) answer({ kind: "refused", reason: "no-quorum" });
    else if (this.log.length >= this.room) answer(OVERLOADED);
    else this.#append(submission, answer);
  }

  #append(submission: Submission, answer: (outcome: Outcome) => void): void {
    const command = this.commands.find(({ request }) => request === submission.request);
    if (command === undefined) expect(byteString(submission.words[0]!)).toBe(RESUME);
    else {
      expect(["held", "returned"]).toContain(command.state);
      expect(this.#left).toBeGreaterThan(0);
      expect(this.#awaited.filter(({ state }) => state === "logged")).toEqual([]);
      this.#awaited = [];
      expect(submission.notAfter).toBeLessThanOrEqual(
        command.request.reply === undefined ? PAUSE_MS_MAX : command.notAfter,
      );
      command.notAfter = submission.notAfter;
      command.state = "logged";
    }
    this.log.push({ command, submission, answer });
  }

  /** Submits a command. With `repeats`, its client submits another one from inside the answer. */
  submit(originAt: number, repeats: boolean): void {
    const origin = this.#origins[originAt]!;
    const request = { reply: undefined };
    const number = this.commands.length;
    const held = this.#countOf("held");
    const waiting = this.#countOf("held", "returned");
    const isSigned = number % 3 === 0;
    const command: Command = { number, origin, submittedAt: this.#now, request, isSigned, state: "held", notAfter: 0 };
    this.commands.push(command);
    let isSubmitting = true;
    const submission = {
      words: isSigned && number % 2 === 1 ? COPYABLE_WORDS : WORDS,
      user: String(number % this.#userCount),
      notAfter: 0,
      pauseMsMax: PAUSE_MS_MAX,
      mayRide: number % 2 === 0,
      origin,
      connection: originAt < 2 ? this.#connection : undefined,
      request,
      ...(isSigned && number % 2 === 0 && { clientSignature: new Uint8Array(64) }),
    };
    this.resubmissions.submit(submission, (outcome) => {
      expect(outcome === APPLIED ? ["applied"] : ["held", "returned", "dropped"]).toContain(command.state);
      if (command.state === "dropped") expect(outcome).toBe(OVERLOADED);
      else if (outcome.kind === "refused" && outcome.reason !== "overloaded")
        expect(outcome.reason).toBe(this.#refusal ?? (this.hasQuorum || "no-quorum"));
      else if (outcome.kind === "refused" && isSubmitting) expect(waiting).toBeGreaterThan(this.#heldMax);
      else if (outcome.kind === "refused") {
        // After a block has carried a command, only a rate limit can cause its refusal, and only if it is unsigned.
        if (isSigned || this.#left === Infinity) expect(command.state).toBe("held");
        expect(this.#now - this.#pausedMs - command.submittedAt).toBeGreaterThanOrEqual(WAITING_MS_MAX);
      }
      command.state = "answered";
      if (repeats && this.#refusal === undefined) this.submit(originAt, false);
    });
    isSubmitting = false;
    // The limit applies to the user with the most, and to the others together. The last command of each may exceed it.
    if (command.state === "held") expect(held).toBeLessThan(Math.min(2, this.#userCount) * (this.#heldMax + 1));
  }

  /** Commits the oldest command of the log. While the machine is postponing, it postpones each command that is not dropped. */
  commit(fate: "apply" | "postpone" | "expire" | "drop"): void {
    const entry = this.log.shift();
    if (entry === undefined) return;
    const { answer, command, submission } = entry;
    if (command === undefined) {
      this.#isPostponing = false;
      answer(APPLIED);
    } else if (fate === "drop") {
      command.state = "dropped";
      answer(OVERLOADED);
    } else if (this.#isPostponing || fate === "postpone") {
      this.#isPostponing = true;
      command.state = "returned";
      this.resubmissions.postponed(submission, answer, this.#now);
    } else if (fate === "expire") {
      command.state = "returned";
      this.resubmissions.expired(submission, answer, this.#now, LATE);
    } else {
      expect(command.number).toBeGreaterThan(command.origin.lastApplied);
      command.origin.lastApplied = command.number;
      command.state = "applied";
      this.resubmissions.ended(submission);
      answer(APPLIED);
    }
    this.resubmissions.committed(0);
  }

  /** Lets the commands of other members, or a change of the stakes, change the rate limit. */
  limit(left: number): void {
    this.#left = left;
    this.resubmissions.committed(0);
  }

  wait(ms: number): void {
    this.#now += ms;
    const due = this.#timers.filter(({ at }) => at <= this.#now);
    this.#timers = this.#timers.filter(({ at }) => at > this.#now);
    for (const { run } of due) run();
  }

  pause(): void {
    this.#awaited = this.commands.filter(({ state }) => state === "logged");
    this.resubmissions.awaitSent();
  }

  /** Fails `RESUME` if it is next in the log. The commands that wait must then be refused. */
  loseResume(): void {
    if (this.log.length === 0 || this.log[0]!.command !== undefined) return;
    this.#refusing("no-quorum", () => this.log.shift()!.answer({ kind: "refused", reason: "no-quorum" }));
  }

  stop(): void {
    this.#refusing("stopping", () => this.resubmissions.refuse("stopping"));
    const { length } = this.log;
    this.wait(WAITING_MS_MAX);
    expect([this.log.length, this.#timers]).toEqual([length, []]);
  }

  #refusing(reason: string, run: () => void): void {
    this.#refusal = reason;
    run();
    this.#refusal = undefined;
    expect([this.#countOf("held", "returned"), this.resubmissions.isWaiting]).toEqual([0, false]);
  }

  check(): void {
    const { log, resubmissions } = this;
    expect(log.filter(({ command }) => command === undefined).length).toBeLessThanOrEqual(1);
    if (this.#countOf("held", "returned") > 0) expect(resubmissions.isWaiting).toBe(true);
    for (const { submission } of log)
      expect(resubmissions.mayRide(submission)).toBe(submission.mayRide === true && !resubmissions.isWaiting);
  }
}

it("each command is answered once, applied in the order of its origin, and refused only for a true reason", async () => {
  const steps = fc.array(STEP, { maxLength: 60, size: "max" });
  const settings = fc.tuple(
    fc.constantFrom(2, 100),
    fc.constantFrom(0, 1000),
    fc.constantFrom(1, 2, 100),
    fc.constantFrom(1, 2, 3),
  );
  await fc.assert(
    fc.property(steps, settings, (all, chosen) => {
      const model = new Model(...chosen);
      for (const step of all) {
        if (step.kind === "stop") return model.stop();
        if (step.kind === "submit") model.submit(step.origin, step.repeats);
        else if (step.kind === "wait") model.wait(step.ms);
        else if (step.kind === "room") model.room = step.room;
        else if (step.kind === "limit") model.limit(step.left);
        else if (step.kind === "toggle-quorum") model.hasQuorum = !model.hasQuorum;
        else if (step.kind === "pause") model.pause();
        else if (step.kind === "lose-resume") model.loseResume();
        else if (step.kind === "time-out") for (const { request } of model.commands) request.reply = OK;
        else model.commit(step.kind);
        model.check();
      }
      model.room = 100;
      model.limit(1);
      for (let left = 1000; left > 0 && (model.log.length > 0 || model.resubmissions.isWaiting); left--) {
        model.commit("apply");
        model.wait(20);
      }
      expect([model.resubmissions.isWaiting, model.commands.filter(({ state }) => state !== "answered")]).toEqual([
        false,
        [],
      ]);
    }),
    { numRuns: scaled({ small: 1000, all: 3000, long: 200_000 }) },
  );
});

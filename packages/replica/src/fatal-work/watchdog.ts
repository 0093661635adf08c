// A thread that ends the process if the work of a commit runs far beyond its limits. It first writes the unit of work into the mark,
// so that the members can skip that unit after the restart. A read has the same limit, but needs no skip.
//
// It counts the CPU time of the process, so a replica that is frozen, starved or waiting for its disk does not trigger it. A wrong
// alarm costs a restart, and is safe: it leads to a skip only if no member has finished the work.
//
// The thread also notes when it could not run itself. That distinguishes a frozen process from a busy main thread.
import { Worker } from "node:worker_threads";
import type { Millis } from "@quorate/core";
import { MARK, MARK_NUMBERS } from "@quorate/engine";
import { type Logger, unusableInterface } from "@quorate/server";
import type { MarkFile } from "./mark-file.ts";

export interface WatchdogOptions {
  /** The CPU time that one unit of work may take with the default step limit. A higher step limit raises it in proportion. */
  readonly unitMs: Millis;
  /** The name of this replica, for the line that the watchdog logs. */
  readonly member: string;
}

/** How many times the limit of one unit all units of a commit may take together. */
const UNITS_PER_COMMIT = 4;
const SAMPLE_MS = 250;
/** How long a single step may delay a stop after SIGTERM, before the watchdog ends the process. */
const STOP_MS = 5000;
/** The positions of the shared times: the last sample, and the begin and the end of the last gap between samples. */
const SAMPLED = 0;
const GAP_FROM = 1;
const GAP_TO = 2;
const GAP_MS = 4 * SAMPLE_MS;

/**
 * The program of the thread. It is a text, because the thread must start quickly, and from any bundle.
 *
 * Node.js runs signal handlers on the main thread, which a stalled commit blocks. Only an internal module lets another thread
 * listen. The thread posts one message: null if that works, or else the error's text.
 */
const PROGRAM = `
const { openSync, writeSync } = require("node:fs");
const { parentPort, workerData } = require("node:worker_threads");
const { MARK, bytes, limit, member, numberCount, path, read, times } = workerData;
const mark = new Float64Array(bytes.buffer, 0, numberCount);
const cpuMs = () => { const { system, user } = process.cpuUsage(); return (system + user) / 1000; };
let last = { at: performance.now(), cpuMs: cpuMs(), commit: 0, step: 0, read: 0 };
let [stepMs, commitMs, readMs, stopMs, isStopping] = [0, 0, 0, 0, false];
try {
  require("internal/process/signal").startListeningIfSignal("SIGTERM");
  process.on("SIGTERM", () => { isStopping = true; });
  parentPort.postMessage(null);
} catch (error) {
  parentPort.postMessage(error.message.split("\\n")[0]);
}

function end(isFatal, msg) {
  const copy = bytes.slice();
  const numbers = new Float64Array(copy.buffer, 0, numberCount);
  const [commit, place] = [numbers[MARK.running], numbers[MARK.place]];
  if (commit !== last.commit || numbers[MARK.step] === 0) return;
  numbers[isFatal ? MARK.suspect : MARK.running] = isFatal ? commit : 0;
  try {
    // The main thread may have finished the commit meanwhile, and the copy must not say that it has released less.
    for (const at of [MARK.suspect, MARK.running, MARK.place]) if (isFatal || at === MARK.running)
      writeSync(openSync(path, "r+"), copy, 8 * at, 8, 8 * at);
  } catch {}
  exit({ commit, work: commit + "/" + place, cpuMs: Math.round(Math.max(stepMs, commitMs)) }, msg);
}

function exit(facts, msg) {
  try {
    writeSync(2, JSON.stringify({ level: "error", time: new Date().toISOString(), member, ...facts, msg }) + "\\n");
  } catch {}
  process.kill(process.pid, "SIGKILL");
  // The first process of a container cannot kill itself.
  const session = new (require("node:inspector").Session)();
  session.connectToMainThread();
  session.post("Runtime.evaluate", { expression: "process.reallyExit(1)" });
}

function noteTime() {
  const [before, now] = [times[${SAMPLED}], 1000 * process.uptime()];
  if (now - before > ${GAP_MS}) times.set([before, now], ${GAP_FROM});
  times[${SAMPLED}] = now;
}

noteTime();
setInterval(() => {
  noteTime();
  const now = { at: performance.now(), cpuMs: cpuMs(), commit: mark[MARK.running], step: mark[MARK.step], read: read[0] };
  const usedMs = Math.min(now.at - last.at, now.cpuMs - last.cpuMs);
  const isSameStep = now.step !== 0 && now.step === last.step;
  stepMs = isSameStep ? stepMs + usedMs : 0;
  stopMs = isSameStep && isStopping ? stopMs + ${SAMPLE_MS} : 0;
  if (now.commit !== last.commit) commitMs = 0;
  else if (now.step !== 0 && mark[MARK.place] !== 0) commitMs += usedMs;
  readMs = now.read !== 0 && now.read === last.read ? readMs + usedMs : 0;
  last = now;
  if (stepMs > limit[0] || commitMs > ${UNITS_PER_COMMIT} * limit[0])
    end(true, "this unit of work runs far beyond its limits; ending the process, so that the members can skip it");
  else if (stopMs >= ${STOP_MS}) end(false, "a unit of work keeps the replica from stopping; ending the process");
  if (readMs > limit[0]) exit({ cpuMs: Math.round(readMs) }, "a read runs far beyond its limits; ending the process");
}, ${SAMPLE_MS});
`;

export class Watchdog {
  readonly #unitMs: Millis;
  readonly #limit = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT));
  readonly #times = new Float64Array(new SharedArrayBuffer(3 * Float64Array.BYTES_PER_ELEMENT));
  /** The number of the running read; 0 if there is none. */
  readonly #read = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT));
  readonly #worker: Worker;
  readonly #signalProblem: Promise<string | null>;
  #readCount = 0;

  constructor({ bytes, path }: MarkFile, { member, unitMs }: WatchdogOptions, logger: Logger) {
    this.#unitMs = this.#limit[0] = unitMs;
    this.#times[SAMPLED] = Infinity;
    this.#worker = new Worker(PROGRAM, {
      eval: true,
      execArgv: ["--expose-internals"],
      env: {},
      workerData: {
        MARK,
        bytes,
        limit: this.#limit,
        member,
        numberCount: MARK_NUMBERS,
        path,
        read: this.#read,
        times: this.#times,
      },
    });
    this.#worker.on("error", (cause) => logger.error({ cause }, "the watchdog has failed; restart the replica"));
    this.#worker.on("exit", () => (this.#times[SAMPLED] = Infinity));
    this.#signalProblem = new Promise((resolve) =>
      this.#worker.once("message", resolve).once("exit", () => resolve(null)),
    );
    void this.#signalProblem.then(() => this.#worker.unref());
  }

  /** Waits for the start of the thread. Rejects with a `ConfigurationError` if this Node.js does not let it listen for signals. */
  async started(): Promise<void> {
    const problem = await this.#signalProblem;
    if (problem !== null) throw unusableInterface("startListeningIfSignal in internal/process/signal", problem);
  }

  /** Sets how many times the default step limit a command may use. */
  scale(factor: number): void {
    this.#limit[0] = this.#unitMs * Math.max(1, factor);
  }

  watchRead<Result>(read: () => Result): Result {
    this.#read[0] = ++this.#readCount;
    try {
      return read();
    } finally {
      this.#read[0] = 0;
    }
  }

  /** Returns for how long the thread could not run, without interruption, in the last `withinMs` milliseconds. */
  stoppedMs(withinMs: Millis): Millis {
    const times = this.#times;
    const now = 1000 * process.uptime();
    const lengthOf = (from: number, to: number): Millis => to - Math.max(from, now - withinMs);
    // After a freeze, either thread may run first.
    return Math.max(0, lengthOf(times[SAMPLED]!, now), lengthOf(times[GAP_FROM]!, times[GAP_TO]!));
  }

  async stop(): Promise<void> {
    await this.#worker.terminate();
  }
}

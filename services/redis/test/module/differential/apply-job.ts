// The work of a child process. It reads a `Job` from one file, applies it to new machines, and writes a line for each step to another.
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { type Module, packReply, printReply, type Reply } from "@quorate/machine";
import { Budget } from "@quorate/machine/internals";
import { Driver } from "@quorate/test-kit/driver";
import type { Job, Step } from "./processes.ts";

const SHOWN_BYTES = 2000;

// A difference in the counted work changes a reply only at a limit, so the lines show the counts too.
let counts: string[] = [];
const { end } = Budget.prototype;
Budget.prototype.end = function (this: Budget): void {
  const { stepsLeft, tally } = this;
  end.call(this);
  counts.push(`${stepsLeft} steps left, ${tally.ops} ops, ${tally.bytes} bytes`);
};

function show(reply: Reply): string {
  const packed = packReply(reply);
  if (packed.length <= SHOWN_BYTES) return printReply(reply);
  return `${packed.slice(0, SHOWN_BYTES)}… ${createHash("sha1").update(packed).digest("hex")}`;
}

function apply(driver: Driver, step: Step): string {
  if (step.kind === "digest") return driver.machine.digest;
  counts = [];
  driver.time += 100;
  driver.user = step.user ?? "";
  const reply = step.kind === "query" ? driver.query(step.words) : driver.connection(step.words);
  return `${"kind" in reply ? show(reply) : `deadline ${reply.deadline}`} (${counts.join("; ")})`;
}

function run({ cacheBytes, config, runs }: Job, modules: readonly Module[]): string[] {
  const lines: string[] = [];
  try {
    for (const steps of runs) {
      const driver = new Driver({ cacheBytes, config, modules });
      for (const step of steps) lines.push(apply(driver, step));
    }
  } catch (error) {
    lines.push(`the replica stops: ${String(error)}`);
  }
  return lines;
}

export function applyJob(modules: readonly Module[]): void {
  const job = JSON.parse(readFileSync(process.argv[2]!, "utf8")) as Job;
  if (job.warmsUp) run(job, modules);
  writeFileSync(process.argv[3]!, JSON.stringify(run(job, modules)));
}

// The program with which compare-builds.ts runs a build: `node PROGRAM INPUT OUTPUT`.
//
// This file is also compiled against the previous release, so it may use only interfaces that both builds have.
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { deserialize } from "node:v8";
import { type Epoch, type Genesis, LEVEL_MAX, type Level } from "@quorate/core";
import { createMachine, type MachineConfig, MemoryStore, packReply, printReply } from "@quorate/machine";
import { Budget } from "@quorate/machine/internals";
import { allModules } from "../../src/services/services.ts";

/** The commits for one new state machine. */
export interface Log {
  readonly name: string;
  readonly first: Epoch;
  readonly services: Genesis["services"];
  readonly config: Partial<MachineConfig>;
  /** `text` is the command of the commit, for the report of a difference. */
  readonly commits: readonly {
    readonly time: number;
    readonly payload: readonly Uint8Array[];
    readonly text: string;
  }[];
}

export interface Input {
  readonly level: Level;
  readonly logs: readonly Log[];
}

export interface Output {
  readonly levelMax: Level;
  /** For each log, one line for each commit. */
  readonly results: readonly (readonly string[])[];
}

// The counts of ops and bytes belong to the build, so the counters are off, as during an upgrade. The declared steps are then the
// only limit, and belong to the level.
let stepsLeft: number[] = [];
const { beginCommit, end } = Budget.prototype;
Budget.prototype.beginCommit = function (this: Budget): void {
  beginCommit.call(this, false);
};
Budget.prototype.end = function (this: Budget): void {
  stepsLeft.push(this.stepsLeft);
  end.call(this);
};

async function apply({ commits, config, first, services }: Log, level: Level): Promise<readonly string[]> {
  const cluster = { id: "c1", first, level, verify: () => true };
  const machine = createMachine({ cluster, config, modules: await allModules({ services }), store: new MemoryStore() });
  return commits.map(({ payload, time }, at) => {
    stepsLeft = [];
    const context = { index: at + 1, time, chainDigest: `chain ${at}` };
    const { nextDeadline, replies } = machine.apply(context, [{ author: 0, timestamp: time, aheadMs: 0, payload }]);
    const outputs = JSON.stringify([replies.flat().map(packReply), machine.publication?.messages, nextDeadline]);
    return JSON.stringify({
      reply: printReply(replies[0]!.at(-1)!).slice(0, 200),
      stepsLeft,
      outputs: createHash("sha1").update(outputs).digest("hex"),
      digest: machine.digest,
    });
  });
}

const { level, logs }: Input = deserialize(readFileSync(process.argv[2]!));
const results: (readonly string[])[] = [];
for (const log of logs) results.push(await apply(log, level));
writeFileSync(process.argv[3]!, JSON.stringify({ levelMax: LEVEL_MAX, results } satisfies Output));

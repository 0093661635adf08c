// Runs the engine on a random graph or in a scenario of the simulator, and returns the trace. `bundle.ts` loads this file.
import { createRng, findScenario, RANDOM_SCENARIOS, ScenarioRun } from "@quorate/sim";
import { Reads } from "../../packages/engine/src/apply/reads.ts";
import { RandomView, randomGraph, randomWindowCommittee } from "../../packages/engine/test/random-graph.ts";
import { recordCommitter, recordReads } from "./record.ts";
import { startRecording } from "./recorded-engine.ts";
import { list, Process, Trace } from "./trace.ts";

export interface Recording {
  /** The input of the driver. */
  readonly text: string;
  /** The error with which the engine has stopped, if it has. The trace has the events before it. */
  readonly failure: unknown;
  /** The length of the longest log, counted without the recorder. */
  readonly commits: number;
}

/** The length of a random scenario, if its campaign lets the caller choose. */
const ROUNDS = 40;
const OPERATIONS_MAX = 50;

export const CAMPAIGNS: readonly string[] = RANDOM_SCENARIOS.map(({ name }) => name);

const GRAPHS = ["graphs", "window-graphs"];

export const isSource = (name: string): boolean => GRAPHS.includes(name) || findScenario(name, 1) !== undefined;

export function record(source: string, seed: number): Recording {
  return GRAPHS.includes(source) ? recordGraph(seed, source !== "graphs") : recordSimulation(source, seed);
}

function failureOf(run: () => void): unknown {
  try {
    run();
    return undefined;
  } catch (error) {
    return error;
  }
}

/** A writer and a reader get the blocks of a graph in random orders. Further replicas continue from each commit point. */
function recordGraph(seed: number, hasWindow: boolean): Recording {
  const rng = createRng(seed);
  const graph = randomGraph(rng, hasWindow ? randomWindowCommittee(rng) : undefined);
  const { blocks, committee, rules } = graph;
  const writer = new RandomView(rng, graph);
  const reader = new RandomView(rng, graph);
  const trace = new Trace(committee, rules, writer.committer.point);
  const start = ({ committer }: RandomView): Process => {
    const process = new Process(trace, rng.integer(committee.members.length));
    recordCommitter(committer, process);
    return process;
  };
  const finish = (replica: RandomView, step: number, afterStep?: () => void): void => {
    while (!replica.isComplete) {
      replica.receive(step);
      replica.committer.expire();
      afterStep?.();
    }
  };
  const failure = failureOf(() => {
    start(writer);
    writer.receive(rng.integer(blocks.length));
    const read = readsOf(reader, start(reader), writer);
    read();
    finish(reader, 1, read);
    finish(writer, 1 + rng.integer(10));
    for (const { point } of writer.commits) {
      const restored = new RandomView(rng, graph);
      start(restored);
      restored.committer.restore(point);
      finish(restored, 1);
    }
  });
  return { text: list([trace.print({ isGiven: true })], "\n"), failure, commits: writer.commits.length };
}

/**
 * Returns a function that begins a read, and continues the earlier ones. Each member answers with its newest block that the
 * reader or the writer has.
 */
function readsOf({ committer, dag }: RandomView, process: Process, writer: RandomView): () => void {
  const { committee } = process.trace;
  const newest = (member: number) => Math.max(dag.headRound(member), writer.dag.headRound(member));
  const own = { round: 0, durableRound: 0 };
  const core = { committee, committer, dag, self: process.member, own, pacemaker: { linked: [], messageMs: 1 } };
  const reads = new Reads(core as never, () => undefined);
  const run = () => reads.run({ now: () => 0 } as never, committer.point.index);
  recordReads(reads, own, process);
  let barrier = 0;
  return () => {
    barrier += 1;
    own.round = own.durableRound = newest(process.member);
    reads.add({ ready: () => undefined, fail: () => undefined });
    run();
    // With a window, each second read gets no answers, and can pass only by a newer block of its member.
    if (committee.window > 1 && barrier % 2 === 0) return;
    for (const member of committee.members.keys()) reads.answered(member, barrier, newest(member), 0);
    run();
  };
}

function recordSimulation(name: string, seed: number): Recording {
  const scenario = findScenario(name, seed, { rounds: ROUNDS })!;
  const traces = startRecording(scenario.adversaries.members);
  const run = new ScenarioRun({ ...scenario, operations: Math.min(scenario.operations, OPERATIONS_MAX) }, { seed });
  // A block log that loses synced records is outside the model. So that fault only crashes its replica here.
  for (const { disk } of run.world.replicas) disk.truncate = () => false;
  const failure = failureOf(() => run.run()) ?? run.recorder.failures[0]?.error;
  const epochs = [...traces.values()].map((trace) => trace.print({ isGiven: false }));
  return { text: list(epochs, "\n"), failure, commits: run.recorder.highest };
}

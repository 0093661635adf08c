// Clients send pipelines of ordered commands, as `quorate proxy` does. Copies reach random replicas in any order, and late. Then a
// new generation resolves the open numbers. Each list must have exactly the numbers that have run by then, once and in order.
import { encodeCommand, type Numbering } from "@quorate/core";
import { WALL_EPOCH_MS } from "../../world/clock.ts";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Step } from "../machine-client.ts";
import { listOf, numberOf, wordsOf } from "../words.ts";

const GENERATIONS = 3;
const PIPELINE = 4;
/** Longer than any run. */
const SESSION_MS = 86_400_000;
const EXPIRIES_MS = [5, 5_000, 5_000];

interface Writer {
  readonly id: string;
  readonly applied: number[];
  /** The last number whose outcome the client knows. */
  resolved: number;
}

export function ordered(context: ExerciseContext): Exercise {
  const counts = { "ordered commands applied": 0, "ordered commands abandoned": 0 };
  const writers: Writer[] = [];

  function* attach(client: MachineClient, id: string, generation: number): Step<readonly unknown[]> {
    client.switchReplica();
    // The time-out makes the words unique.
    const result = yield* client.command(["SESSION.ATTACH", id, generation, SESSION_MS + context.unique()], {
      raw: true,
    });
    return result.kind === "reply" ? listOf(result.reply) : [];
  }

  function requestFor({ rng }: MachineClient, session: Numbering) {
    const words = wordsOf(["RPUSH", `ordered:${session.id}`, session.sequence]);
    const encode = (): Uint8Array => {
      const notAfter = Math.ceil(WALL_EPOCH_MS + context.now + rng.pick(EXPIRIES_MS));
      return encodeCommand({ words, notAfter, session, user: "", clientSignature: undefined });
    };
    return { kind: "command", waits: false, words, session, encode } as const;
  }

  /** Sends a pipeline, awaits some of its replies, and returns the last number that has got one. */
  function* send(client: MachineClient, { applied, id, resolved }: Writer, generation: number): Step<number> {
    const requests = Array.from({ length: PIPELINE }, (_, at) => {
      const order = { generation, after: resolved + at };
      return requestFor(client, { id, sequence: order.after + 1, acknowledgedUpTo: resolved, order });
    });
    for (const { encode } of [...requests, ...requests]) client.echo(encode);
    let answered = 0;
    for (const request of requests.slice(0, client.rng.integer(PIPELINE + 1))) {
      const result = yield { kind: "request", request };
      const length = result?.kind === "reply" ? numberOf(result.reply) : undefined;
      if (length === undefined) break;
      answered = request.session.sequence;
      if (length !== applied.length + answered - resolved)
        context.fail(`the ordered commands of ${id} gave number ${answered} the place ${length}`);
    }
    return answered;
  }

  function* run(client: MachineClient): Step {
    const [id] = yield* attach(client, "none", 1);
    if (typeof id !== "string") return;
    const writer: Writer = { id, applied: [], resolved: 0 };
    writers.push(writer);
    for (let generation = 1; generation <= GENERATIONS && !context.closing; generation++) {
      const answered = yield* send(client, writer, generation);
      const [, last] = yield* attach(client, id, generation + 1);
      if (typeof last !== "number") return;
      if (last < answered) context.fail(`the ordered commands of ${id} end at ${last}, but ${answered} was answered`);
      for (let count = 0; count < PIPELINE; count++) {
        const isApplied = ++writer.resolved <= last;
        if (isApplied) writer.applied.push(writer.resolved);
        counts[isApplied ? "ordered commands applied" : "ordered commands abandoned"]++;
      }
    }
  }

  function check({ fail, query }: ExerciseEnd): void {
    for (const { applied, id, resolved } of writers) {
      const found = listOf(query("LRANGE", `ordered:${id}`, 0, -1));
      // Any beginning of an unresolved pipeline may have run.
      const expected = [...applied, ...found.slice(applied.length).map((_, at) => resolved + at + 1)];
      if (found.join() !== expected.join()) fail(`the ordered commands of ${id} wrote ${found}, and not ${expected}`);
    }
  }

  return { run, check, counts };
}

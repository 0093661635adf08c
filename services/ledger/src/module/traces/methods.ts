// `debug_trace*` and `trace_*`. A trace runs one transaction again, on the state that it had.
import { type Executed, execute, type Tracer, toHex, type WorldState } from "@quorate/evm";
import { Accounts } from "../accounts.ts";
import { BlockList } from "../block-list.ts";
import { hexOf } from "../encoding.ts";
import { errors } from "../errors.ts";
import { decode, type Included } from "../json.ts";
import { type Ledger, placeOf } from "../ledger.ts";
import { Json, Output } from "../output.ts";
import { fieldsParameter, flagParameter, objectParameter, quantityParameter } from "../parameters.ts";
import type { Method, Methods, Reader } from "../reader.ts";
import { executeOptions } from "../send.ts";
import { blockOf, Simulation, sceneAt } from "../simulate.ts";
import { CallTree } from "./call-tree.ts";
import { OpcodeLog } from "./opcode-log.ts";
import { Prestate } from "./prestate.ts";

/** A transaction or a call to trace. */
interface Subject {
  readonly state: WorldState;
  readonly gas: number;
  readonly firstLog: number;
  run(state: WorldState, tracer?: Tracer): Executed;
}

function replayOf(ledger: Ledger, { block, index, stored }: Included): Subject {
  const transaction = decode(ledger, stored.raw);
  return {
    state: new Accounts(ledger, placeOf(block.number, index)),
    gas: transaction.gas,
    firstLog: stored.firstLog,
    run(state, tracer) {
      const options = { ...executeOptions(ledger), tracer };
      const result = execute(transaction, hexOf(stored.from), blockOf(ledger, block), state, options);
      if (
        result.kind === "invalid" ||
        result.gasUsed !== stored.gasUsed ||
        result.status !== (stored.failure || "success")
      )
        throw errors.replayDiffers(hexOf(stored.hash));
      return result;
    },
  };
}

/** Parses an object whose fields are all optional boolean flags. */
function flagsIn<const Name extends string>(
  given: unknown,
  name: string,
  names: readonly Name[],
): Record<Name, boolean> {
  const fields = fieldsParameter(given ?? {}, name, names);
  return Object.fromEntries(names.map((each) => [each, flagParameter(fields[each], each)])) as Record<Name, boolean>;
}

/**
 * Parses the options of a trace, and returns a function that produces the trace as JSON. The option `timeout` is ignored, because
 * the step limit stops each trace within seconds.
 */
function tracerOf(ledger: Ledger, given: unknown): (subject: Subject) => string {
  const { tracer, tracerConfig, timeout: _, limit, ...rest } = objectParameter(given ?? {}, "the options");
  const names = ["disableStack", "disableStorage", "enableMemory", "enableReturnData"] as const;
  const flags = flagsIn(rest, "the options", names);
  if (tracer === "callTracer") {
    const options = flagsIn(tracerConfig, "tracerConfig", ["onlyTopCall", "withLog"]);
    return ({ state, gas, firstLog, run }) => {
      const tree = new CallTree(new Output(ledger), options);
      return tree.nested({ gas, firstLog, gasUsed: run(state, tree).gasUsed });
    };
  }
  if (tracer === "prestateTracer") {
    const options = flagsIn(tracerConfig, "tracerConfig", [
      "diffMode",
      "disableCode",
      "disableStorage",
      "includeEmpty",
    ]);
    if (options.diffMode && options.includeEmpty) throw errors.invalidArgument("give either diffMode or includeEmpty");
    return ({ state, run }) => {
      const prestate = new Prestate(state, new Output(ledger));
      return prestate.json(run(prestate).changes, options);
    };
  }
  if ((tracer ?? "") !== "") throw errors.invalidArgument("the tracer must be callTracer or prestateTracer, or absent");
  flagsIn(tracerConfig, "tracerConfig", []);
  const options = {
    ...{ withStack: !flags.disableStack, withStorage: !flags.disableStorage },
    ...{ withMemory: flags.enableMemory, withReturnData: flags.enableReturnData },
    limit: Number(quantityParameter(limit ?? 0, "limit")) || Number.POSITIVE_INFINITY,
  };
  return ({ state, run }) => {
    const output = new Output(ledger);
    const log = new OpcodeLog(output, options);
    const result = run(state, log);
    const start = output.json({
      gas: result.gasUsed,
      failed: result.status !== "success",
      returnValue: toHex(result.output),
    });
    return `${start.slice(0, -1)},"structLogs":[${log.entries.join()}]}`;
  };
}

function flatTrace(ledger: Ledger, included: Included): readonly string[] {
  const { block, index, stored } = included;
  const tree = new CallTree(new Output(ledger));
  const { state, run } = replayOf(ledger, included);
  run(state, tree);
  const [blockHash, transactionHash] = [block.hash, stored.hash].map(hexOf);
  return tree.flat({ blockHash, blockNumber: block.number, transactionHash, transactionPosition: index });
}

const traceBlock: Method = (reader, block, options) => {
  const { ledger } = reader;
  const trace = tracerOf(ledger, options);
  return new BlockList(reader.block(block), (included) => [
    `{"txHash":"${hexOf(included.stored.hash)}","result":${trace(replayOf(ledger, included))}}`,
  ]);
};

function traceCall(reader: Reader, call: unknown, block: unknown, given: unknown): Json {
  const { stateOverrides, blockOverrides, ...options } = objectParameter(given ?? {}, "the options");
  const trace = tracerOf(reader.ledger, options);
  const scene = sceneAt(reader, block, stateOverrides, blockOverrides);
  const simulation = new Simulation(reader.ledger, scene, call);
  const run: Subject["run"] = (state, tracer) => simulation.run({}, state, tracer);
  return new Json(trace({ state: scene.state, gas: simulation.transaction.gas, firstLog: 0, run }));
}

export const TRACE_METHODS: Methods = {
  debug_traceTransaction(reader, hash, options) {
    const included = reader.find(hash);
    const trace = tracerOf(reader.ledger, options);
    if (included === undefined) throw errors.unknownTransaction();
    return new Json(trace(replayOf(reader.ledger, included)));
  },
  debug_traceBlockByNumber: traceBlock,
  debug_traceBlockByHash: traceBlock,
  debug_traceCall: traceCall,
  trace_transaction(reader, hash) {
    const included = reader.find(hash);
    return included && new Json(`[${flatTrace(reader.ledger, included).join()}]`);
  },
  trace_block: (reader, block) =>
    reader.withBlock(block, (found) => new BlockList(found, (included) => flatTrace(reader.ledger, included))),
};

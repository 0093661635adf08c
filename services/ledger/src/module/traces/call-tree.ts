// The calls of a transaction, as geth's `callTracer` and Parity's `trace_*` show them. No function here is recursive, because
// calls nest 1,024 deep.
import {
  type Hex,
  type Log,
  precompileAt,
  type Refusal,
  type Status,
  type TracedCall,
  type Tracer,
  toHex,
} from "@quorate/evm";
import { hexOf, packWord, quantity } from "../encoding.ts";
import { asciiJson, type Output } from "../output.ts";
import { type Failure, gethWords, parityWords, revertReason } from "./failures.ts";

const REASON_CHARACTER_BYTES = 16;
/** The approximate size of a call or a log in JSON, without its data. */
const FIELDS_BYTES = 300;
/** The steps for recording one call and printing it later. */
const CALL_STEPS = 20;

interface Node extends Omit<TracedCall, "input"> {
  readonly input: Hex;
  readonly parent: Node | undefined;
  readonly depth: number;
  /**
   * The event logs that this contract call has emitted. `index` is the position of a log among all logs of the transaction.
   * `position` is the number of subcalls that this call had made before the log.
   */
  readonly logs: { readonly log: Log; readonly index: number; readonly position: number }[];
  callCount: number;
  gasUsed: number;
  output: Hex;
  failure: Failure | undefined;
}

const isCreation = ({ type }: Node): boolean => type.startsWith("CREATE");
const sizeOf = ({ input, output }: Node): number => FIELDS_BYTES + input.length + output.length;

export class CallTree implements Tracer {
  readonly #output: Output;
  readonly #withLogs: boolean;
  readonly #depthMax: number;
  /** The recorded calls, in the order in which they started. */
  readonly #nodes: Node[] = [];
  #open: Node | undefined;
  #depth = -1;
  #logCount = 0;

  constructor(
    output: Output,
    { withLog = false, onlyTopCall = false }: { withLog?: boolean; onlyTopCall?: boolean } = {},
  ) {
    this.#output = output;
    this.#withLogs = withLog;
    this.#depthMax = onlyTopCall ? 0 : Number.POSITIVE_INFINITY;
  }

  enter(call: TracedCall): void {
    if (++this.#depth > this.#depthMax) return;
    this.#output.reserve(FIELDS_BYTES + 2 * call.input.length, CALL_STEPS);
    const parent = this.#open;
    const depth = this.#depth;
    const input = toHex(call.input);
    if (parent !== undefined) parent.callCount++;
    const { type, from, to, value, gas } = call;
    // biome-ignore format: one line for each field would hide the function
    this.#open = { type, from, to, value, gas, input, parent, depth, logs: [], callCount: 0, gasUsed: 0, output: "0x", failure: undefined };
    this.#nodes.push(this.#open);
  }

  exit(status: Status | Refusal, gasLeft: number, output: Uint8Array): void {
    if (this.#depth-- > this.#depthMax) return;
    this.#output.reserve(2 * output.length);
    const node = this.#open!;
    node.gasUsed = node.gas - gasLeft;
    node.output = toHex(output);
    node.failure = status === "success" ? undefined : status;
    this.#open = node.parent;
  }

  log(log: Log): void {
    if (!this.#withLogs || this.#depth > this.#depthMax) return;
    this.#output.reserve(2 * (FIELDS_BYTES + log.data.length));
    this.#open!.logs.push({ log, index: this.#logCount++, position: this.#open!.callCount });
  }

  /**
   * Returns the calls as nested JSON, in the format of geth's `callTracer`. The outermost call shows the gas of the whole
   * transaction. `firstLog` is the index of the transaction's first log in the block.
   */
  nested(transaction: { readonly gas: number; readonly gasUsed: number; readonly firstLog: number }): string {
    const undone = new Set<Node | undefined>();
    for (const node of this.#nodes) if (node.failure !== undefined || undone.has(node.parent)) undone.add(node);
    const kept = this.#nodes.flatMap((node) => (undone.has(node) ? [] : node.logs.map(({ index }) => index)));
    const indexes = new Map(kept.sort((a, b) => a - b).map((index, at) => [index, transaction.firstLog + at]));
    const pieces = this.#nodes.map((node, at) => {
      const { type, from, to, value, input, output, failure, depth } = node;
      const { gas, gasUsed } = depth === 0 ? transaction : node;
      const logs = (undone.has(node) ? [] : node.logs).map(({ log, index, position }) => {
        const topics = log.topics.map((topic) => hexOf(packWord(topic)));
        const data = toHex(log.data);
        return {
          address: log.address,
          topics,
          data,
          index: quantity(indexes.get(index)!),
          position: quantity(position),
        };
      });
      const text = asciiJson({
        ...{ type, from, to: isCreation(node) && failure !== undefined ? undefined : to },
        value: type === "STATICCALL" ? undefined : quantity(value),
        ...{ gas: quantity(gas), gasUsed: quantity(gasUsed), input, output: output === "0x" ? undefined : output },
        error: failure && gethWords(failure),
        revertReason: failure === "revert" ? this.#reasonIn(output) : undefined,
        logs: logs.length === 0 ? undefined : logs,
      });
      const next = this.#nodes[at + 1];
      if (node.callCount > 0) return `${text.slice(0, -1)},"calls":[`;
      return `${text}${"]}".repeat(depth - (next?.depth ?? 0))}${next === undefined ? "" : ","}`;
    });
    return pieces.join("");
  }

  /**
   * Decodes the revert reason from the output of a failed call, and charges for writing it as JSON. The charge is high because
   * JSON escapes can make the reason three times as long as the output, and each escape costs a step.
   */
  #reasonIn(output: Hex): string | undefined {
    const reason = revertReason(output);
    this.#output.reserve(FIELDS_BYTES + REASON_CHARACTER_BYTES * (reason?.length ?? 0));
    return reason;
  }

  /**
   * Returns one JSON item for each contract call, in the trace format of the Parity client. Each item also gets the fields of
   * `place`, which identify the block and the transaction. As in Parity, inner calls to precompiles are left out unless they
   * transfer ether.
   */
  flat(place: object): readonly string[] {
    const isShown = ({ depth, to, value, type }: Node): boolean =>
      depth === 0 || type === "SELFDESTRUCT" || value > 0n || precompileAt(to, false) === undefined;
    const nodes = this.#nodes.filter(isShown);
    const counts = new Map<Node | undefined, number>();
    for (const { parent } of nodes) counts.set(parent, (counts.get(parent) ?? 0) + 1);
    const path: number[] = [];
    return nodes.map((node) => {
      const { depth, failure } = node;
      path[depth] = depth < path.length ? path[depth]! + 1 : 0;
      path.length = depth + 1;
      const [type, action, result] = parityFields(node);
      const outcome = {
        error: failure && parityWords(failure),
        result: (failure ?? "revert") === "revert" ? result : null,
      };
      const position = { subtraces: counts.get(node) ?? 0, traceAddress: path.slice(1) };
      return this.#output.json({ type, action, ...outcome, ...position, ...place }, sizeOf(node));
    });
  }
}

function parityFields(node: Node): readonly [type: string, action: object, result: object | null] {
  const { type, from, to, input, output } = node;
  const [value, gas, gasUsed] = [node.value, node.gas, node.gasUsed].map(quantity);
  if (type === "SELFDESTRUCT") return ["suicide", { address: from, refundAddress: to, balance: value }, null];
  if (!isCreation(node))
    return ["call", { callType: type.toLowerCase(), from, to, value, gas, input }, { gasUsed, output }];
  const action = { creationMethod: type.toLowerCase(), from, value, gas, init: input };
  return ["create", action, { gasUsed, address: to, code: output }];
}

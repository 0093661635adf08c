// eth_simulateV1: blocks of calls, each of which sees the changes of the earlier ones.
import { type Block, encodeTransaction, fromBigInt, hashSignature, type Log, type Tracer } from "@quorate/evm";
import { type ByteString, byteString } from "@quorate/machine";
import { type StoredBlock, type StoredTransaction, storedLog } from "./blocks.ts";
import { hashOf, hexOf, numberOf, packHex, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { blockAfter, makeBlock } from "./header.ts";
import { blockJson, logJson, transactionJson } from "./json.ts";
import type { Ledger } from "./ledger.ts";
import { Json, Output, paidJson } from "./output.ts";
import { Overlay, overrideBlock } from "./overlay.ts";
import { fieldsParameter, flagParameter, listParameter } from "./parameters.ts";
import { isNewest, type Reader } from "./reader.ts";
import { checkRules } from "./send.ts";
import { Simulation } from "./simulate.ts";
import { type Failure, gethWords } from "./traces/failures.ts";

const BLOCKS_MAX = 256;
const CALLS_MAX = 1000;
/** The default time between two simulated blocks. The value comes from the specification of `eth_simulateV1`. */
const BLOCK_SECONDS = 12;
/** The steps for computing the hashes of one block or transaction. */
const HASH_STEPS = 300;
/** The approximate size of a log in JSON, without its data. */
const LOG_BYTES = 600;
/** The address that stands for ether in the logs of transfers (ERC-7528). */
const ETHER = `0x${"e".repeat(40)}` as const;
const TRANSFER = BigInt(hashSignature("Transfer(address,address,uint256)"));
const NO_STATE_ROOT = "\0".repeat(32);

type Parent = Pick<StoredBlock, "number" | "timestamp" | "hash">;

/** Returns a tracer that collects the logs in `logs`, and adds a log for each transfer of ether. */
function transferTracer(logs: Log[]): Tracer {
  const starts: number[] = [];
  return {
    enter({ type, from, to, value }) {
      starts.push(logs.length);
      if (value > 0n && type !== "DELEGATECALL" && type !== "CALLCODE")
        logs.push({ address: ETHER, topics: [TRANSFER, BigInt(from), BigInt(to)], data: fromBigInt(value) });
    },
    exit(status) {
      const start = starts.pop()!;
      if (status !== "success") logs.length = start;
    },
    log: (log) => void logs.push(log),
  };
}

function errorJson(failure: Failure, output: ByteString): object {
  if (failure === "revert") return { code: 3, message: gethWords(failure), data: hexOf(output) };
  return { code: -32015, message: `vm execution error: ${gethWords(failure)}` };
}

class SimulatedChain {
  readonly #ledger: Ledger;
  readonly #state: Overlay;
  readonly #output: Output;
  readonly #options: Readonly<Record<"traceTransfers" | "validation" | "returnFullTransactions", boolean>>;
  readonly #blocks: string[] = [];
  #parent: Parent;
  /** The timestamp of the next block, unless the request overrides it. */
  #seconds: number;
  #callCount = 0;

  constructor(reader: Reader, block: unknown, options: Readonly<Record<string, unknown>>) {
    const { ledger } = reader;
    const parent = (this.#parent = reader.block(block));
    this.#ledger = ledger;
    this.#state = new Overlay(ledger, reader.accounts(block), parent.number);
    this.#output = new Output(ledger);
    const now = Math.max(parent.timestamp + 1, Math.floor(ledger.context.now / 1000));
    this.#seconds = isNewest(block) ? now : parent.timestamp + BLOCK_SECONDS;
    const flag = (name: string): boolean => flagParameter(options[name], name);
    this.#options = {
      traceTransfers: flag("traceTransfers"),
      validation: flag("validation"),
      returnFullTransactions: flag("returnFullTransactions"),
    };
  }

  get json(): Json {
    return new Json(`[${this.#blocks.join()}]`);
  }

  /** Simulates one entry of `blockStateCalls` as a block. If the entry skips block numbers, empty blocks fill the gap. */
  add(given: unknown): void {
    const fields = fieldsParameter(given, "blockStateCalls", ["blockOverrides", "stateOverrides", "calls"]);
    const next = (): Block => blockAfter(this.#parent, 1000 * this.#seconds, this.#ledger.definition.settings);
    while (overrideBlock(next(), fields.blockOverrides).number > this.#parent.number + 1) this.#seal(next(), []);
    const block = overrideBlock(next(), fields.blockOverrides);
    if (block.number <= this.#parent.number || block.timestamp <= this.#parent.timestamp)
      throw errors.invalidArgument("the numbers and the times of the blocks must increase");
    this.#state.override(fields.stateOverrides);
    const transactions: StoredTransaction[] = [];
    for (const call of listParameter(fields.calls ?? [], "calls", CALLS_MAX))
      transactions.push(this.#run(block, call, transactions.at(-1)));
    this.#seal(block, transactions);
  }

  /**
   * Runs one simulated call, applies its changes to the simulated state, and returns it as a transaction. The field `revertData`
   * of that transaction holds the call's whole output, even if the call succeeded.
   */
  #run(block: Block, call: unknown, previous: StoredTransaction | undefined): StoredTransaction {
    const ledger = this.#ledger;
    const state = this.#state;
    if (++this.#callCount > CALLS_MAX) throw errors.simulationTooLong(BLOCKS_MAX, CALLS_MAX);
    const gasLeft = block.gasLimit - BigInt(previous?.cumulativeGas ?? 0);
    const simulation = new Simulation(ledger, { state, block }, call, gasLeft);
    const { from, transaction } = simulation;
    if (this.#options.validation) {
      const nonce = transaction.nonce;
      const next = state.account(from)?.nonce ?? 0n;
      if (nonce !== next) throw (nonce < next ? errors.nonceTooLow : errors.nonceTooHigh)(nonce, next);
      if (transaction.maxFeePerGas < block.baseFee) throw errors.feeCapTooLow(transaction.maxFeePerGas, block.baseFee);
      checkRules(ledger, transaction, from);
    }
    const traced: Log[] = [];
    const result = simulation.run({}, state, this.#options.traceTransfers ? transferTracer(traced) : undefined);
    const { gasUsed, output, status } = result;
    const logs = this.#options.traceTransfers ? traced : result.logs;
    this.#output.reserve(logs.reduce((bytes, { data }) => bytes + LOG_BYTES + 2 * data.length, 4 * output.length));
    ledger.charge(HASH_STEPS, 4 * transaction.data.length);
    state.apply(result.changes);
    const raw = byteString(encodeTransaction({ ...transaction, chainId: block.chainId }));
    return {
      ...{ status: status === "success" ? 1 : 0, gasUsed, cumulativeGas: (previous?.cumulativeGas ?? 0) + gasUsed },
      firstLog: previous === undefined ? 0 : previous.firstLog + previous.logs.length,
      ...{ hash: hashOf(raw), from: packHex(from), raw, failure: status === "success" ? "" : status },
      ...{ revertData: byteString(output), logs: logs.map(storedLog) },
    };
  }

  #seal(next: Block, transactions: readonly StoredTransaction[]): void {
    const ledger = this.#ledger;
    if (this.#blocks.length === BLOCKS_MAX) throw errors.simulationTooLong(BLOCKS_MAX, CALLS_MAX);
    ledger.charge(HASH_STEPS);
    const block = { ...makeBlock(next, this.#parent.hash, NO_STATE_ROOT, transactions), storedBytes: 0 };
    const included = transactions.map((stored, index) => ({ block, index, stored }));
    const calls = included.map((each) => {
      const { status, gasUsed, revertData, failure, logs } = each.stored;
      return {
        ...{ status: quantity(status), gasUsed: quantity(gasUsed), returnData: hexOf(revertData) },
        logs: logs.map((_, at) => logJson(ledger, each, at)),
        error: failure === "" ? undefined : errorJson(failure as Failure, revertData),
      };
    });
    const shown = included.map((each) =>
      this.#options.returnFullTransactions ? transactionJson(ledger, each) : hexOf(each.stored.hash),
    );
    this.#blocks.push(paidJson(ledger, { ...blockJson(block), transactions: shown, calls }));
    this.#state.hashes.set(block.number, numberOf(block.hash));
    this.#parent = block;
    this.#seconds = block.timestamp + BLOCK_SECONDS;
  }
}

export function simulateBlocks(reader: Reader, given: unknown, block: unknown): Json {
  const names = ["blockStateCalls", "traceTransfers", "validation", "returnFullTransactions"] as const;
  const { blockStateCalls, ...options } = fieldsParameter(given, "the simulation", names);
  const chain = new SimulatedChain(reader, block, options);
  for (const each of listParameter(blockStateCalls, "blockStateCalls", BLOCKS_MAX)) chain.add(each);
  return chain.json;
}

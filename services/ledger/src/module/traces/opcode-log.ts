// geth's default tracer: one entry for each opcode.
import {
  type Address,
  GAS,
  type Hex,
  OPCODES,
  type Registers,
  type TracedCall,
  type Tracer,
  toHex,
} from "@quorate/evm";
import { hexOf, packWord, quantity } from "../encoding.ts";
import type { Output } from "../output.ts";
import { gethWords } from "./failures.ts";

const NAMES = new Map(OPCODES.map(({ code, name }) => [code, name]));
const WORD_BYTES = 32;
/** The size of one 32-byte word as a hexadecimal string in JSON. */
const WORD_TEXT_BYTES = 69;

export interface OpcodeOptions {
  readonly withStack: boolean;
  readonly withStorage: boolean;
  readonly withMemory: boolean;
  readonly withReturnData: boolean;
  /** The maximum number of entries in the trace. */
  readonly limit: number;
}

/** The opcode that is being executed. Its trace entry is incomplete, because its gas cost is known only after it has run. */
interface Running {
  /** The live registers of the interpreter, which change while the opcode runs. */
  readonly registers: Registers;
  readonly code: number;
  readonly fields: { readonly pc: number; readonly op: string; readonly gas: number };
  readonly reserved: number;
  /**
   * The top value of the stack before the opcode runs. For `SLOAD` and `SSTORE`, it is the storage slot. The next field, `value`,
   * is the second value of the stack, which `SSTORE` writes.
   */
  readonly slot: bigint;
  readonly value: bigint;
}

const wordOf = (value: bigint): Hex => hexOf(packWord(value));

export class OpcodeLog implements Tracer {
  readonly entries: string[] = [];
  readonly #output: Output;
  readonly #options: OpcodeOptions;
  /** The slots that each contract has read or written so far. */
  readonly #storage = new Map<Address, Record<Hex, Hex>>();
  #running: Running | undefined;

  constructor(output: Output, options: OpcodeOptions) {
    this.#output = output;
    this.#options = options;
  }

  step(registers: Registers): void {
    this.#finish(0);
    const { limit, withMemory, withReturnData, withStack } = this.#options;
    if (this.entries.length >= limit) return;
    const { pc, gas, stack, height, memory, message, refund } = registers;
    const words = withMemory ? registers.size / WORD_BYTES : 0;
    const returned = withReturnData ? registers.returnData.length : 0;
    const reserved = WORD_TEXT_BYTES * words + 2 * returned;
    this.#output.reserve(reserved);
    const wordAt = (_: unknown, at: number): Hex => toHex(memory.subarray(WORD_BYTES * at, WORD_BYTES * (at + 1)));
    const code = message.code.bytes[pc] ?? 0;
    const fields = {
      pc,
      op: NAMES.get(code) ?? `opcode ${quantity(code)} not defined`,
      gas,
      depth: message.depth + 1,
      stack: withStack ? stack.slice(0, height).map(quantity) : undefined,
      memory: words === 0 ? undefined : Array.from({ length: words }, wordAt),
      returnData: returned === 0 ? undefined : toHex(registers.returnData),
      refund: refund === 0 ? undefined : refund,
    };
    this.#running = { registers, code, fields, reserved, slot: stack[height - 1]!, value: stack[height - 2]! };
  }

  /**
   * Called when a contract call or creation begins. Completes the trace entry of the opcode that has started it, by setting its
   * gas cost. As in geth, the cost of a call includes the gas that it passes on, but the cost of a creation does not.
   */
  enter({ type, gas }: TracedCall): void {
    this.#finish(type.startsWith("CREATE") ? gas : 0);
  }

  stop(): void {
    this.#finish(0);
  }

  #finish(passedGas: number): void {
    const running = this.#running;
    if (running === undefined) return;
    this.#running = undefined;
    const { code, fields, registers, reserved } = running;
    const { status = "success" } = registers;
    const halt = status === "success" || status === "revert" ? undefined : status;
    const entry = Object.assign(fields, {
      gasCost: halt === undefined ? fields.gas - registers.gas - passedGas : GAS[code],
      storage: halt === undefined ? this.#storageAfter(running) : undefined,
      error: halt && gethWords(halt),
    });
    this.entries.push(this.#output.json(entry, reserved));
  }

  #storageAfter({ fields: { op }, registers, slot, value }: Running): object | undefined {
    if (!this.#options.withStorage || (op !== "SLOAD" && op !== "SSTORE")) return undefined;
    const { address } = registers.message.self;
    const storage = this.#storage.get(address) ?? {};
    storage[wordOf(slot)] = wordOf(op === "SSTORE" ? value : registers.stack[registers.height - 1]!);
    this.#storage.set(address, storage);
    return storage;
  }
}

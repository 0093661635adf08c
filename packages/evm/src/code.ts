// Bytecode, with tables that are filled on first use. A host may share one `Code` between transactions, so the tables differ between
// replicas. Therefore the build does not count this file: gas pays for the size of the code, and for each operand that it pushes.
import { uncounted } from "@quorate/counters";
import { type Address, NO_BYTES, padded, toBigInt, toHex } from "./bytes.ts";

export const CODE_BYTES_MAX = 24_576;
export const initCodeBytesMax = ({
  codeBytesMax = CODE_BYTES_MAX,
}: {
  readonly codeBytesMax?: number | undefined;
}): number => 2 * codeBytesMax;
/** Followed by an address (EIP-7702). */
export const DELEGATION_PREFIX = "0xef0100";

/** For each byte of code: a place in `operands`, and half of the operand of a PUSH1. */
const TABLE_BYTES = 20;

const JUMPDEST = 0x5b;
const PUSH0 = 0x5f;
const PUSH32 = 0x7f;

export class Code {
  readonly bytes: Uint8Array;
  /** The account whose code runs instead of this one. */
  readonly delegate: Address | undefined;
  #targets: Uint8Array | undefined;
  #operands: (bigint | undefined)[] | undefined;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    const isDelegation = bytes.length === 23 && toHex(bytes.subarray(0, 3)) === DELEGATION_PREFIX;
    this.delegate = isDelegation ? toHex(bytes.subarray(3)) : undefined;
  }

  /** The heap that the tables can take. A transaction counts it for each `Code` that it holds, whether or not they are filled. */
  get tableBytes(): number {
    return TABLE_BYTES * this.bytes.length;
  }

  /** 1 at each position to which the code may jump. */
  get targets(): Uint8Array {
    if (this.#targets !== undefined) return this.#targets;
    const { bytes } = this;
    const targets = new Uint8Array(bytes.length);
    for (let at = 0; at < bytes.length; at++) {
      const opcode = bytes[at]!;
      if (opcode === JUMPDEST) targets[at] = 1;
      else if (opcode > PUSH0 && opcode <= PUSH32) at += opcode - PUSH0;
    }
    return (this.#targets = targets);
  }

  /** The values that `decodeOperand` has returned, by position. */
  get operands(): (bigint | undefined)[] {
    return (this.#operands ??= new Array(this.bytes.length + 1));
  }

  decodeOperand(at: number, length: number): bigint {
    return (this.operands[at] = uncounted(() => toBigInt(padded(this.bytes, at, length))));
  }
}

export const NO_CODE: Code = new Code(NO_BYTES);

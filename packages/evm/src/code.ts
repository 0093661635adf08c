// Bytecode, with tables that are filled on first use. A host may share one `Code` between transactions, so the tables differ between
// replicas. Therefore the build does not count this file: gas pays for the size of the code, and for each operand that it pushes.
import { uncounted } from "@quorate/counters";
import { type Address, NO_BYTES, toHex } from "./bytes.ts";
import { wordIn } from "./words.ts";

export const CODE_BYTES_MAX = 24_576;
export const initCodeBytesMax = ({
  codeBytesMax = CODE_BYTES_MAX,
}: {
  readonly codeBytesMax?: number | undefined;
}): number => 2 * codeBytesMax;
/** The prefix of an account's code that delegates to another account. An address follows the prefix (EIP-7702). */
export const DELEGATION_PREFIX = "0xef0100";

/**
 * The bytes of memory that the lookup tables of a `Code` take at most for each byte of bytecode. Every second byte can be the
 * operand of a PUSH1, which is cached as a bigint.
 */
const TABLE_BYTES = 20;

const JUMPDEST = 0x5b;
const PUSH0 = 0x5f;
const PUSH32 = 0x7f;

export class Code {
  readonly bytes: Uint8Array;
  /** If this code is a delegation (EIP-7702), the address of the account whose code runs instead. Otherwise undefined. */
  readonly delegate: Address | undefined;
  #targets: Uint8Array | undefined;
  #operands: (bigint | undefined)[] | undefined;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    const isDelegation = bytes.length === 23 && toHex(bytes.subarray(0, 3)) === DELEGATION_PREFIX;
    this.delegate = isDelegation ? toHex(bytes.subarray(3)) : undefined;
  }

  /**
   * The maximum heap memory, in bytes, of the tables of jump destinations and PUSH operands that are built for this bytecode on
   * first use. A transaction is charged this amount for each `Code` that it holds, whether or not the tables are filled yet.
   */
  get tableBytes(): number {
    return TABLE_BYTES * this.bytes.length;
  }

  /** The table of valid jump destinations: 1 at each position to which the code may jump. */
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

  /**
   * The cache of the decoded operands of PUSH instructions, indexed by half their position in the bytecode, because two
   * operands are at least two bytes apart. `decodeOperand` fills it.
   */
  get operands(): (bigint | undefined)[] {
    return (this.#operands ??= new Array((this.bytes.length >> 1) + 1));
  }

  decodeOperand(at: number, length: number): bigint {
    return (this.operands[at >> 1] = uncounted(() => wordIn(this.bytes, at, length)));
  }
}

export const NO_CODE: Code = new Code(NO_BYTES);

// The opcodes, with their fixed gas and their use of the stack.

/**
 * A row of the opcode table. It describes the opcodes in `names`, whose codes are consecutive from `first`. `work` is the running
 * time of each of them, in units of the time that a simple opcode takes per unit of gas. It defaults to `gas`.
 */
type Row = readonly [first: number, names: string, gas: number, pops: number, pushes: number, work?: number];

const STACK_MAX = 1024;

const series = (count: number, row: (index: number) => Row): Row[] => Array.from({ length: count }, (_, at) => row(at));

const ROWS: readonly Row[] = [
  [0x00, "STOP", 0, 0, 0],
  [0x01, "ADD", 3, 2, 1],
  [0x02, "MUL", 5, 2, 1, 7],
  [0x03, "SUB", 3, 2, 1],
  [0x04, "DIV SDIV MOD SMOD", 5, 2, 1, 13],
  [0x08, "ADDMOD MULMOD", 8, 3, 1, 18],
  [0x0a, "EXP", 10, 2, 1],
  [0x0b, "SIGNEXTEND", 5, 2, 1],
  [0x10, "LT GT", 3, 2, 1],
  [0x12, "SLT SGT", 3, 2, 1, 6],
  [0x14, "EQ", 3, 2, 1],
  [0x15, "ISZERO", 3, 1, 1],
  [0x16, "AND OR XOR", 3, 2, 1],
  [0x19, "NOT", 3, 1, 1],
  [0x1a, "BYTE SHL SHR SAR", 3, 2, 1, 6],
  [0x1e, "CLZ", 5, 1, 1, 24],
  [0x20, "KECCAK256", 30, 2, 1],
  [0x30, "ADDRESS", 2, 0, 1],
  [0x31, "BALANCE", 0, 1, 1, 24],
  [0x32, "ORIGIN CALLER CALLVALUE", 2, 0, 1],
  [0x35, "CALLDATALOAD", 3, 1, 1, 12],
  [0x36, "CALLDATASIZE", 2, 0, 1],
  [0x37, "CALLDATACOPY", 3, 3, 0, 12],
  [0x38, "CODESIZE", 2, 0, 1],
  [0x39, "CODECOPY", 3, 3, 0, 12],
  [0x3a, "GASPRICE", 2, 0, 1],
  [0x3b, "EXTCODESIZE", 0, 1, 1, 24],
  [0x3c, "EXTCODECOPY", 0, 4, 0, 36],
  [0x3d, "RETURNDATASIZE", 2, 0, 1],
  [0x3e, "RETURNDATACOPY", 3, 3, 0, 12],
  [0x3f, "EXTCODEHASH", 0, 1, 1, 36],
  [0x40, "BLOCKHASH", 20, 1, 1, 192],
  [0x41, "COINBASE", 2, 0, 1, 12],
  [0x42, "TIMESTAMP NUMBER PREVRANDAO GASLIMIT CHAINID", 2, 0, 1],
  [0x47, "SELFBALANCE", 5, 0, 1],
  [0x48, "BASEFEE", 2, 0, 1],
  [0x49, "BLOBHASH", 3, 1, 1],
  [0x4a, "BLOBBASEFEE", 2, 0, 1],
  [0x50, "POP", 2, 1, 0, 1],
  [0x51, "MLOAD", 3, 1, 1, 6],
  [0x52, "MSTORE MSTORE8", 3, 2, 0, 6],
  [0x54, "SLOAD", 0, 1, 1, 24],
  [0x55, "SSTORE", 0, 2, 0, 36],
  [0x56, "JUMP", 8, 1, 0, 1],
  [0x57, "JUMPI", 10, 2, 0, 2],
  [0x58, "PC MSIZE GAS", 2, 0, 1],
  [0x5b, "JUMPDEST", 1, 0, 0],
  [0x5c, "TLOAD", 100, 1, 1, 36],
  [0x5d, "TSTORE", 100, 2, 0, 48],
  [0x5e, "MCOPY", 3, 3, 0, 12],
  [0x5f, "PUSH0", 2, 0, 1],
  ...series(32, (at) => [0x60 + at, `PUSH${at + 1}`, 3, 0, 1]),
  ...series(16, (at) => [0x80 + at, `DUP${at + 1}`, 3, at + 1, at + 2, 1]),
  ...series(16, (at) => [0x90 + at, `SWAP${at + 1}`, 3, at + 2, at + 2, 1]),
  ...series(5, (at) => [0xa0 + at, `LOG${at}`, 375 * (at + 1), at + 2, 0, 60]),
  [0xf0, "CREATE", 32_000, 3, 1, 600],
  [0xf1, "CALL CALLCODE", 0, 7, 1, 96],
  [0xf3, "RETURN", 0, 2, 0],
  [0xf4, "DELEGATECALL", 0, 6, 1, 96],
  [0xf5, "CREATE2", 32_000, 4, 1, 600],
  [0xfa, "STATICCALL", 0, 6, 1, 96],
  [0xfd, "REVERT", 0, 2, 0],
  [0xfe, "INVALID", 0, 0, 0],
  [0xff, "SELFDESTRUCT", 5000, 1, 0, 60],
];

export interface Opcode {
  readonly name: string;
  readonly code: number;
  readonly gas: number;
  readonly pops: number;
  readonly pushes: number;
  readonly work: number;
}

export const OPCODES: readonly Opcode[] = ROWS.flatMap(([first, names, gas, pops, pushes, work = gas]) =>
  names.split(" ").map((name, at) => ({ name, code: first + at, gas, pops, pushes, work })),
);

function column(value: (opcode: Opcode) => number, otherwise = 0): Int32Array {
  const values = new Int32Array(256).fill(otherwise);
  for (const opcode of OPCODES) values[opcode.code] = value(opcode);
  return values;
}

export const GAS: Int32Array = column(({ gas }) => gas);
export const WORK: Int32Array = column(({ work }) => work);
export const HEIGHT_MIN: Int32Array = column(({ pops }) => pops);
export const HEIGHT_MAX: Int32Array = column(({ pops, pushes }) => STACK_MAX + pops - pushes, STACK_MAX);

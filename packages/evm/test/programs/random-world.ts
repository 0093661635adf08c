// Random contracts and transactions. Programs consist of statements that leave the stack as it was, so most of them succeed.
import { type Input, RLP } from "@ethereumjs/rlp";
import { secp256k1 } from "@noble/curves/secp256k1.js";
import { toAddress } from "../../src/bytes.ts";
import { type Address, fromBigInt, keccak, toBigInt, toHex, typed } from "../../src/index.ts";
import { OPCODES, type Opcode } from "../../src/opcodes.ts";
import type { Chance } from "../chance.ts";
import { MemoryState } from "../memory-state.ts";
import { PRECOMPILE_INPUTS } from "../precompile-inputs.ts";

const USERS = [1n, 2n, 3n].map((secret) => {
  const key = fromBigInt(secret);
  return { key, address: toHex(keccak(secp256k1.getPublicKey(key, false).subarray(1)).subarray(12)) };
});
const CONTRACTS = [0, 1, 2, 3, 4].map((at) => toAddress(0xc0de00n + BigInt(at)));
/** The address of a helper contract. It calls the precompile whose address is the transaction's value, and logs the result. */
const RELAY = toAddress(0xc0deffn);
const ADDRESSES = [
  ...CONTRACTS,
  ...CONTRACTS,
  ...USERS.map(({ address }) => address),
  ...[2n, 4n, 0xdeadn].map(toAddress),
];

const CODES = new Map(OPCODES.map(({ name, code }) => [name, code]));
const ops = (names: string): number[] => names.split(" ").map((name) => CODES.get(name)!);
const ENDS = /^(STOP|RETURN|REVERT|INVALID|SELFDESTRUCT)$/;
const STATEMENTS = OPCODES.filter(({ name }) => !ENDS.test(name));
const STATEFUL = OPCODES.filter(({ name }) => /^(.STORE|.LOAD|\w*CALL|CALLCODE|CREATE2?)$/.test(name));

/**
 * The kinds of operands that the generator of random programs pushes for each opcode. Each entry has a pattern for the names of
 * opcodes, and one letter for each operand, from the top of the stack: address (a), gas (g), storage key (k), memory offset or
 * length (m), value (v) and zero (z). Other operands are random 256-bit words.
 */
const OPERANDS: readonly (readonly [RegExp, string])[] = [
  [/^(CALL|CALLCODE)$/, "gavmmmm"],
  [/^(DELEGATE|STATIC)CALL$/, "gammmm"],
  [/^(BALANCE|EXTCODE|SELFDESTRUCT)/, "ammm"],
  [/^RETURNDATACOPY/, "mzv"],
  [/COPY$/, "mmm"],
  [/^(KECCAK|LOG|RETURN$|REVERT)/, "mm"],
  [/^(MLOAD|MSTORE|CALLDATALOAD|BLOCKHASH)/, "m"],
  [/^[ST](LOAD|STORE)/, "kv"],
];

function push(value: bigint | number, length = Math.ceil(value.toString(16).length / 2)): number[] {
  return [0x5f + length, ...fromBigInt(BigInt(value), length)];
}

export class RandomWorld {
  readonly state = new MemoryState();
  readonly #chance: Chance;

  constructor(chance: Chance) {
    this.#chance = chance;
    for (const { address } of USERS) this.state.put(address, { balance: 10n ** 18n });
    for (const address of CONTRACTS) {
      this.state.put(address, {
        nonce: 1n,
        balance: BigInt(chance.below(50)),
        code: Uint8Array.from(this.#program(14, 2)),
      });
      this.state.putSlot(address, BigInt(chance.below(3)), 1n);
    }
    const relay = ops(
      "CALLDATASIZE PUSH0 PUSH0 CALLDATACOPY PUSH0 PUSH0 CALLDATASIZE PUSH0 CALLVALUE GAS STATICCALL " +
        "RETURNDATASIZE PUSH0 PUSH0 RETURNDATACOPY RETURNDATASIZE PUSH0 LOG1",
    );
    this.state.put(RELAY, { nonce: 1n, code: Uint8Array.from(relay) });
  }

  /**
   * Returns a random encoded transaction. If its signature is a placeholder, `from` names the sender; if the signature is real,
   * `from` is undefined.
   */
  transaction(isAlwaysSigned = false): { readonly raw: Uint8Array; readonly from: Address | undefined } {
    const chance = this.#chance;
    const { address, key } = chance.pick(USERS);
    const { to, value, data } = this.#call();
    const type = to !== "0x" && chance.once(25) ? 4 : chance.below(3);
    const nonce = this.#nonce(address) + (chance.once(60) ? 1n : 0n);
    const fees = type < 2 ? [6 + chance.below(50)] : [chance.below(9), 7 + chance.below(50)];
    const gas = chance.once(12) ? 21_000 + chance.below(60_000) : 400_000;
    const fields: Input[] = [...(type === 0 ? [] : [1]), nonce, ...fees, gas, to, value, data];
    if (type > 0)
      fields.push(chance.some(2, () => [chance.pick(ADDRESSES), chance.some(2, () => fromBigInt(this.#operand("k")))]));
    if (type === 4) fields.push([this.#authorization(), ...chance.some(1, () => this.#authorization())]);
    const isSigned = isAlwaysSigned || chance.once(50);
    const message = typed(type, RLP.encode(type === 0 ? [...fields, 1, 0, 0] : fields));
    const [parity, r, s] = isSigned ? sign(message, key) : [0, 1n, 1n];
    const raw = typed(type, RLP.encode([...fields, type === 0 ? 37 + parity : parity, r, s]));
    return { raw, from: isSigned ? undefined : address };
  }

  /** A transaction that calls a precompile. */
  precompileCall(address: number, data: Uint8Array): { readonly raw: Uint8Array; readonly from: Address } {
    const from = USERS[0]!.address;
    return { raw: RLP.encode([this.#nonce(from), 7, 5_000_000, RELAY, address, data, 37, 1, 1]), from };
  }

  #nonce(address: Address): bigint {
    return this.state.account(address)?.nonce ?? 0n;
  }

  #call(): { to: string; value: bigint; data: Uint8Array } {
    const chance = this.#chance;
    const value = this.#operand("v");
    if (chance.once(8)) return { to: "0x", value, data: Uint8Array.from(this.#initCode(2)) };
    if (!chance.once(25))
      return { to: chance.pick(ADDRESSES), value, data: chance.bytes(chance.pick([0, 4, 68, 68, 900])) };
    const [address, input] = chance.pick(Object.entries(PRECOMPILE_INPUTS));
    const data = input(chance);
    if (chance.once(4)) data[chance.below(data.length + 1)]! ^= 1 << chance.below(8);
    return {
      to: RELAY,
      value: BigInt(address),
      data: chance.once(8) ? data.subarray(0, chance.below(data.length + 1)) : data,
    };
  }

  #authorization(): Input {
    const chance = this.#chance;
    const { address, key } = chance.pick(USERS);
    const fields = [
      chance.pick([0, 1, 1, 2]),
      chance.pick([...ADDRESSES, toAddress(0n)]),
      this.#nonce(address) + BigInt(chance.below(2)),
    ];
    return [...fields, ...sign(typed(5, RLP.encode(fields)), chance.once(5) ? chance.bytes(32) : key)];
  }

  #operand(kind: string | undefined): bigint {
    const chance = this.#chance;
    if (kind === "g") return chance.pick([0n, 2300n, 30_000n, 30_000n, 100_000n]);
    if (kind === "a") return BigInt(chance.pick(ADDRESSES));
    if (kind === undefined || chance.once(200)) return chance.word();
    if (kind === "m") return BigInt(chance.pick([0, 0, 1, 31, 32, 64, chance.below(400)]));
    return kind === "z" ? 0n : BigInt(chance.pick([0, 0, 0, 1, 2]));
  }

  #apply({ name, code, pops }: Opcode): number[] {
    const kinds = OPERANDS.find(([pattern]) => pattern.test(name))?.[1] ?? "";
    const operands = Array.from({ length: pops }, (_, at) => push(this.#operand(kinds[at])));
    return [...operands.reverse().flat(), code, ...this.#chance.bytes(Number(/^PUSH(\d+)/.exec(name)?.[1] ?? 0))];
  }

  /**
   * Returns random EVM bytecode. The code adds the result of each operation to a sum at the bottom of the stack, and finally logs
   * the sum, so that a wrong result shows in the log. `depth` limits nested contract creations.
   */
  #program(length: number, depth: number): number[] {
    const chance = this.#chance;
    const code = ops("PUSH0");
    for (let count = chance.below(length); count > 0; count--) {
      const opcode = chance.pick(chance.once(3) ? STATEFUL : STATEMENTS);
      if (opcode.name.startsWith("CREATE")) code.push(...this.#create(opcode, depth));
      else if (opcode.name === "JUMP" || opcode.name === "JUMPI") {
        const condition = opcode.name === "JUMPI" ? push(this.#operand("v")) : [];
        const target = code.length + condition.length + 5 + (chance.once(30) ? 1 : 0);
        code.push(...condition, ...push(target, 2), opcode.code, ...ops("NOT JUMPDEST"));
      } else code.push(...this.#apply(opcode));
      for (let result = 0; result < opcode.pushes; result++) code.push(...ops("DUP1 ADD ADD"));
    }
    code.push(...ops(chance.once(4) ? "PUSH0 MSTORE" : "MSIZE PUSH0 LOG1"));
    const end = chance.once(3) ? chance.pick(OPCODES.filter(({ name }) => ENDS.test(name))) : undefined;
    return [...code, ...(end === undefined ? [] : this.#apply(end))];
  }

  #create({ name, code }: Opcode, depth: number): number[] {
    const init = depth === 0 ? [] : this.#initCode(depth - 1);
    const salt = name === "CREATE2" ? push(this.#operand("k")) : [];
    return [...toMemory(init), ...salt, ...push(init.length), ...push(0), ...push(this.#operand("v")), code];
  }

  #initCode(depth: number): number[] {
    if (this.#chance.once(2)) return this.#program(6, depth);
    const runtime = this.#chance.once(10) ? [0xef, 0] : this.#program(3, 0);
    return [...toMemory(runtime), ...push(runtime.length), ...ops("PUSH0 RETURN")];
  }
}

function toMemory(bytes: readonly number[]): number[] {
  return Array.from({ length: Math.ceil(bytes.length / 32) }, (_, at) => {
    const word = Array.from({ length: 32 }, (_, index) => bytes[32 * at + index] ?? 0);
    return [...ops("PUSH32"), ...word, ...push(32 * at), ...ops("MSTORE")];
  }).flat();
}

function sign(message: Uint8Array, key: Uint8Array): readonly [parity: number, r: bigint, s: bigint] {
  const bytes = secp256k1.sign(keccak(message), key, { prehash: false, format: "recovered" });
  return [bytes[0]!, toBigInt(bytes.subarray(1, 33)), toBigInt(bytes.subarray(33))];
}

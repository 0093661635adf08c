// Transactions with which a Byzantine member tries to get the most work for its steps.
import { createdAddress, OPCODES, toHex } from "@quorate/evm";
import { type ByteString, byteString, bytesOf, MemoryStore, printReply } from "@quorate/machine";
import { clusterOf } from "@quorate/test-kit/driver";
import { type Fields, word } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const CODE_BYTES = 24_576;
/** The steps of a member's burst, to which the load of a command refers. */
const BURST_STEPS = 500_000;
const GAS = 2 ** 24;
const LOOP_GAS = 1_000_000;
/** Calls each address in its input. */
const CALL_ALL = "5f5b5f5f5f5f84355afa50602001803611600157";
const REVERT = "5f5ffd";

const hex = (number: number): string => number.toString(16).padStart(4, "0");

/** Returns a new string for each read, as a disk does. V8 would otherwise remember its hash. */
class CopyingStore extends MemoryStore {
  override get(key: ByteString): ByteString | undefined {
    const value = super.get(key);
    return value && byteString(bytesOf(value));
  }
}

/** A ledger in Byzantine mode that adds up the steps of its member. */
export class MeteredLedger extends LedgerDriver {
  steps = 0;

  constructor(store: MemoryStore = new CopyingStore(), time = 1_000_000) {
    super({}, { cluster: clusterOf(4, 1), store, time });
    this.alice.nonce = Number(this.rpc("eth_getTransactionCount", this.alice.address));
    this.machine.observer.timer = {
      now: () => 0,
      timed: ({ load = 0 }) => void (this.steps += Math.round(load * BURST_STEPS)),
    };
  }

  /** Returns a function that sends a transaction, and returns its steps. If `isUndone`, the transaction must fail. */
  prepare(fields: Fields, isUndone = false): () => number {
    const { raw } = this.alice.sign({ gas: GAS, ...fields });
    if (isUndone) this.alice.nonce--;
    return () => {
      const before = this.steps;
      this.time += 10_000;
      const reply = this.run("ETH.SEND", raw, ...(isUndone ? ["NOFAIL"] : []));
      if ((reply.kind === "array") === isUndone) throw new Error(`unexpected reply: ${printReply(reply)}`);
      return this.steps - before;
    };
  }

  deploy(code: string): string {
    this.prepare({ data: `0x61${hex(code.length / 2)}80600a5f395ff3${code}` })();
    return createdAddress(this.alice.address, BigInt(this.alice.nonce - 1));
  }

  /** Deploys contracts that begin with `start`, repeat `fill`, and differ only in their last bytes. */
  deployMany(count: number, start: string, fill: string, bytes = CODE_BYTES): readonly string[] {
    const body = start + fill.repeat(Math.floor((2 * bytes - 6 - start.length) / fill.length));
    const addresses = Array.from({ length: count }, () => this.deploy(`${body}00${hex(this.alice.nonce)}`));
    this.machine.flush();
    return addresses;
  }

  /** Returns a function that prepares a transaction which calls all given addresses. */
  caller(isUndone = false): (addresses: readonly string[]) => () => number {
    const to = this.deploy(CALL_ALL + (isUndone ? REVERT : ""));
    return (addresses) =>
      this.prepare({ to, data: `0x${addresses.map((address) => word(address).slice(2)).join("")}` }, isUndone);
  }
}

/** Sets up an attack. The result prepares the transactions of one round. */
export type Attack = (ledger: MeteredLedger) => () => readonly (() => number)[];

/** Pushes a small number, one of 128 bits, and two of 256 bits, of which the upper one is negative. */
const OPERANDS = `6003${"6f".padEnd(34, "d7")}${"7f".padEnd(66, "6b")}${"7f".padEnd(66, "9d")}`;
const LONG_NEGATIVE = 0;
const LONG = 1;
const MEDIUM = 2;
const SMALL = 3;
const LOOP_AT = OPERANDS.length / 2;

/** Repeats `part`, which gets its position in the code, until the gas is used up. */
const loop =
  (part: (at: number) => string): Attack =>
  (ledger) => {
    let code = `${OPERANDS}5b`;
    for (let left = 50; left > 0; left--) code += part(code.length / 2);
    const to = ledger.deploy(`${code}61${hex(LOOP_AT)}56`);
    return () => [ledger.prepare({ to, gas: LOOP_GAS })];
  };

/** Returns a loop for each arithmetic opcode, which copies these operands with the cheapest opcodes. The last one is on top. */
function arithmetic(title: string, operands: readonly number[]): readonly (readonly [string, Attack])[] {
  return OPCODES.filter(({ code }) => code > 0 && code < 0x20).map(({ code, name, pops }) => {
    const copies = operands.slice(-pops).map((depth, at) => 0x80 + depth + at);
    return [`${name} of ${title}`, loop(() => toHex(Uint8Array.of(...copies, code, 0x50)).slice(2))];
  });
}

export const OPCODE_ATTACKS: Readonly<Record<string, Attack>> = {
  "DUP, POP": loop(() => "8050"),
  SWAP: loop(() => "90"),
  JUMP: loop((at) => `61${hex(at + 4)}565b`),
  JUMPI: loop((at) => `8061${hex(at + 5)}575b`),
  "MSTORE, MLOAD": loop(() => "808452835150"),
  CALLDATALOAD: loop(() => "833550"),
  "KECCAK256 of 3 bytes": loop(() => "83842050"),
  "KECCAK256 of 4 kB": loop(() => "6110005f2050"),
  ...Object.fromEntries([
    ...arithmetic("long words", [LONG, LONG, LONG_NEGATIVE]),
    ...arithmetic("a long and a medium word", [MEDIUM, MEDIUM, LONG_NEGATIVE]),
    ...arithmetic("a small and a long word", [LONG, LONG_NEGATIVE, SMALL]),
  ]),
};

/** The ways to use code that begins with `start`, and continues with `fill`. */
export function codeAttacks(start: string, fill: string): Readonly<Record<string, Attack>> {
  const repeated =
    (count: number, bytes?: number): Attack =>
    (ledger) => {
      const call = ledger.caller();
      const addresses = ledger.deployMany(count, start, fill, bytes);
      return () => [call(addresses)];
    };
  return {
    listed: repeated(21),
    // V8 hashes strings only up to this length.
    "listed, 16 kB": repeated(32, 16_383),
    "more than the list holds": repeated(43),
    "more than the cache holds": repeated(100),
    "listed, but evicted by undone commands"(ledger) {
      const call = ledger.caller();
      const callUndone = ledger.caller(true);
      const listed = ledger.deployMany(21, start, fill);
      const others = ledger.deployMany(65, start, fill);
      return () => [call(listed), callUndone(others)];
    },
  };
}

// The opcodes that reach other accounts. They only prepare a message; `messages.ts` runs it.
import { RLP } from "@ethereumjs/rlp";
import { concatBytes } from "@noble/hashes/utils.js";
import { allocate } from "@quorate/counters";
import { type Address, fromBigInt, fromHex, keccak, NO_BYTES, toAddress, toHex, wordsIn } from "./bytes.ts";
import { Code, initCodeBytesMax } from "./code.ts";
import { type Frame, type Message, tracedCall } from "./frame.ts";
import type { Refusal } from "./host.ts";
import { CODE_BYTES_PER_STEP, type OpenAccount } from "./journal.ts";
import { precompileAt } from "./precompiles/index.ts";

export const WARM_GAS = 100;
export const COLD_SLOT_GAS = 2100;
export const NONCE_MAX: bigint = 2n ** 64n - 1n;
const COLD_ACCOUNT_GAS = 2600;
const NEW_ACCOUNT_GAS = 25_000;
const VALUE_GAS = 9000;
const STIPEND = 2300;
const DEPTH_MAX = 1024;

/** Loads an account, charges the gas for a warm or cold access, and marks the account as warm (EIP-2929). */
export function access(frame: Frame, address: Address, warmGas: number = WARM_GAS): OpenAccount {
  const { journal, usesCancun } = frame.environment;
  const account = journal.account(address);
  frame.charge(account.isWarm || precompileAt(address, usesCancun) !== undefined ? warmGas : COLD_ACCOUNT_GAS);
  journal.set(account, "isWarm", true);
  return account;
}

/**
 * Deducts the gas for a nested contract call from the caller's call frame, and returns the amount. It is less than `wanted` if
 * necessary, because the caller keeps at least a 64th of its gas (EIP-150).
 */
function takeGas(frame: Frame, wanted: number): number {
  const gas = Math.min(wanted, frame.gas - Math.floor(frame.gas / 64));
  frame.gas -= gas;
  return gas;
}

function refuse(frame: Frame, message: Message, refusal: Refusal): undefined {
  const { tracer } = frame.environment;
  tracer?.enter?.(tracedCall(message));
  tracer?.exit?.(refusal, message.gas, NO_BYTES);
  frame.gas += message.gas;
  return frame.push(0n);
}

export function call(frame: Frame, type: "CALL" | "CALLCODE" | "DELEGATECALL" | "STATICCALL"): Message | undefined {
  const { journal } = frame.environment;
  const { caller, self, depth, isStatic } = frame.message;
  const wanted = frame.popNumber();
  const address = toAddress(frame.pop());
  const value = type === "CALL" || type === "CALLCODE" ? frame.pop() : 0n;
  const inputAt = frame.popNumber();
  const inputLength = frame.popNumber();
  frame.expand(inputAt, inputLength);
  frame.returnArea = frame.popArea();
  const target = access(frame, address);
  let code = journal.code(target);
  if (code.delegate !== undefined) code = journal.code(access(frame, code.delegate));
  if (value > 0n) {
    if (type === "CALL") frame.checkWritable();
    frame.charge(VALUE_GAS + (type === "CALL" && target.isEmpty ? NEW_ACCOUNT_GAS : 0));
  }
  const stipend = value > 0n ? STIPEND : 0;
  frame.returnData = NO_BYTES;
  const changesSelf = type === "CALL" || type === "STATICCALL";
  const message = {
    type,
    caller: type === "DELEGATECALL" ? caller : self,
    self: changesSelf ? target : self,
    target,
    code,
    input: frame.area(inputAt, inputLength),
    value: type === "DELEGATECALL" ? frame.message.value : value,
    movesValue: changesSelf,
    isStatic: isStatic || type === "STATICCALL",
    depth: depth + 1,
    gas: takeGas(frame, wanted) + stipend,
  };
  if (depth === DEPTH_MAX) return refuse(frame, message, "call-depth");
  return self.balance < value ? refuse(frame, message, "insufficient-balance") : message;
}

export function create(frame: Frame, hasSalt: boolean): Message | undefined {
  const { journal, meter } = frame.environment;
  const { self, depth } = frame.message;
  frame.checkWritable();
  const value = frame.pop();
  const code = frame.popArea();
  const salt = hasSalt ? frame.pop() : undefined;
  if (code.length > initCodeBytesMax(frame.environment.block)) return frame.end("code-too-large");
  frame.charge((hasSalt ? 8 : 2) * wordsIn(code.length));
  meter.spend((2 * code.length) / CODE_BYTES_PER_STEP);
  frame.returnData = NO_BYTES;
  const created = journal.account(
    salt === undefined ? createdAddress(self.address, self.nonce) : saltedAddress(self.address, salt, code),
  );
  const message: Message = {
    type: hasSalt ? "CREATE2" : "CREATE",
    caller: self,
    self: created,
    target: created,
    code: new Code(code),
    input: NO_BYTES,
    value,
    movesValue: true,
    isStatic: false,
    depth: depth + 1,
    gas: takeGas(frame, frame.gas),
  };
  if (depth === DEPTH_MAX) return refuse(frame, message, "call-depth");
  if (self.balance < value) return refuse(frame, message, "insufficient-balance");
  if (self.nonce === NONCE_MAX) return refuse(frame, message, "nonce-overflow");
  allocate(message.code.tableBytes);
  journal.set(self, "nonce", self.nonce + 1n);
  journal.set(created, "isWarm", true);
  return message;
}

/** Returns the address of the contract that a transaction or CREATE creates. */
export function createdAddress(creator: Address, nonce: bigint): Address {
  return toHex(keccak(RLP.encode([creator, nonce])).subarray(12));
}

function saltedAddress(creator: Address, salt: bigint, code: Uint8Array): Address {
  return toHex(keccak(concatBytes(Uint8Array.of(0xff), fromHex(creator), fromBigInt(salt), keccak(code))).subarray(12));
}

/**
 * Executes SELFDESTRUCT, which transfers the balance. It removes the account only if this transaction has created the account
 * (EIP-6780).
 */
export function selfDestruct(frame: Frame): undefined {
  const { journal, tracer } = frame.environment;
  const { self } = frame.message;
  frame.checkWritable();
  const heir = access(frame, toAddress(frame.pop()), 0);
  if (self.balance > 0n && heir.isEmpty) frame.charge(NEW_ACCOUNT_GAS);
  const from = self.address;
  const to = heir.address;
  tracer?.enter?.({ type: "SELFDESTRUCT", from, to, value: self.balance, gas: 0, input: NO_BYTES });
  tracer?.exit?.("success", 0, NO_BYTES);
  journal.transfer(self, heir, self.balance);
  if (self.isCreated) {
    journal.set(self, "balance", 0n);
    journal.set(self, "isDestroyed", true);
  }
  frame.end("success");
}

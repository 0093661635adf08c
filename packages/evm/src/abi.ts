// Solidity's encoding of calls and results, for the project's own contracts. A type is written as in a signature, without spaces:
// `(address,uint32)[]`. Numbers are decoded as bigints, tuples as arrays, and bytes in hexadecimal.
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import { fromBigInt, fromHex, type Hex, keccak, padded, toAddress, toBigInt, toHex, wordsIn } from "./bytes.ts";

export type AbiValue = bigint | number | boolean | string | readonly AbiValue[];

// Node.js and browsers both have `TextDecoder`, but this package includes the type declarations of neither.
declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

const WORD = 32;
const word = (value: AbiValue): Uint8Array => fromBigInt(BigInt(value as string));
const isDynamic = (type: string): boolean => /\[\]|string|bytes\b/.test(type);

/** Splits a tuple type into the types of its components. */
function partsOf(tuple: string): string[] {
  const parts = [""];
  let depth = 0;
  for (const character of tuple.slice(1, -1)) {
    depth += character === "(" ? 1 : character === ")" ? -1 : 0;
    if (character === "," && depth === 0) parts.push("");
    else parts[parts.length - 1] += character;
  }
  return tuple === "()" ? [] : parts;
}

const headBytes = (type: string): number =>
  isDynamic(type) || !type.startsWith("(") ? WORD : partsOf(type).reduce((sum, part) => sum + headBytes(part), 0);

export function encodeAbi(type: string, value: AbiValue): Uint8Array {
  const items = value as readonly AbiValue[];
  if (type.endsWith("[]"))
    return concatBytes(word(items.length), encodeAll(new Array(items.length).fill(type.slice(0, -2)), items));
  if (type.startsWith("(")) return encodeAll(partsOf(type), items);
  if (!isDynamic(type)) return word(value);
  const bytes = type === "string" ? utf8ToBytes(value as string) : fromHex(value as string);
  return concatBytes(word(bytes.length), padded(bytes, 0, WORD * wordsIn(bytes.length)));
}

function encodeAll(types: readonly string[], values: readonly AbiValue[]): Uint8Array {
  const tails: Uint8Array[] = [];
  let end = types.reduce((sum, type) => sum + headBytes(type), 0);
  const heads = types.map((type, at) => {
    const bytes = encodeAbi(type, values[at]!);
    if (!isDynamic(type)) return bytes;
    tails.push(bytes);
    end += bytes.length;
    return word(end - bytes.length);
  });
  return concatBytes(...heads, ...tails);
}

/** Decodes ABI-encoded bytes as a value of `type`. Throws a `RangeError` if the bytes are truncated. */
export function decodeAbi<Value = AbiValue>(type: string, bytes: Uint8Array): Value {
  return decode(type, bytes) as Value;
}

function decode(type: string, bytes: Uint8Array): AbiValue {
  if (type.startsWith("(") && type.endsWith(")")) return decodeAll(partsOf(type), bytes);
  const first = toBigInt(bytes.subarray(0, WORD));
  const rest = bytes.subarray(WORD);
  if (bytes.length < WORD || (isDynamic(type) && first > rest.length)) throw new RangeError(`${type} is incomplete`);
  if (type.endsWith("[]")) return decodeAll(new Array(Number(first)).fill(type.slice(0, -2)), rest);
  if (type === "string") return new TextDecoder().decode(rest.subarray(0, Number(first)));
  if (type === "bytes") return toHex(rest.subarray(0, Number(first)));
  if (type === "bytes32") return toHex(bytes.subarray(0, WORD));
  return type === "address" ? toAddress(first) : type === "bool" ? first !== 0n : first;
}

function decodeAll(types: readonly string[], bytes: Uint8Array): AbiValue[] {
  let at = 0;
  return types.map((type) => {
    const head = bytes.subarray(at);
    at += headBytes(type);
    return decode(type, isDynamic(type) ? bytes.subarray(Number(decode("uint256", head))) : head);
  });
}

/**
 * Returns the Keccak hash of a Solidity signature. The hash is the first topic of an event, and its first four bytes are the
 * selector of a function or an error.
 */
export const hashSignature = (signature: string): Hex => toHex(keccak(utf8ToBytes(signature)));

/** Encodes a contract call: the selector, followed by the arguments. `signature` has the form `name(types)`. */
export function encodeCall(signature: string, values: readonly AbiValue[] = []): Uint8Array {
  const selector = fromHex(hashSignature(signature)).subarray(0, 4);
  return concatBytes(selector, encodeAbi(signature.slice(signature.indexOf("(")), values));
}

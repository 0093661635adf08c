// Reads the parameters of JSON-RPC. `name` appears in the error message.
import type { Address, Hex } from "@quorate/evm";
import { type ByteString, shown } from "@quorate/machine";
import { packHex } from "./encoding.ts";
import { errors } from "./errors.ts";

export const BLOCK_NUMBER_MAX: bigint = 2n ** 47n;

function hexParameter(value: unknown, name: string, pattern: RegExp, expected: string): Hex {
  if (typeof value !== "string" || !pattern.test(value)) throw errors.invalidArgument(`${name} must be ${expected}`);
  return value.toLowerCase() as Hex;
}

export function addressParameter(value: unknown, name: string): Address {
  return hexParameter(value, name, /^0x[\da-f]{40}$/i, "20 bytes in hexadecimal, with 0x");
}

export function hashParameter(value: unknown, name: string): ByteString {
  return packHex(hexParameter(value, name, /^0x[\da-f]{64}$/i, "32 bytes in hexadecimal, with 0x"));
}

export function quantityParameter(value: unknown, name: string): bigint {
  if (Number.isSafeInteger(value) && (value as number) >= 0) return BigInt(value as number);
  return BigInt(hexParameter(value, name, /^0x[\da-f]{1,64}$/i, "a number in hexadecimal, with 0x"));
}

export function boundedParameter(value: unknown, name: string, most: bigint | undefined): bigint {
  const number = quantityParameter(value, name);
  if (most !== undefined && number > most) throw errors.invalidArgument(`${name} must be at most ${most}`);
  return number;
}

export function dataParameter(value: unknown, name: string): Hex {
  const isEven = typeof value === "string" && value.length % 2 === 0;
  return hexParameter(isEven ? value : undefined, name, /^0x[\da-f]*$/i, "bytes in hexadecimal, with 0x");
}

export function listParameter(value: unknown, name: string, lengthMax: number): readonly unknown[] {
  if (!Array.isArray(value) || value.length > lengthMax)
    throw errors.invalidArgument(`${name} must be an array of at most ${lengthMax} items`);
  return value;
}

export function objectParameter(value: unknown, name: string): Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw errors.invalidArgument(`${name} must be an object`);
  return value as Record<string, unknown>;
}

/**
 * Reads an object parameter, and throws if it has a field that is not in `fields`. A field with the value null counts as absent.
 */
export function fieldsParameter<const Field extends string>(
  value: unknown,
  name: string,
  fields: readonly Field[],
): Readonly<Partial<Record<Field, unknown>>> {
  const given = Object.entries(objectParameter(value, name)).filter(([, field]) => !isAbsent(field));
  for (const [field] of given)
    if (!fields.includes(field as Field)) throw errors.invalidArgument(`${shown(field)} in ${name} is not supported`);
  return Object.fromEntries(given) as Partial<Record<Field, unknown>>;
}

export function flagParameter(value: unknown, name: string): boolean {
  if (!isAbsent(value) && typeof value !== "boolean") throw errors.invalidArgument(`${name} must be true or false`);
  return value === true;
}

/**
 * Parses JSON, and returns undefined if the text is invalid. No string in the result has a character above U+00FF, so an error
 * reply, which consists of bytes, may quote these strings. The result can be nested deeply enough to overflow the stack, so never
 * pass an unchecked part of it to a recursive function such as `JSON.stringify`.
 */
export function jsonParameter(text: string): unknown {
  if (/\\u(?!00)/.test(text)) throw errors.invalidArgument("no parameter has a character above U+00FF");
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

export const isAbsent = (value: unknown): value is null | undefined => value === undefined || value === null;

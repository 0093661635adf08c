// Parsers of option values, shared by the verbs.
import { InvalidArgumentError } from "@commander-js/extra-typings";
import {
  DEFAULT_LIMITS,
  isRegion,
  type Operators,
  REGIONS,
  type RegionName,
  STEP_RATE_MAX,
  STEP_RATE_MIN,
  VALUE_BYTES_MAX,
} from "@quorate/core";
import { parseAddress } from "@quorate/server";
import { nearest } from "../../config/nearest.ts";
import { UsageError } from "./exit-code.ts";

export const JSON_HELP = "print JSON to standard output";
export const METRICS_HELP = "serve /metrics for Prometheus here";

/**
 * Parses the value of a text option. It refuses an empty value. It also refuses a value that begins with `--`, which usually
 * means that the user has left out the value, and the next flag was taken for it.
 */
export function text(value: string): string {
  if (value === "" || value.startsWith("--")) throw new InvalidArgumentError("The value is missing.");
  return value;
}

export function hostAndPort(value: string): string {
  if ((parseAddress(value)?.port ?? 0) > 0) return value;
  throw new InvalidArgumentError("Give host:port, as in 10.0.0.4:9001.");
}

export function wholeNumber(min: number, max: number): (value: string) => number {
  return (value) => {
    const number = /^\d+$/.test(value) ? Number(value) : Number.NaN;
    if (number >= min && number <= max) return number;
    throw new InvalidArgumentError(`Give a whole number from ${min} to ${max}.`);
  };
}

const VALUE_MIB_MIN = DEFAULT_LIMITS.valueBytesMax / 2 ** 20;
const VALUE_MIB_MAX = VALUE_BYTES_MAX / 2 ** 20;
export const VALUE_MIB_HELP: string = `size of the largest value, up to ${VALUE_MIB_MAX}; the limits of commands grow with it (default: ${VALUE_MIB_MIN})`;
export const valueMib: (value: string) => number = wholeNumber(VALUE_MIB_MIN, VALUE_MIB_MAX);

export const STEP_RATE_HELP: string = `Byzantine mode: steps a second of all members together; a vote can change it later (default: ${DEFAULT_LIMITS.stepsPerSecond})`;
export const stepRate: (value: string) => number = wholeNumber(STEP_RATE_MIN, STEP_RATE_MAX);

export const HEAP_MIB_HELP =
  "heap of the smallest replica, from 512; it limits the memory of a command (default: what fits this machine)";
export const heapMib: (value: string) => number = wholeNumber(1, 1_048_576);

/** Returns a parser for a comma-separated list, which parses each item with `parse`. */
export function list<Item>(parse: (value: string) => Item): (value: string) => readonly Item[] {
  return (value) => value.split(",").map((item) => parse(item.trim()));
}

/** Throws unless each given list, by the name of its option, has one value for each member. */
export function checkOneForEach(
  members: number,
  lists: Readonly<Record<string, readonly unknown[] | undefined>>,
): void {
  for (const [name, values] of Object.entries(lists))
    if (values !== undefined && values.length !== members)
      throw new UsageError(`--${name} has ${values.length} values for ${members} members: give one for each`);
}

export const REGIONS_HELP: string = `Regions:
  ${REGIONS.slice(0, 6).join(", ")},
  ${REGIONS.slice(6).join(", ")}`;

export function region(name: string): RegionName {
  if (isRegion(name)) return name;
  const near = nearest(name, REGIONS);
  const hint = near === undefined ? `use one of ${REGIONS.join(", ")}` : `did you mean ${near}?`;
  throw new UsageError(`unknown region ${JSON.stringify(name)}; ${hint}`);
}

/** Parses an operator's public key in hex. It also accepts the prefix `key:`, which public keys have in the lists of voters. */
export function operatorKey(value: string): string {
  const key = /^(?:key:)?([0-9a-f]{64})$/.exec(value)?.[1];
  if (key === undefined) throw new InvalidArgumentError("Give keys as quorate key make FILE prints them.");
  return key;
}

export function operatorsOf({
  operators: keys,
  operatorThreshold,
}: {
  readonly operators?: readonly string[] | undefined;
  readonly operatorThreshold?: number | undefined;
}): Operators | undefined {
  if (keys === undefined && operatorThreshold !== undefined)
    throw new UsageError("--operator-threshold needs --operators; name their keys");
  return keys && { keys, threshold: operatorThreshold ?? Math.floor(keys.length / 2) + 1 };
}

/** Parses the address of a ledger account, and returns it in lower case. */
export function address(value: string): `0x${string}` {
  if (/^0x[\da-f]{40}$/i.test(value)) return value.toLowerCase() as `0x${string}`;
  throw new InvalidArgumentError("Give an address: 0x and 40 digits.");
}

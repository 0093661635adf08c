// The functions of REDUCE. Each gets the values of one property in the rows of a group.
import { ByteMap, type ByteString, type CommandContext, distinctRanks, sized } from "@quorate/machine";
import type { Options } from "../options.ts";
import { stepSort } from "../steps.ts";
import { asNumber, isList, textOf, type Value } from "./expression.ts";

export interface Reducer {
  /** The property that the reducer reads. Undefined for COUNT. */
  readonly name: ByteString | undefined;
  /** The order in which FIRST_VALUE picks the first row, if it has a BY clause. */
  readonly by?: { readonly name: ByteString; readonly isDescending: boolean };
  reduce(values: readonly Value[]): Value;
}

export const REDUCERS = [
  ...["COUNT", "COUNT_DISTINCT", "COUNT_DISTINCTISH", "SUM", "MIN", "MAX", "AVG", "STDDEV", "QUANTILE"],
  ...["TOLIST", "FIRST_VALUE", "RANDOM_SAMPLE"],
] as readonly string[];

export const propertyIn = (options: Options): ByteString => options.name().replace(/^@/, "");

/** Returns a string that is the same for equal values, for use as a map key. */
export function identityOf(value: Value): ByteString {
  if (isList(value)) return `l${sized(value.map(identityOf).join(""))}`;
  return value === null ? "-" : typeof value === "number" ? `n${value};` : `s${sized(textOf(value))}`;
}

const scalars = (values: readonly Value[]) => values.flat().filter((value) => value !== null);
const numbers = (values: readonly Value[]): number[] => scalars(values).flatMap((value) => asNumber(value) ?? []);
const sum = (all: readonly number[]): number => all.reduce((total, value) => total + value, 0);

function distinct(values: readonly Value[]): (number | ByteString)[] {
  const byIdentity = new ByteMap<number | ByteString>();
  for (const value of scalars(values)) byIdentity.set(identityOf(value), value);
  return [...byIdentity.values()];
}

function deviation(all: readonly number[]): number {
  const mean = sum(all) / all.length;
  return all.length < 2 ? 0 : Math.sqrt(sum(all.map((value) => (value - mean) * (value - mean))) / (all.length - 1));
}

/** The reducers that compute a statistic of numbers. Each gives null for a group without numbers. */
const OF_NUMBERS: Readonly<Record<string, (all: readonly number[]) => number>> = {
  MIN: (all) => all.reduce((one, other) => Math.min(one, other)),
  MAX: (all) => all.reduce((one, other) => Math.max(one, other)),
  AVG: (all) => sum(all) / all.length,
  STDDEV: deviation,
};

/** Builds the reducer for the function `kind` of a REDUCE clause. `args` are the arguments of that function. */
export function readReducer(context: CommandContext, kind: string, args: Options): Reducer {
  if (kind === "COUNT") return { name: undefined, reduce: ({ length }) => length };
  const name = propertyIn(args);
  const ofNumbers = (compute: (all: number[]) => number): Reducer => ({
    name,
    reduce(values) {
      const all = numbers(values).filter((value) => !Number.isNaN(value));
      return all.length === 0 ? null : compute(all);
    },
  });
  switch (kind) {
    case "COUNT_DISTINCT":
    case "COUNT_DISTINCTISH":
      return { name, reduce: (values) => distinct(values).length };
    case "TOLIST":
      return { name, reduce: distinct };
    case "SUM":
      return { name, reduce: (values) => sum(numbers(values)) };
    case "QUANTILE": {
      const share = args.number(0, 1);
      return ofNumbers((all) => {
        stepSort(context.meter, all.length);
        return Float64Array.from(all).sort()[Math.max(0, Math.ceil(share * all.length) - 1)]!;
      });
    }
    case "FIRST_VALUE": {
      const reduce = ([first]: readonly Value[]): Value => first ?? null;
      if (!args.take("BY")) return { name, reduce };
      return { name, reduce, by: { name: propertyIn(args), isDescending: args.takeOne(["ASC", "DESC"]) === "DESC" } };
    }
    case "RANDOM_SAMPLE": {
      const size = args.integer(0, 1000);
      return {
        name,
        reduce(values) {
          const all = scalars(values);
          return distinctRanks(context.random, all.length, Math.min(size, all.length)).map((at) => all[at]!);
        },
      };
    }
    default:
      return ofNumbers(OF_NUMBERS[kind]!);
  }
}

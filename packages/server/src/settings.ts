// The definition of a setting, and the kinds of values that several settings have.
import { z } from "zod";
import { type Address, parseAddress } from "./address.ts";

export interface Setting {
  /** `redis.tls.key`: the path in the file; QUORATE_REDIS_TLS_KEY in the environment; --redis-tls-key as a flag. */
  readonly key: string;
  readonly help: string;
  /** Placeholder of the value in the help; undefined for a switch. */
  readonly value?: string;
  /** Converts the text of a variable or a flag to the value that a file would hold. */
  readonly fromText?: (text: string) => unknown;
  readonly schema: z.ZodType;
  readonly default?: string;
  readonly required?: true;
  /** Whether the value is a path. A relative path in a file starts at the file, others at the working directory. */
  readonly path?: true;
  /** `quorate local` sets it to the addresses of this server on all members. */
  readonly listsServers?: true;
}

/** The fields of a setting that gives an address for each member. Its value is a map by name. */
export const MEMBER_ADDRESSES: Pick<Setting, "value" | "fromText" | "schema"> = {
  value: "a=HOST:PORT,…",
  fromText: pairs,
  schema: z
    .record(z.string(), addressSchema(1), { error: "give a host:port for each member" })
    .transform((addresses) => new Map(Object.entries(addresses))),
};

export function addressSchema(portMin: number): z.ZodType<Address, string> {
  return addressText((input) => read(input, portMin)).transform((input) => parseAddress(input)!);
}

/** Undefined for `off`. */
export function listenSchema(): z.ZodType<Address | undefined, string> {
  return addressText((input) => input === "off" || read(input, 0), "host:port, or off").transform(parseAddress);
}

function addressText(fits: (input: string) => boolean, wanted = "host:port"): z.ZodString {
  const example = "as in 127.0.0.1:7001 or [::1]:7001";
  return z
    .string({ error: `give ${wanted}, ${example}` })
    .refine(fits, { error: ({ input }) => `${JSON.stringify(input)} is not ${wanted}, ${example}` });
}

function read(input: string, portMin: number): boolean {
  return (parseAddress(input)?.port ?? -1) >= portMin;
}

/** Reads `a,b`. */
export function commaList(input: string): readonly string[] {
  return input.split(",").map((word) => word.trim());
}

/** Reads `a=1,b=2`. A word without `=` becomes a key with an empty value, which the schema refuses. */
function pairs(input: string): Readonly<Record<string, string>> {
  return Object.fromEntries(
    commaList(input).map((word) => {
      const at = word.indexOf("=");
      return at < 0 ? [word, ""] : [word.slice(0, at).trim(), word.slice(at + 1).trim()];
    }),
  );
}

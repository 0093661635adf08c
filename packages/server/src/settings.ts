// The definition of a setting, and the kinds of values that several settings have.
import { z } from "zod";
import { type Address, parseAddress } from "./address.ts";

export interface Setting {
  /**
   * The setting's path in the configuration file. For example, `redis.tls.key` is QUORATE_REDIS_TLS_KEY in the environment, and
   * --redis-tls-key as a flag.
   */
  readonly key: string;
  readonly help: string;
  /** Placeholder of the value in the help; undefined for a switch. */
  readonly value?: string;
  /** Converts the text of an environment variable or a command-line flag to the value that the configuration file would hold. */
  readonly fromText?: (text: string) => unknown;
  readonly schema: z.ZodType;
  readonly default?: string;
  readonly required?: true;
  /**
   * Whether the value is a path. A relative path in a configuration file is resolved from that file; other relative paths, from
   * the working directory.
   */
  readonly path?: true;
  /**
   * Whether `quorate local` fills this setting automatically, with the address at which each member runs the server that the
   * setting belongs to.
   */
  readonly listsServers?: true;
}

/**
 * The common part of the definitions of settings that give an address for each member. The value of such a setting is a map from
 * member name to address.
 */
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

/** Returns the schema of a `listen` setting. It parses `host:port` to an address, and `off` to undefined. */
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

/** Splits a comma-separated list such as `a,b` into trimmed words. */
export function commaList(input: string): readonly string[] {
  return input.split(",").map((word) => word.trim());
}

/** Parses `a=1,b=2` into an object. A word without `=` becomes a key with an empty value, which the schema refuses. */
function pairs(input: string): Readonly<Record<string, string>> {
  return Object.fromEntries(
    commaList(input).map((word) => {
      const at = word.indexOf("=");
      return at < 0 ? [word, ""] : [word.slice(0, at).trim(), word.slice(at + 1).trim()];
    }),
  );
}

// Compiles one file of TypeScript or JavaScript to counted JavaScript, with a source map to the original.
import { SourceMap } from "node:module";
import { basename } from "node:path";
import remapping from "@jridgewell/remapping";
import { parse } from "acorn";
import { transformSync } from "esbuild";
import { findKeptState } from "./kept-state.ts";
import { rewrite } from "./rewriter.ts";
import type { Node } from "./syntax.ts";

export interface InstrumentOptions {
  /** The path of the source file, for messages and for the source map. */
  readonly file: string;
  /**
   * Whether the file is the core of an interpreter. Such a file has its own code that charges for each operation of the
   * interpreted program, so the build inserts fewer counters into it. Default: false.
   */
  readonly isInterpreter?: boolean;
  /**
   * Whether all long strings that the file handles have only character codes from 0 to 255. If not, each character is charged as
   * two bytes of memory. Default: false.
   */
  readonly hasByteStrings?: boolean;
  /**
   * Whether the file gets the checks for mistakes that could give replicas different results: the build refuses an array of
   * floats, and inserts the guards of `@quorate/counters`. Quorate's own modules go without them, because their hot paths need
   * such arrays and cheap calls, and tests compare their results between processes. Default: true.
   */
  readonly hasGuards?: boolean;
  /**
   * Whether each command evaluates the file again, as `importCounted` does for a module of `defineModule`. Such a file cannot hide
   * state, and its top level pays like a command. It gets the counters from its bundle, instead of importing them. Default: false.
   */
  readonly startsFresh?: boolean;
  /**
   * Called if the file has code whose work cannot be counted, with one message for each such place. By default, an
   * `UncountableError` is thrown.
   */
  readonly onRefusals?: (refusals: readonly string[]) => void;
  /**
   * Maps a relative import path of the source file to the path that the compiled file imports instead. By default, the path is
   * unchanged.
   */
  readonly relativeSpecifierOf?: (specifier: string) => string;
}

export interface Instrumented {
  readonly code: string;
  /** A source map in JSON. */
  readonly map: string;
}

/** The error for a file with code whose work cannot be counted. The message has one line for each place. */
export class UncountableError extends Error {
  override readonly name: string = "UncountableError";
  readonly code = "uncountable";
}

/**
 * Matches the names of the packages whose functions counted code may call without the build inserting a charge at the call. These
 * functions are counted code themselves, or the kernel charges for them.
 */
const COUNTED_PACKAGE = /^(quorate|@quorate\/(?!core$).*)$/;

/**
 * Compiles one source file to counted code. Throws an `UncountableError` if the file uses a built-in function for which no cost
 * is defined, or keeps state in variables between commands.
 */
export function instrument(source: string, options: InstrumentOptions): Instrumented {
  const {
    file,
    hasByteStrings = false,
    hasGuards = true,
    isInterpreter = false,
    startsFresh = false,
    relativeSpecifierOf = (specifier) => specifier,
  } = options;
  const plain = transformSync(source, {
    loader: /\.m?ts$/.test(file) ? "ts" : "js",
    sourcefile: file,
    sourcemap: "external",
    target: "node26",
    // Wrapping a part of `a?.b.join()` in a price function would break the optional chain, so the compiler expands it into
    // explicit tests.
    supported: { "optional-chain": false },
  });
  const program = parse(plain.code, { ecmaVersion: "latest", sourceType: "module" });
  const refusals: string[] = [];
  const refuse = ({ start }: Node, why: string): void => {
    const lines = plain.code.slice(0, start).split("\n");
    const place = new SourceMap(JSON.parse(plain.map)).findEntry(lines.length - 1, lines.at(-1)!.length);
    refusals.push(`${file}:${"originalLine" in place ? place.originalLine + 1 : 1}: ${why}`);
  };
  // In a file that starts fresh, such a variable is harmless. But its author expects a value that the next command would not find.
  const advice = startsFresh ? "store it with state.set" : "store it in records, or use cached() of @quorate/machine";
  findKeptState(program, (node, name) => refuse(node, `'${name}' keeps state between commands; ${advice}`));
  const output = rewrite(plain.code, program, {
    fileName: basename(file),
    isInterpreter,
    hasByteStrings,
    hasGuards,
    startsFresh,
    hasBigInts: /bigint|\b\d\w*n\b/i.test(source),
    isLibrary: (specifier, name) =>
      !specifier.startsWith(".") && !COUNTED_PACKAGE.test(specifier) && name !== "invariant",
    specifierOf(specifier) {
      if (specifier.startsWith(".")) return relativeSpecifierOf(specifier);
      return specifier === "@quorate/machine" ? "@quorate/machine/counted" : specifier;
    },
    refuse,
  });
  if (refusals.length > 0) (options.onRefusals ?? throwRefusals)(refusals);
  const map = output.generateDecodedMap({ source: file, hires: "boundary" });
  return { code: output.toString(), map: remapping([{ ...map, version: 3 }, plain.map], () => null).toString() };
}

function throwRefusals(refusals: readonly string[]): never {
  throw new UncountableError(refusals.join("\n"));
}

/** The code with its source map in a comment. */
export function withInlineMap({ code, map }: Instrumented): string {
  return `${code}\n//# sourceMappingURL=data:application/json;base64,${Buffer.from(map).toString("base64")}\n`;
}

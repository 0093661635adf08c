// Compiles one file of TypeScript or JavaScript to counted JavaScript, with a source map to the original.
import { SourceMap } from "node:module";
import remapping from "@jridgewell/remapping";
import { parse } from "acorn";
import { transformSync } from "esbuild";
import { findKeptState } from "./kept-state.ts";
import { rewrite } from "./rewriter.ts";
import type { Node } from "./syntax.ts";

export interface InstrumentOptions {
  /** The path for messages and for the source map. */
  readonly file: string;
  /** The file is the core of an interpreter that counts each operation of its programs itself. Default: false. */
  readonly isInterpreter?: boolean;
  /** All long strings of the file have characters from 0 to 255. Otherwise each character counts as two bytes. Default: false. */
  readonly hasByteStrings?: boolean;
  /** Gets the places that the counters cannot follow, if there are any. Default: it throws an `UncountableError`. */
  readonly onRefusals?: (refusals: readonly string[]) => void;
  /** Returns the specifier that the counted file imports in place of a relative one. Default: the same. */
  readonly relativeSpecifierOf?: (specifier: string) => string;
}

export interface Instrumented {
  readonly code: string;
  /** A source map in JSON. */
  readonly map: string;
}

/** The file uses something that the counters cannot follow. The message has one line for each place. */
export class UncountableError extends Error {
  override readonly name: string = "UncountableError";
  readonly code = "uncountable";
}

/** The functions of these packages count themselves, or the kernel charges for them. */
const COUNTED_PACKAGE = /^(quorate|@quorate\/(?!core$).*)$/;

/** Throws an `UncountableError` if the file uses a built-in function without a price, or keeps state between commands. */
export function instrument(source: string, options: InstrumentOptions): Instrumented {
  const {
    file,
    hasByteStrings = false,
    isInterpreter = false,
    relativeSpecifierOf = (specifier) => specifier,
  } = options;
  const plain = transformSync(source, {
    loader: /\.m?ts$/.test(file) ? "ts" : "js",
    sourcefile: file,
    sourcemap: "external",
    target: "node20",
    // A price around a part of `a?.b.join()` would end the chain, so the compiler writes the tests out.
    supported: { "optional-chain": false },
  });
  const program = parse(plain.code, { ecmaVersion: "latest", sourceType: "module" });
  const refusals: string[] = [];
  const refuse = ({ start }: Node, why: string): void => {
    const lines = plain.code.slice(0, start).split("\n");
    const place = new SourceMap(JSON.parse(plain.map)).findEntry(lines.length - 1, lines.at(-1)!.length);
    refusals.push(`${file}:${"originalLine" in place ? place.originalLine + 1 : 1}: ${why}`);
  };
  findKeptState(program, (node, name) =>
    refuse(node, `'${name}' keeps state between commands; store it in records, or use cached() of @quorate/machine`),
  );
  const output = rewrite(plain.code, program, {
    isInterpreter,
    hasByteStrings,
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

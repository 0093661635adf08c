import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { stableApiOf } from "./stable-api.ts";

const FILES = {
  index: `
import type * as parts from "./parts.js";
/** Opens a box. */
export declare function open(options: parts.Options): import("./parts.js").Box;
export { LIMIT as MAX } from "./parts.js";`,
  parts: `
/** The options. */
export interface Options extends Base {
    /** The size. */
    size: keyof typeof SIZES;
}
// No doc comment.
interface Base {}
declare const SIZES: { small: 1 };
/** A box. */
export declare class Box {
    #private;
    private secret;
    close(): Promise<void>;
}
/** The limit. */
export declare const LIMIT: number;
export interface Unused {}
export {};`,
  hooks: "export declare function hook(): void;",
};

function projectWith(files: Readonly<Record<string, string>>): string {
  const project = temporaryDirectory("api");
  const folder = join(project, "node_modules/quorate");
  mkdirSync(join(folder, "dist"), { recursive: true });
  const exports = { ".": { types: "./dist/index.d.ts" }, "./hooks": { types: "./dist/hooks.d.ts" } };
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module", exports }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, `dist/${name}.d.ts`), text);
  return project;
}

it("the list has each declaration that a stable entry point reaches, and reports those without a doc comment", () => {
  const project = projectWith(FILES);
  const { names, text, undocumented } = stableApiOf(project, { name: "quorate", unstable: ["./hooks"] });
  expect(names).toEqual(["Base", "Box", "LIMIT", "Options", "SIZES", "open"]);
  expect(undocumented).toEqual(["Base", "SIZES"]);
  expect(text).toContain('exports of "quorate":\n    MAX // MAX is LIMIT\n    open\n');
  expect(text).toContain("class Box {\n    close(): Promise<void>;\n}\n");
  expect(text).toContain("interface Options extends Base {\n    size: keyof typeof SIZES;\n}\n");
  expect(stableApiOf(project, { name: "quorate", unstable: [] }).names).toContain("hook");
});

const NAMESAKES = {
  index: `
export { Failure, type Size, type Small, type Large } from "./one.js";
export type { Size as OtherSize } from "./two.js";
import type { Size } from "./one.js";
import type { Small as Kind } from "./one.js";
export declare function measure(kind: Kind): Size;`,
  one: `
export declare class Failure {
    code: string;
}
export type Size = number;
export type Small = 1;
export type Large = 2;`,
  two: "export type Size = bigint;",
};

it.each([
  ["a class is exported only as a type", "index", "{ Failure,", "{ type Failure,"],
  ["a constructor becomes private", "one", "    code", "    private constructor();\n    code"],
  ["two exports swap their types", "index", "type Small, type Large", "type Small as Large, type Large as Small"],
  ["a signature refers to a namesake", "index", '{ Size } from "./one.js"', '{ Size } from "./two.js"'],
  ["an alias refers to another type", "index", "Small as Kind", "Large as Kind"],
] as const)("the list changes when %s", (_, file, before, after) => {
  const listOf = (files: typeof NAMESAKES): string =>
    stableApiOf(projectWith(files), { name: "quorate", unstable: ["./hooks"] }).text;
  expect(listOf({ ...NAMESAKES, [file]: NAMESAKES[file].replace(before, after) })).not.toBe(listOf(NAMESAKES));
});

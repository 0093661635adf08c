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

it("the list has each declaration that a stable entry point reaches, and reports those without a doc comment", () => {
  const project = temporaryDirectory("api");
  const folder = join(project, "node_modules/quorate");
  mkdirSync(join(folder, "dist"), { recursive: true });
  const exports = { ".": { types: "./dist/index.d.ts" }, "./hooks": { types: "./dist/hooks.d.ts" } };
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module", exports }));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(folder, `dist/${name}.d.ts`), text);

  const { names, text, undocumented } = stableApiOf(project, { name: "quorate", unstable: ["./hooks"] });
  expect(names).toEqual(["Base", "Box", "LIMIT", "Options", "SIZES", "open"]);
  expect(undocumented).toEqual(["Base", "SIZES"]);
  expect(text).toContain('exports of "quorate":\n    MAX\n    open\n');
  expect(text).toContain("class Box {\n    close(): Promise<void>;\n}\n");
  expect(text).toContain("interface Options extends Base {\n    size: keyof typeof SIZES;\n}\n");
  expect(stableApiOf(project, { name: "quorate", unstable: [] }).names).toContain("hook");
});

import { describe, expect, it } from "vitest";
import { scoped } from "./scoped-chunks.ts";

const CHUNK = `// The first line has no code.
import {
  basename as last
} from "node:path";
var calls = 0;
var kinds;
kinds = ["a"];
import * as util from "node:util";
var text = \`
import x from "y";
export { z };\`;
function describe(path) {
  return util.format("%s %d", last(path), ++calls);
}
export {
  describe as default,
  kinds,
  last,
  text
};
//# sourceMappingURL=chunk.mjs.map`;

describe("a scoped chunk", () => {
  it("has the same exports, and keeps a string that looks like a statement", async () => {
    const code = scoped(CHUNK);
    const chunk = await import(`data:text/javascript,${encodeURIComponent(code)}`);
    expect([chunk.default("/a/b"), chunk.default("/c"), chunk.last("/d")]).toEqual(["b 1", "c 2", "d"]);
    expect(chunk).toMatchObject({ kinds: ["a"], text: '\nimport x from "y";\nexport { z };' });
  });

  it("keeps the positions of its code, and the address of its source map", () => {
    const before = CHUNK.split("\n");
    const after = scoped(CHUNK).split("\n");
    expect(after.slice(8, 14)).toEqual(before.slice(8, 14));
    expect(after.at(-1)).toBe(before.at(-1));
  });

  it.each([
    "function f() { a = 1; }",
    "var f = () => a++;",
    "var f = function () { [, { b: [a = 1] }] = g(); };",
    "var f = () => ({ ...a } = g());",
    "function f() { for (a of g()); }",
    "class C { b = (a ??= 1); }",
  ])("is refused if an export changes in %s", (statement) => {
    expect(() => scoped(`var a; ${statement} export { a as b };`)).toThrow("the exported variable a changes");
  });
});

import { expect, it } from "vitest";
import { isStackOverflow } from "./stack-overflow.ts";

/** Overflows the stack, and calls `run` at each depth on the way back until it succeeds. Returns all that it has thrown. */
function errorsAtEndOfStack(run: () => unknown): unknown[] {
  const errors: unknown[] = [];
  const descend = (): void => {
    try {
      descend();
    } catch (error) {
      errors[errors.length] = error;
      run();
    }
  };
  descend();
  return errors;
}

it.for([
  ["a short", "a|b"],
  ["a deeply nested", `${"(?:b|".repeat(1000)}a${")".repeat(1000)}`],
])("isStackOverflow recognizes an overflow while V8 parses or compiles %s regular expression", ([, pattern]) => {
  const run = (source = pattern!) => new RegExp(source).test("");
  // The first call compiles the function, which needs as much stack as compiling a pattern.
  run("c|d");
  const errors = errorsAtEndOfStack(run);
  expect(errors).toContainEqual(expect.any(SyntaxError));
  expect(errors.filter((error) => !isStackOverflow(error))).toEqual([]);
});

it.for(["(", "(: Stack overflow", "(/: Stack overflow\n"])(
  "isStackOverflow is false for the error of the invalid pattern %j",
  (source) => {
    expect(() => new RegExp(source)).toThrow(expect.toSatisfy((error) => !isStackOverflow(error)));
  },
);

it("isStackOverflow is false for an error whose message only begins with the text of a client", () => {
  expect(isStackOverflow(new RangeError("Maximum call stack size exceeded is out of range"))).toBe(false);
});

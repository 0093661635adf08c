// The build does not count the work of generated code, so only the prices in the compiler bound its time.
import { expect, it } from "vitest";
import { LimitError, LuaEngine, LuaError } from "../src/index.ts";

const STEPS = 10_000_000;
const engine = new LuaEngine();

function stepsOf(source: string, steps = STEPS): number {
  engine.run(engine.compile(source, "lua"), { limits: { steps, memoryBytes: 2 ** 27 }, seed: () => 1, globals: {} });
  return steps - engine.runtime.steps;
}

/** Repeats each `«text»` of a template, with the number of the repetition in place of `@`. */
const widened = (template: string, width: number): string =>
  template.replace(/«(.*?)»/g, (_, text: string) =>
    Array.from({ length: width }, (_, at) => text.replaceAll("@", String(at))).join(" "),
  );

const SETUP = "local x, y, t, f = 1, false, {}, function() end t.t = t function t:m() return t end";
const loop = (body: string): string => `for i = 1, PASSES do ${body} end`;
const calls = (parameters: string, body: string): string =>
  `local function g(${parameters}) ${body} end ${loop("g()")}`;
const varargs = (body: string): string => `local function g(...) ${loop(body)} end g(x«,x»)`;

const CONSTRUCTS: Readonly<Record<string, string>> = {
  statements: loop("«x = x»"),
  locals: loop("local v«,v@»"),
  "locals from a call": loop("local v«,v@» = f()"),
  "assigned locals": loop("y«,y» = f()"),
  "assigned fields": loop("y«,t.v@» = f()"),
  "surplus values": loop("x = x«,x»"),
  "names of a for loop": "for v«,v@» in function(_, i) if i < PASSES then return i + 1 end end, nil, 0 do end",
  "values of a for loop": loop("for v in f«,x» do end"),
  "operands of while": "local i = 0 while «x and» i < PASSES do i = i + 1 end",
  "operands of until": "local i = 0 repeat i = i + 1 until «y or» i == PASSES",
  arguments: loop("f(x«,x»)"),
  "arguments of a method": loop("t:m(x«,x»)"),
  results: calls("", "return x«,x»"),
  "varargs in a call": varargs("f(...)"),
  "varargs in a method call": varargs("t:m(...)"),
  "varargs after a value": varargs("f(x, ...)"),
  "varargs in a table": varargs("y = {...}"),
  "varargs in select": varargs("select(2, ...)"),
  "varargs in pcall": varargs("pcall(f, ...)"),
  upvalues: `local v«,v@» ${calls("", "«y = v@»")}`,
  "captured locals": loop("local v«,v@» if y then f = function() return v«,v@» end end"),
  closures: loop("«y = function() end»"),
  "items of a table": loop("y = {«nil,»}"),
  "fields of a table": loop("y = {«v@ = nil,»}"),
  "elseif branches": loop("if y then «elseif y then» end"),
  concatenations: loop("y = ''«..''»"),
  "binary operators": loop("y = x«+x»"),
  "unary operators": loop("y = «not» x"),
  "chained fields": loop("y = t«.t»"),
  "chained calls": loop("t«:m()»"),
  "fields in a function name": loop("function t«.t».v() end"),
  "nested blocks": loop("«do» «end»"),
  "nested conditions": loop("«if x then» «end»"),
  "nested loops": loop("«repeat» «until x»"),
  "nested tables": loop("y = «{»«}»"),
  "nested calls": loop("«f(»«)»"),
  "skipped statements before an error": `local function g() if y then «x = x» end error() end ${loop("pcall(g)")}`,
};

it.for(Object.entries(CONSTRUCTS))("each pass costs a step for at most 8 further %s", ([, template]) => {
  const stepsOfPass = (width: number): number => {
    const source = `${SETUP} ${widened(template, width)}`;
    return stepsOf(source.replace("PASSES", "3")) - stepsOf(source.replace("PASSES", "2"));
  };
  expect(stepsOfPass(16 + 64) - stepsOfPass(16)).toBeGreaterThanOrEqual(64 / 8);
});

// A call fills 200 missing arguments in the time of one step, so this limit takes the place of a price.
it("a function has at most 200 parameters", () => {
  expect(() => stepsOf(widened("local function g(v«,v@») end", 200))).toThrow("too many local variables");
});

const recursion = (end: string): string =>
  widened(`local function g(n) if false then «n = n» end if n > 0 then g(n - 1) else ${end} end end g(100)`, 1000);

it("an error that ends a script costs steps for the length of each running function", () => {
  expect(stepsOf(recursion(""))).toBeLessThan(1000);
  expect(() => stepsOf(recursion("error()"))).toThrow(LuaError);
  expect(STEPS - engine.runtime.steps).toBeGreaterThan(100 * 1000);
});

it("a call fails if the script could not pay for an error in it", () => {
  expect(() => stepsOf(recursion(""), 100 * 1000)).toThrow(LimitError);
});

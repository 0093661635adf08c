// The kinds of recursion that a script controls, as parts that combine into the scripts with the most stack.

const list = (count: number, item: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => item(at)).join(",");
const ones = (count: number): string => list(count, () => "1");

type Cycle = readonly [call: string, setup?: string];
type Nesting = readonly [open: string, inner: string, close: string];

/**
 * Lua code for the various ways in which a function `f` can call itself, by name. Each entry has the recursive call, and
 * optionally setup code. The code may use a table `t` with the metatable `mt`.
 */
export const CYCLES: Readonly<Record<string, Cycle>> = {
  "a call without arguments": ["f()"],
  "a call with 3 arguments": ["f(1, 2, 3)"],
  "a call with 15 arguments": [`f(${ones(15)})`],
  "a call with 200 arguments": [`f(${ones(200)})`],
  "a call with 8,000 arguments": ["f(unpack(t))", "for i = 1, 7999 do t[i] = i end"],
  "a call that passes its arguments on": ["f(1, ...)"],
  "a method call": ["t:m()", "t.m = f"],
  "a method call with 14 arguments": [`t:m(${ones(14)})`, "t.m = f"],
  "a call of a table": ["t(1, 2, 3)", "mt.__call = f"],
  "a method that is a table": [`t:m(${ones(13)})`, "mt.__call = f t.m = t"],
  "an iterator": ["for a, b, c in f do end"],
  "many locals": [`local ${list(180, (at) => `a${at}`)} f()`],
  "many live numbers": [
    `local ${list(90, (at) => `a${at}`)} = ${list(90, (at) => `#t + ${at}.5`)} f() t.x = {${list(90, (at) => `a${at}`)}}`,
  ],
  "many loops with functions": [`${"for i = 1, 0, 1 do t.x = function() return i end end ".repeat(20)} f()`],
  "many iterators": [`${"for k, v in next, {} do t.x = function() return k end end ".repeat(20)} f()`],
  "many assignments": [`${"t.a, t.b = t.c, 1 ".repeat(20)} f()`],
  "nested calls": [`t.x = ${"math.max(1, 2, ".repeat(20)}f()${")".repeat(20)}`],
  "nested method calls": [`t.x = ${"t:m(1, ".repeat(20)}f()${")".repeat(20)}`, "t.m = type"],
  "nested tables": [`t.x = ${"{a = 1, 1, ".repeat(20)}f()${"}".repeat(20)}`],
  "nested conditions": [`t.x = ${"(t and not ".repeat(20)}f()${")".repeat(20)}`],
  "many operators": [`t.x = t.a + t.a * t.a - t.a / t.a % t.a .. t.a f() t.x = t.a < t.a, t.a == t.a, -t.a`, "t.a = 1"],
  pcall: ["pcall(f)"],
  "pcall of pcall": ["pcall(pcall, pcall, f)"],
  xpcall: ["xpcall(f, type)"],
  "the handler of xpcall": ["xpcall(error, f)"],
  __index: ["t.x = t.y", "mt.__index = f"],
  "__index of a method": ["t:m()", "mt.__index = f"],
  "__index in ipairs": ["for _ in ipairs(t) do end", "mt.__index = f"],
  "__index in gsub": ["('a'):gsub('a', t)", "mt.__index = f"],
  __newindex: ["t.x = 1", "mt.__newindex = f"],
  __pow: ["t.x = t ^ 1", "mt.__pow = f"],
  __unm: ["t.x = -t", "mt.__unm = f"],
  __concat: ["t.x = t .. 1", "mt.__concat = f"],
  __eq: ["t.x = t == setmetatable({}, mt)", "mt.__eq = f"],
  __lt: ["t.x = t >= t", "mt.__lt = f"],
  "__lt in sort": ["table.sort({t, t})", "mt.__lt = f"],
  "__tostring in format": ["('%s'):format(t)", "mt.__tostring = f"],
  "__tostring that is a table": ["('%s'):format(t)", "mt.__tostring = t mt.__call = f"],
  sort: ["table.sort({1, 2}, f)"],
  gsub: ["('a'):gsub('a', f)"],
  "gsub with 32 captures": ["('a'):gsub(('()'):rep(32), f)"],
  foreach: ["table.foreach({1}, f)"],
  load: ["load(f)"],
};

/**
 * The Lua expressions and blocks that can be nested inside themselves, by name. Each entry has the text that opens a level, the
 * innermost text, and the text that closes a level.
 */
export const NESTINGS: Readonly<Record<string, Nesting>> = {
  parentheses: ["(", "1", ")"],
  calls: ["type(", "1", ")"],
  "calls with many arguments": ["type(1, 2, 3, ", "1", ")"],
  "method calls": ["('a'):rep(", "1", ")"],
  tables: ["{", "", "}"],
  "keys of tables": ["{[", "1", "] = 1}"],
  "calls with tables": ["type{a = ", "1", "}"],
  indexes: ["_G[", "'_G'", "]"],
  sums: ["", "1", " + 1"],
  concatenations: ["1 .. ", "1", ""],
  negations: ["not ", "1", ""],
  "conditions on the left": ["", "1", " and 1"],
  "conditions on the right": ["1 and (", "1", ")"],
  comparisons: ["", "1", " ~= 1"],
  "calls of results": ["", "_G", "()"],
  functions: ["function() return ", "1", " end"],
  "named functions": ["function() local function f() return ", "1", " end end"],
  blocks: ["do ", "", " end"],
  branches: ["if 1 then ", "", " end"],
  "while loops": ["while not 1 do ", "", " end"],
  "numeric loops": ["for i = 1, 0 do t.x = function() return i end ", "", " end"],
  iterators: ["for k in next, {} do ", "", " end"],
};

/**
 * Returns the prefix that turns a nested Lua construct into a valid program: `return ` if the construct is an expression, and
 * nothing if it is a block.
 */
export const headOf = ([open]: Nesting): string => (/^(?:do|if|while|for) /.test(open) ? "" : "return ");

export const nested = (nesting: Nesting, levels: number): string =>
  headOf(nesting) + nesting[0].repeat(levels) + nesting[1] + nesting[2].repeat(levels);

/** Lua statements that make library functions recurse as deeply as their limits allow. */
export const DEEP_STATEMENTS: readonly string[] = [
  "string.find('', ('a-'):rep(999))",
  "string.gsub('', ('a*'):rep(999), '')",
  "cjson.decode(('['):rep(1000))",
  `cjson.decode(('{"a":'):rep(1000))`,
  "local t = {} t[1] = t cjson.encode(t)",
  "local t = {} t.a = t cmsgpack.pack(t)",
  "cmsgpack.unpack(('\\129\\1'):rep(200))",
];

/**
 * Returns Lua code that runs the statements `leaf` when the stack is almost full. The code first recurses until the stack
 * overflows, to learn how many calls fit. For each number in `heights`, it then recurses again, and runs `leaf` that many calls
 * short of the maximum. A height may also be a Lua expression that uses `deepest`, the number of calls that fit.
 */
export function atDepth([call, setup = ""]: Cycle, leaf: string, heights: readonly (number | string)[]): string {
  return `local mt, calls, last = {}, 0, 0
local t = setmetatable({}, mt)
local function leaf() ${leaf} end
local function f(${call.includes("...") ? "..." : ""})
  calls = calls + 1
  if calls == last then leaf() error() end; ${call}
end ${setup}
pcall(f)
local deepest = calls
for _, height in ipairs({${heights.join()}}) do calls, last = 0, math.max(1, math.floor(deepest - height)) pcall(f) end`;
}

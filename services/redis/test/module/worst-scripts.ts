// Scripts that take as much time, memory or stack as they can for each counted step.

const SETUP = "local s, digits, blanks = ('a'):rep(5e5), ('1'):rep(5e5), (' '):rep(5e5) local t, x = {}, 1";
const LONG_MEMBER = "redis.call('DEL', 'target') redis.call('SADD', 'target', s)";

/**
 * Lua statements that look like a single cheap operation but take much time, by name. Each comes with any setup code that it
 * needs in addition to the common `SETUP`.
 */
export const EXPENSIVE_STATEMENTS: Readonly<Record<string, readonly [statement: string, setup?: string]>> = {
  "a long block": ["x = t.a ".repeat(5000)],
  "a long condition": [`while not {${"a = x == t,".repeat(3000)}} do end`],
  "many conditions": [`if t.a then ${"elseif t.a then ".repeat(5000)} end`],
  "a long function": ["f()", `local function f() ${"x = t.a ".repeat(5000)} end`],
  loadstring: ["x = x + 1 loadstring('return ' .. x)()"],
  "load of an endless text": ["load(function() return s end)"],
  "a long name of a chunk": ["t[#t + 1] = select(2, loadstring('(', name))", "local name = '=' .. s"],
  "a long number": ["x = digits + 1"],
  "a long text that is nearly a number": ["tonumber(nearly)", "local nearly = digits .. 'x'"],
  "a long number in another base": ["tonumber(digits, 2)"],
  "a long set in a pattern": ["s:find(set)", "local set = '[' .. digits .. ']'"],
  "a search that nearly matches everywhere": ["long:find(part, 1, true)", "local long, part = s:rep(4), s .. 'b' .. s"],
  "a long replacement": ["s:gsub('.+', each)", "local each = ('%0'):rep(1000)"],
  "a long replacement without a result": ["s:gsub('', each)", "local each = ('%0'):rep(1e5)"],
  "a format with many long texts": [
    "format:format(unpack(t))",
    "local format = ('%s'):rep(900) for i = 1, 900 do t[i] = s end",
  ],
  "a long format of struct": ["struct.size(blanks)"],
  "many bytes as results": ["s:byte(1, 7000)"],
  "blanks in JSON": ["pcall(cjson.decode, blanks)"],
  "a long text many times in MessagePack": ["cmsgpack.pack(t)", "for i = 1, 900 do t[i] = s end"],
  "long errors": ["t[#t + 1] = select(2, pcall(function() error(s) end)) t[#t]:byte()"],
  "rawequal of long texts": ["rawequal(s, same)", "local same = ('a'):rep(5e5)"],
  "rawget with a long key": ["rawget(t, same)", "local same = ('a'):rep(5e5) t[s] = 1"],
  "a large float": ["redis.pcall('INCRBYFLOAT', 'target', '1e4900')", "redis.call('DEL', 'target')"],
  "a pattern for a long member": [
    "redis.call('SSCAN', 'target', 0, 'MATCH', '*' .. s:sub(1, 999) .. 'b')",
    LONG_MEMBER,
  ],
  "an intersection with a long member": ["redis.call('SINTERCARD', 2, 'target', 'target')", LONG_MEMBER],
  "SORT of a long element": [
    "redis.pcall('SORT', 'target')",
    "redis.call('DEL', 'target') redis.call('RPUSH', 'target', digits)",
  ],
  "a long name of a command": ["redis.pcall(s)"],
  "a long argument of a command": ["redis.pcall('ZADD', 'target', digits, 'member')"],
};

/** Returns a script that repeats a statement until it reaches a limit. */
export const repeated = (statement: string, setup = ""): string => `${SETUP} ${setup} while true do ${statement} end`;

/** Returns a script that recurses as deeply as it can, and runs the statement in the deepest call. */
const atDepth = (statement: string): string =>
  `local function f() ${"do local a, b, c, d end ".repeat(100)} if not pcall(f) then ${statement} end end f()`;

/** Scripts that need much more stack than their calls and local variables suggest. */
export const DEEP_SCRIPTS: Readonly<Record<string, string>> = {
  "many values in an assignment": `local a, b local function f() a, b = ${"1,".repeat(5000)}1 f() end f()`,
  "many loops": `local function f() ${"for i = 1, 0, 1 do end ".repeat(500)} f() end f()`,
  "a deep expression": `local function f() return f()${"+1".repeat(390)} end f()`,
  "deep calls": `local function f() return ${"type(1, 2, ".repeat(180)}f()${")".repeat(180)} end f()`,
  "deep keys of tables": `local function f() return ${"{[".repeat(90)}f()${`${"+1".repeat(300)}]=1}`.repeat(90)} end f()`,
  "deep functions with deep expressions": `return ${"(function() return ".repeat(40)}1${` end)()${"+1".repeat(350)}`.repeat(40)}`,
  "a long name of a function": `local t = {} function t${".a".repeat(20_000)}() end`,
  "deep calls with many arguments": `local function f() return ${"type(1, 2, 3, ".repeat(120)}(f())${", type(1))".repeat(120)} end f()`,
  "small calls": "local function f() f() end f()",
  "calls of a table": "local t = setmetatable({}, {__call = function(t, ...) t:a(...) end}) t.a = t t()",
  "calls from pcall": "local t = {} for i = 1, 2000 do t[i] = pcall end pcall(unpack(t))",
  "calls from an operator": "local t = setmetatable({}, {__lt = function(a, b) return a >= b end}) return t < t",
  "calls from gsub": "local function f() string.gsub('a', 'a', f) end f()",
  "calls from format":
    "local t = setmetatable({}, {__tostring = function(t) return ('%s'):format(t) end}) return tostring(t)",
  "calls from sort": "local function f() table.sort({1, 2}, f) end f()",
  "deep JSON in a deep call": atDepth("cjson.encode(cjson.decode(('['):rep(999) .. (']'):rep(999)))"),
  "a deep pattern in a deep call": atDepth("string.find(('a'):rep(999), ('a-'):rep(999))"),
  "a deep expression that is compiled in a deep call": atDepth("loadstring('return 1' .. ('+1'):rep(390))()"),
  "deep calls that are compiled in a deep call": atDepth("loadstring('local f f' .. ('()'):rep(245))()"),
  "deep tables that are compiled in a deep call": atDepth(
    "loadstring('return ' .. ('{type('):rep(90) .. (')}'):rep(90))()",
  ),
};

export const WORST_SCRIPTS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(Object.entries(EXPENSIVE_STATEMENTS).map(([name, parts]) => [name, repeated(...parts)])),
  ...DEEP_SCRIPTS,
  "a long status many times in the reply": `${SETUP} local ok = {ok = s} for i = 1, 5e4 do t[i] = ok end return t`,
  "a chain of metatables": repeated("x = t.a", "for i = 1, 98 do t = setmetatable({}, {__index = t}) end"),
  "fractions as texts": repeated("x = 1.5e-300 .. ''"),
  "a huge exponent": repeated("math.ldexp(1, 2^52)"),
  "many names in deep blocks": `${"do ".repeat(180)}${"a=a ".repeat(20_000)}${"end ".repeat(180)}`,
  "a long source": `local t = {${"a,".repeat(170_000)}}`,
  "a long bracket": `--[${"=".repeat(100_000)}[${"]=".repeat(100_000)}`,
  powers: repeated("x = 1.0000001 ^ 1234567.5"),
};

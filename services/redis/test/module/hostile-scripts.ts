// Lua scripts that try to take the processor, the memory or the stack of a replica.
import type { Chance } from "./compare/chance.ts";

const deep = (open: string, inner: string, close: string, depth = 100_000): string =>
  `${open.repeat(depth)}${inner}${close.repeat(depth)}`;

export const HOSTILE_SCRIPTS: readonly string[] = [
  // Processor
  "while true do end",
  "repeat local x = #KEYS until false",
  "for i = 1, math.huge do end",
  "local function f(n) if n < 2 then return n end return f(n - 1) + f(n - 2) end return f(60)",
  "return string.rep('a', 100000):find(string.rep('a*', 30) .. 'b')",
  "return string.rep('a', 8000):match(string.rep('a-', 20) .. 'b')",
  "return string.rep('(', 100000):find('%b()')",
  "return (string.rep('x', 1000000):gsub('.', function(c) return c:rep(1000) end))",
  "return (string.rep('x', 1000000):gsub('', 'yyyyyyyyyy'))",
  "local t = {} for i = 1, 100000 do t[i] = math.random() end table.sort(t, function() return true end)",
  "local t = {} for i = 1, 1000000 do t[i] = -i end table.sort(t) return #t",
  "local t = {} for i = 1, 100000 do table.insert(t, 1, i) end return #t",
  "local t = {} for i = 1, 100000 do t[i] = i end while true do table.remove(t, 1) table.insert(t, i) end",
  "local t = {} for i = 1, 50000 do t[i] = i end while next(t) do t[next(t)] = nil end return 1",
  "local s = string.rep('x', 1000000) while true do s:upper() end",
  "local s = string.rep('x', 1000000) while true do s:byte(-1) s:sub(2) end",
  "local s = string.rep('x', 8000000) while true do redis.sha1hex(s) end",
  "while true do tostring({}) tonumber('1e308') end",
  "local a, b = string.rep('x', 1000000), string.rep('x', 1000000) while a == b do a, b = b .. '', a .. '' end",
  // Memory
  "local t = {} while true do t[#t + 1] = {} end",
  "local t = {} while true do t = {t, t} end",
  "local s = 'x' while true do s = s .. s end",
  "local t = {} for i = 1, 1e9 do t[i * 1000] = i end",
  "return string.rep('x', 2 ^ 31)",
  "return string.rep('', 1e15)",
  "return string.format('%1000000000d', 1)",
  "return string.format('%99.99f', 1e308):rep(1000000)",
  "return table.concat({}, 'x', 1, 1e9)",
  "return {unpack({}, 1, 1e8)}",
  "return {string.rep('x', 1000000):byte(1, -1)}",
  "local f = {} while true do f[#f + 1] = function() return f end end",
  "local t = {} for i = 1, 8000 do t[i] = string.rep('x', 4000) .. i end return t",
  "return {('x'):rep(30000000), ('y'):rep(1000000)}",
  // Stack
  "local function f() return f() + 1 end return f()",
  "local function f() return pcall(f) end return f()",
  "local function f(...) return f(1, ...) end return f()",
  "local t = {} setmetatable(t, {__index = function(t, k) return t[k] end}) return t.x",
  "local t = setmetatable({}, {}) getmetatable(t).__index = t return t.x",
  "local t = setmetatable({}, {__tostring = function(t) return tostring(t) end}) return tostring(t)",
  "local t = setmetatable({}, {__eq = function(a, b) return a == b end}) return t == setmetatable({}, getmetatable(t))",
  "local function f(s) return s:gsub('.', f) end return f('x')",
  "local t = {3, 2, 1} local function f() table.sort(t, f) return true end f()",
  "local t = {} t[1] = t return t",
  "local t = {} for i = 1, 60 do t = {t, t} end return t",
  "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
  "local f while true do local before = f f = function() return before end end",
  "local t = {} for i = 1, 100000 do t = {t} end return t",
  "local t = {} for i = 1, 100000 do t = {t} end return cjson.encode(t)",
  "local t = {} t[1] = t return cmsgpack.pack(t)",
  "return cjson.decode(string.rep('[', 1000000))",
  "return cjson.decode(string.rep('{\"a\":', 100000) .. '1' .. string.rep('}', 100000))",
  "return cmsgpack.unpack(string.rep('\\145', 1000000))",
  "return cmsgpack.unpack('\\221\\255\\255\\255\\255')",
  "return struct.unpack('c1000000000', 'x')",
  "return struct.pack('I32', 2 ^ 200)",
  // Errors
  "while true do pcall(function() while true do end end) end",
  "while true do pcall(error, {err = string.rep('x', 1000)}) end",
  "error(setmetatable({}, {__tostring = error}))",
  "return redis.error_reply(string.rep('\\r\\n', 100000))",
  "return {err = string.rep('x', 10000000)}",
  "return xpcall and xpcall(error, function(e) return error(e) end) or error()",
  // Commands
  "while true do redis.call('SET', KEYS[1], ARGV[1]) end",
  "while true do redis.pcall('APPEND', 'text', ARGV[1]) end",
  "while true do redis.pcall('SMEMBERS', 'set') end",
  "while true do redis.pcall('LRANGE', 'list', 0, -1) end",
  "while true do redis.pcall('NONSENSE', ARGV[1]) end",
  "while true do pcall(redis.call, 'GET') end",
  "local n = 0 while true do n = n + 1 redis.call('RPUSH', 'target ' .. n, n) end",
  "return redis.pcall('EVAL', 'return 1', 0)",
  "return redis.pcall('TXN.EXEC', '0', '2', 'GET', 'text')",
  "return redis.call(unpack(redis.call('LRANGE', 'list', 0, 5000)))",
  "redis.setresp(3) return redis.call('HGETALL', 'hash')",
  "return {redis.pcall('SMEMBERS', 'set'), redis.pcall('SMEMBERS', 'set'), redis.pcall('HGETALL', 'hash')}",
  // Text that is hard to compile
  `return ${deep("(", "1", ")")}`,
  `return ${deep("{", "", "}")}`,
  `return ${deep("not ", "nil", "")}`,
  `return ${deep("-", "1", "").replaceAll("--", "- -")}`,
  `return ${deep("'a'..", "'a'", "")}`,
  `return ${deep("1+", "1", "")}`,
  `return ${deep("2^", "1", "")}`,
  `local a = {} return a${deep(".a", "", "")}`,
  `return ${deep("function() return ", "1", " end", 10_000)}`,
  `${deep("if true then ", "", " end", 10_000)}`,
  `${deep("do ", "", " end", 10_000)}`,
  `return {${deep("1,", "", "", 1_000_000)}}`,
  `${deep("local a = 1 ", "", "", 10_000)}`,
  `${deep("a = 1 ", "", "", 300_000)}`,
  `${deep("a = function() end ", "", "", 100_000)}`,
  `return [${deep("=", "", "")}[x]${deep("=", "", "")}]`,
  `return "${"\\065".repeat(500_000)}"`,
  `--[[${"x".repeat(2_000_000)}`,
  `return ${"9".repeat(1_000_000)}`,
];

/**
 * Returns a random script of `HOSTILE_SCRIPTS`. Sometimes the script is wrapped in a loop that ignores its errors, and sometimes
 * it follows a write.
 */
export function hostileScript(chance: Chance): string {
  const script = chance.pick(HOSTILE_SCRIPTS);
  if (chance.once(4)) return `while true do pcall(function(...) ${script}\n end) end`;
  return chance.once(4) ? `redis.call('SET', KEYS[1], 'x') ${script}` : script;
}

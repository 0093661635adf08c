// Lua scripts: calls of commands, conversion of replies and arguments, and errors.
import { sha1 } from "@quorate/machine";
import type { Chance } from "./chance.ts";
import type { Words } from "./compare.ts";

/**
 * The Lua scripts that run on both Quorate and Redis, whose replies are then compared. They use KEYS[1], KEYS[2], ARGV[1] and
 * ARGV[2].
 */
const SCRIPTS = [
  "return redis.call('SET', KEYS[1], ARGV[1])",
  "return redis.call('GET', KEYS[1])",
  "return {redis.call('GET', KEYS[1]), redis.call('LLEN', KEYS[2])}",
  "return redis.pcall('INCRBY', KEYS[1], ARGV[1])",
  "redis.call('INCR', KEYS[2]) return redis.call('INCRBY', KEYS[1], ARGV[1])",
  "local r = redis.pcall('LPUSH', KEYS[1], ARGV[1], ARGV[2]) if type(r) == 'table' then return r.err end return r + 0.5",
  "return redis.call('LRANGE', KEYS[1], 0, -1)",
  "return #redis.call('LRANGE', KEYS[1], 0, -1)",
  "return redis.call('ZADD', KEYS[1], ARGV[1], ARGV[2])",
  "return type(redis.call('ZSCORE', KEYS[1], ARGV[2]))",
  "redis.setresp(3) local r = redis.call('ZSCORE', KEYS[1], ARGV[2]) return r and r.double",
  "redis.setresp(3) return redis.call('HGETALL', KEYS[1])",
  "return redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])",
  "return {1, 2.9, 'three', {ARGV[1], true, false}, 5, nil, 7}",
  "return {-2.9, 1e20, -1e20, 0/0}",
  "return {true, false}",
  "return ARGV[3]",
  "return {ok = ARGV[1]}",
  "return {err = ARGV[1]}",
  "return redis.error_reply(ARGV[1])",
  "return redis.status_reply(ARGV[1])",
  "return {double = 1.5}",
  "return {map = {a = 1}}",
  "return {set = {a = true}}",
  "return redis.sha1hex(ARGV[1])",
  "return cjson.encode({ARGV[1], #KEYS, redis.call('EXISTS', KEYS[1]) == 1})",
  "return cmsgpack.pack({ARGV[1], 1, {2}})",
  "local n = ARGV[1] return n + 1",
  "return ARGV[1] .. nil",
  "return KEYS[1].x.y",
  "return undefined_variable",
  "variable = 1",
  "return _G[pcall]",
  "return _G[1.5]",
  "return redis.acl_check_cmd(pcall)",
  "return redis.acl_check_cmd()",
  "return next({a = 1}, 'b')",
  "error('failed')",
  "error({err = 'CODE failed'})",
  "redis.call('SET', KEYS[1], 'kept') error('after a write')",
  "local ok, e = pcall(redis.call, 'LPUSH', KEYS[1], 'x') return {ok, tostring(e)}",
  "local ok, e = pcall(redis.call, 'GET') error(e)",
  "return redis.call()",
  "return redis.call({})",
  "return redis.call('GET', true)",
  "return redis.call('SET', KEYS[1], 1.5)",
  "return redis.call('SET', KEYS[1], 1e300)",
  "return redis.call('nosuch', 1)",
  "return redis.call('get')",
  "return redis.call('EVAL', 'return 1', 0)",
  "return redis.call('MULTI')",
  "return redis.log('x')",
  "return redis.setresp(5)",
  "return syntax error",
  "return 'unfinished",
  "#!lua\nreturn redis.call('GET', KEYS[1])",
  "#!lua flags=no-writes\nreturn redis.call('SET', KEYS[1], 'x')",
  "#!lua flags=unknown\nreturn 1",
  "#!js\nreturn 1",
  "local t = {}\nfor i = 1, 10 do\n  t[i] = redis.call('RPUSH', KEYS[2], i)\nend\nreturn t",
];

const LIBRARY = `#!lua name=lib
local calls = 0
redis.register_function('get', function(keys, args) return redis.call('GET', keys[1]) end)
redis.register_function('fail', function(keys, args)
  return redis.call('LPUSH', keys[1], 'x')
end)
redis.register_function{function_name='only_reads', callback=function(keys, args)
  return redis.call('SET', keys[1], args[1])
end, flags={'no-writes'}}`;

const FUNCTION_COMMANDS: readonly Words[] = [
  ["FUNCTION", "LOAD", LIBRARY],
  ["FUNCTION", "LOAD", "REPLACE", LIBRARY],
  ["FUNCTION", "LOAD", "return 1"],
  ["FUNCTION", "LOAD", "#!lua name=other\nreturn 1"],
  ["FUNCTION", "LOAD", "#!lua name=other\nsyntax error"],
  ["FUNCTION", "LOAD", "#!lua name=other\nredis.register_function('get', function() return 1 end)"],
  ["FUNCTION", "LOAD", "#!lua name=other\nredis.register_function('get')"],
  ["FUNCTION", "LOAD", "#!lua\nreturn 1"],
  ["FUNCTION", "DELETE", "lib"],
  ["FUNCTION", "FLUSH"],
  ["FUNCTION", "nosuch"],
];

export function scripts(chance: Chance): readonly Words[] {
  const script = chance.pick(SCRIPTS);
  const keys = [chance.key(), chance.key()];
  const numkeys = chance.once(12) ? chance.pick(["-1", "9", "x", "0", "1"]) : "2";
  const args = [numkeys, ...keys, chance.value(), chance.value()];
  const readonly = chance.once(6) ? "_RO" : "";
  switch (chance.below(12)) {
    case 0:
      return [["SCRIPT", "LOAD", script]];
    case 1:
      return [["SCRIPT", "EXISTS", sha1(script), sha1(chance.pick(SCRIPTS))]];
    case 2:
      return [["SCRIPT", chance.pick(["FLUSH", "EXISTS", "nosuch", "LOAD"]), ...chance.some(0, 1, () => "sync")]];
    case 3:
    case 4:
      return [[`EVALSHA${readonly}`, sha1(script), ...args]];
    case 5:
      return [chance.pick(FUNCTION_COMMANDS)];
    case 6:
      return [[`FCALL${readonly}`, chance.pick(["get", "fail", "only_reads", "missing"]), ...args]];
    default: {
      // Only Redis remembers the scripts of EVAL_RO.
      const load = readonly === "" ? [] : [["SCRIPT", "LOAD", script]];
      return [...load, [`EVAL${readonly}`, script, ...args]];
    }
  }
}

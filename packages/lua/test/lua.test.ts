import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { findSourceMap } from "node:module";
import { join } from "node:path";
import { atScale, scaled, temporaryDirectory } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished } from "vitest";
import { compile } from "../src/compiler.ts";
import { LuaEngine, type LuaValue, listOf, tableOf } from "../src/index.ts";
import { SHOW, SNIPPETS } from "./snippets.ts";

const LIMITS = { steps: 200_000, memoryBytes: 50_000_000 };
const NAMES = Array.from({ length: 100 }, (_, at) => `a${at}`).join();
const engine = new LuaEngine();

function run(source: string, globals: Readonly<Record<string, LuaValue>> = {}, limits = LIMITS): LuaValue {
  return engine.run(engine.compile(source, "lua"), { limits, seed: () => 1, globals });
}

/** Runs a Lua snippet, and returns its result or its error as text. */
function outcome(source: string): string {
  try {
    return String(run(`${SHOW}return all((function() ${source}\nend)())`));
  } catch (error) {
    return `ERR ${(error as Error).message}`;
  }
}

describe("Lua", () => {
  it.each(SNIPPETS)("gives the result of Lua 5.1: %s", (source, result) => {
    expect(outcome(source)).toBe(result);
  });

  it.each([
    ["(t.k)", "field 'k' (a string value)"],
    ["(1 and s)", "local 's' (a string value)"],
    ["(not -1 or t.k)", "field 'k' (a string value)"],
    ["(2^2%3 and t.k)", "field 'k' (a string value)"],
    ["((s or t) and t.k)", "field 'k' (a string value)"],
    ["(s and t.k)", "a string value"],
    ["(1/0 and t.k)", "a string value"],
    ["(t.k or s)", "a string value"],
  ])("names the operand %s in an error as Lua 5.1 does", (operand, name) => {
    const message = outcome(`local s,t='text',{k='v'} return ${operand}+1`);
    expect(message.split("attempt to perform arithmetic on ")[1]).toBe(name);
  });

  const hasLua = spawnSync("lua5.1", ["-v"]).status === 0;
  it.runIf(atScale("all") && hasLua)("computes the same as lua5.1 for random expressions", async () => {
    const atom = fc.constantFrom(
      "1",
      "2.5",
      "-3",
      "0",
      "'a'",
      "'7'",
      "nil",
      "true",
      "false",
      "x",
      "#s",
      "s",
      "t[1]",
      "t.k",
    );
    const operator = fc.constantFrom("+", "-", "*", "/", "%", "..", "==", "~=", "<", "<=", ">", ">=", "and", "or");
    const { expression } = fc.letrec<{ expression: string }>((tie) => ({
      expression: fc.oneof(
        { depthSize: "small" },
        atom,
        fc.tuple(tie("expression"), operator, tie("expression")).map(([a, op, b]) => `(${a} ${op} ${b})`),
        tie("expression").map((a) => `not ${a}`),
        tie("expression").map((a) => `(pcall(function() return ${a} end))`),
      ),
    }));
    const directory = temporaryDirectory("lua");
    const expressions = await fc.sample(expression, {
      numRuns: scaled({ small: 2000, all: 2000, long: 40_000 }),
      seed: 7,
    });
    const bodies = expressions.map((text) => `pcall(function() local x,s,t=4,'text',{5,k='v'} return ${text} end)`);
    const source = `${SHOW}local r={} ${bodies.map((body) => `r[#r+1]=all(${body})`).join(" ")} return table.concat(r,'\\n')`;
    const file = join(directory, "program.lua");
    // One program of this size has too many constants for Lua, so it runs in parts.
    for (let at = 0; at < bodies.length; at += 50) {
      const part = `${SHOW}local r={} ${bodies
        .slice(at, at + 50)
        .map((body) => `r[#r+1]=all(${body})`)
        .join(" ")} return table.concat(r,'\\n')`;
      execFileSync("sh", ["-c", `cat > ${file}`], { input: part });
      const real = execFileSync("lua5.1", [
        "-e",
        `local h=io.open('${file}') local s=h:read('*a') io.write(loadstring(s,'=lua')())`,
      ]).toString("latin1");
      expect(String(run(part)).split("\n")).toEqual(real.split("\n"));
    }
    expect(source.length).toBeGreaterThan(0);
    expect(readFileSync(file).length).toBeGreaterThan(0);
  });

  it("decodes and encodes JSON of 1,000 levels, as Redis does", () => {
    expect(run("return #cjson.encode(cjson.decode(('['):rep(1000) .. 1 .. (']'):rep(1000)))")).toBe(2001);
  });

  it("packs and unpacks JSON, MessagePack and structs", () => {
    const json = 'local t=cjson.decode(\'{"a":[1,2.5,null],"b":"\\\\u20ac"}\') return cjson.encode(t)';
    expect(run(json)).toBe('{"a":[1,2.5,null],"b":"\xe2\x82\xac"}');
    expect(run("local t=cmsgpack.unpack(cmsgpack.pack({1,nil,3,n=4})) return t[3]..t.n")).toBe("34");
    expect(run("local a,b=cmsgpack.unpack(cmsgpack.pack({1,{x='y'}},-5.5)) return a[2].x..b")).toBe("y-5.5");
    expect(run("return struct.pack('>I2c0', 258, 'ab')")).toBe("\x01\x02ab");
    expect(run("return table.concat({struct.unpack('<i2Bc0', '\\255\\255\\2abc')}, ' ')")).toBe("-1 ab 6");
  });
});

describe("limits of a script", () => {
  const isLimit = (limit: string) => expect.objectContaining({ name: "LimitError", limit });
  const failure = (source: string, limits = LIMITS): unknown => {
    try {
      return run(source, {}, limits);
    } catch (error) {
      return error;
    }
  };

  it.each([
    "while true do end",
    "repeat until false",
    "for i=1,1e18 do end",
    "local function f() pcall(f) pcall(f) end f()",
    "while true do pcall(error) end",
    "return ('a'):rep(200):find(('a?'):rep(200)..('a'):rep(200))",
    "local t={} for i=1,1e5 do t[i]=i end while true do table.sort(t, function() return true end) end",
  ])("%s ends by its steps", (source) => {
    expect(failure(source)).toEqual(isLimit("steps"));
  });

  it.each([
    "local s='x' while true do s=s..s end",
    "return ('x'):rep(1e9)",
    "return ('x'):rep(1e5):gsub('x', ('y'):rep(1e4))",
    "local t={} for i=1,1e9 do t[i]={('x'):rep(1000)} end",
    "return string.format('%99.99f', 1):rep(1e7)",
  ])("%s ends by its memory", (source) => {
    expect(failure(source, { ...LIMITS, steps: 1e9 })).toEqual(isLimit("memory"));
  });

  it.each([
    ["comparisons of long strings", "local a, b = ('x'):rep(1e5), ('x'):rep(1e5)", "local c = a == b"],
    ["long keys, which V8 does not hash as a whole", "local t, key = {}, ('x'):rep(2e4)", "t[key] = 1"],
    [
      "searches for the next element",
      "local t = {} for i = 1, 5e3 do t[i] = i end for i = 1, 4999 do t[i] = nil end",
      "next(t)",
    ],
    ["errors", "", "pcall(error)"],
    ["new tables and functions", "", "local t = {{}, {}, function() end}"],
    ["encoded values", "local t = {1, 2, 3, 4, 5, 6, 7, 8, 9}", "cjson.encode(t)"],
  ])("counts %s as more than one step", (_, setup, body) => {
    let passes = 0;
    const count = (): LuaValue => {
      passes++;
      return undefined;
    };
    expect(() => run(`${setup} while true do count() ${body} end`, { count })).toThrow("a limit: steps");
    expect(passes).toBeGreaterThan(0);
    expect(passes).toBeLessThan(5000);
  });

  it.each([
    ["a sort that fails", "local t = {} for i = 1, 5000 do t[i] = true end", "pcall(table.sort, t)", 50],
    ["a replacement that fails", "local r = ('a'):rep(2e4) .. '%9'", "pcall(string.gsub, 'a', 'a', r)", 50],
    ["each result, which a frame can keep", "local s = ('a'):rep(5000)", "local a, b = s:byte(1, -1)", 50],
  ])("counts %s", (_, setup, body, passesMax) => {
    let passes = 0;
    const count = (): undefined => void passes++;
    expect(() => run(`${setup} while true do count() ${body} end`, { count })).toThrow("a limit: steps");
    expect(passes).toBeLessThan(passesMax);
  });

  it.each([
    ["iterators of gmatch", "t[i] = string.gmatch('', '')", 300],
    [
      "captured locals",
      `local ${NAMES} t[i] = function() end if not t then t = function() return ${NAMES} end end`,
      800,
    ],
  ])("counts the memory of %s", (_, body, bytes) => {
    const limits = { steps: 1e9, memoryBytes: 1000 * bytes };
    expect(failure(`local t = {} for i = 1, 1000 do ${body} end`, limits)).toEqual(isLimit("memory"));
  });

  it("reverses a long string", () => {
    expect(run("return ('abc'):rep(5000):reverse() == ('cba'):rep(5000)")).toBe(true);
  });

  it("ends recursion with an error that the script can catch", () => {
    expect(run("local function f() return 1 + f() end local ok, e = pcall(f) return e")).toMatch(/stack overflow/);
    expect(
      run(
        "local t=setmetatable({},{}) getmetatable(t).__index=function(t,k) return t[k..k:sub(1,1)] end return pcall(function() return t.x end)",
      ),
    ).toBe(false);
    const wide = `local function f(${Array.from({ length: 150 }, (_, at) => `a${at}`).join()}) return 1 + f() end`;
    expect(run(`${wide} return select(2, pcall(f))`)).toMatch(/stack overflow/);
  });

  it.each([
    ["parentheses", `return ${"(".repeat(10_000)}1${")".repeat(10_000)}`],
    ["operators", `return 1${"+1".repeat(10_000)}`],
    ["concatenations", `return 1${"..1".repeat(10_000)}`],
    ["negations", `return ${"not ".repeat(10_000)}1`],
    ["tables", `return ${"{".repeat(10_000)}${"}".repeat(10_000)}`],
    ["functions", `return ${"function() return ".repeat(10_000)}1${" end".repeat(10_000)}`],
    ["locals", "local a ".repeat(10_000)],
    ["calls", `return type${"(1)".repeat(10_000)}`],
  ])("refuses nested %s that JavaScript could not parse", (_, source) => {
    expect(failure(source)).toMatchObject({ name: "LuaSyntaxError" });
  });

  it("accepts long flat programs", () => {
    expect(run(`local a = 1 ${"if a == 2 then a = 3 end ".repeat(5000)} return a`)).toBe(1);
    expect(run(`local a = 1 if a == 0 then ${"elseif a == 2 then a = 3 ".repeat(5000)} end return a`)).toBe(1);
    expect(run(`return #{${"1,".repeat(50_000)}}`)).toBe(50_000);
  });
});

describe("the same result in every process", () => {
  it.each(["0/0", "-(0/0)", "math.sqrt(-1)", "struct.unpack('>d', '\\127\\244\\1\\2\\3\\4\\5\\6')"])(
    "packs the NaN of %s with the same bits",
    (nan) => {
      const double = "\xff\xf8\0\0\0\0\0\0";
      expect(run(`local x = ${nan} return cmsgpack.pack(x) .. struct.pack('>df', x, x)`)).toBe(
        `\xcb${double}${double}\xff\xc0\0\0`,
      );
    },
  );

  it.each(["pcall", "function() end", "{}", "cjson.null"])("shows no JavaScript text for the global %s", (key) => {
    expect(() => run(`return _G[${key}]`)).toThrow(
      /^lua:1: Second argument to luaProtectedTableError must be a string or number$/,
    );
  });

  it("uses no function of Math that an engine may approximate, in this package, the machine and the module of Redis", () => {
    const approximated = /Math\.(?:a?(?:sin|cos|tan)h?|atan2|cbrt|exp|expm1|hypot|log(?:1p|2|10)?|pow)\b/;
    const files = ["../src", "../../machine/src", "../../../services/redis/src/module"].flatMap((path) => {
      const directory = join(import.meta.dirname, path);
      return readdirSync(directory, { encoding: "utf8", recursive: true }).map((name) => join(directory, name));
    });
    const sources = files.filter((file) => /(?<!\.test)\.ts$/.test(file));
    expect(sources.filter((file) => approximated.test(readFileSync(file, "utf8")))).toEqual([]);
  });

  it("relies on exact powers of two", () => {
    for (let exponent = -1074, power = Number.MIN_VALUE; exponent <= 1024; exponent++, power *= 2)
      expect(2 ** exponent).toBe(power);
  });

  it("continues an iteration that has emptied the array of a table", () => {
    expect(run("local t = {1, 2, a = 3} for k in pairs(t) do t[k] = nil end return next(t)")).toBeUndefined();
  });
});

describe("isolation of scripts", () => {
  it("keeps strings of digits, which V8's parser hashes without a seed, out of the compiled code", () => {
    expect(compile("return '65536'", "lua").code).not.toContain("65536");
    expect(run("return '65536'")).toBe("65536");
  });

  it("keeps names and texts of the source out of the compiled code", () => {
    const { code } = compile("local constructor, eval = '`process`\"' return eval, process, 'globalThis'", "lua");
    expect(code.replace(/"(?:[^"\\]|\\.)*"/g, "")).not.toMatch(/process|eval|constructor|globalThis|`/);
  });

  it.each(["constructor", "__proto__", "toString", "R", "S", "process", "globalThis", "undefined"])(
    "does not reach JavaScript through %s",
    (name) => {
      expect(outcome(`return ${name}`)).toMatch(/nonexistent global variable/);
      expect(outcome(`local t = {} return t.${name}, ('x').${name}`)).toBe("n:nil n:nil");
    },
  );

  it("lists the globals in an order that does not depend on earlier scripts", () => {
    run("return 1", { second: true, first: true });
    const names = "local names = '' for name in pairs(_G) do names = names .. ' ' .. name end return names";
    expect(run(names, { first: true, second: true })).toMatch(/ first second$/);
  });

  it("counts the same steps wherever an earlier script left the iteration over a library", () => {
    const left = ["next(string)", "next(string, 'rep')"].map((earlier) => {
      run(earlier);
      run("next(string, 'reverse')");
      return engine.runtime.steps;
    });
    expect(left[0]).toBe(left[1]);
  });

  it("leaves nothing behind for the next script", () => {
    for (const source of [
      "x = 1",
      "string.x = 1",
      "math.pi = 3",
      "getmetatable('').__index = nil",
      "rawset(_G, 'x', 1)",
    ])
      expect(outcome(source)).toMatch(/readonly table/);
    run("cjson.encode_number_precision(3) math.randomseed(5)");
    expect(run("return cjson.encode(1.23456)")).toBe("1.23456");
    const random = "return math.random(1e9)..':'..tostring({})";
    expect(run(random)).toBe(run(random));
  });

  it.each(["//", "/*", "\\//"])("keeps Node.js from loading a source map that a string names after %s", (start) => {
    const wasEnabled = process.sourceMapsEnabled;
    process.setSourceMapsEnabled(true);
    onTestFinished(() => process.setSourceMapsEnabled(wasEnabled));
    const map = `data:application/json;base64,${btoa('{"version":3,"sources":[],"mappings":""}')}`;
    const commentsOf = (url: string): string => `${start}# sourceURL=${url} ${start}# sourceMappingURL=${map} `;
    new Function(`return ${JSON.stringify(commentsOf("file:///control.js"))}`);
    expect(findSourceMap("file:///control.js")).toBeDefined();
    const text = commentsOf("file:///script.js");
    expect(run(`return [[${text}]]`)).toBe(text);
    expect(run(`return loadstring("return [[" .. text .. "]]")()`, { text })).toBe(text);
    expect(findSourceMap("file:///script.js")).toBeUndefined();
  });

  it("passes values in and out", () => {
    const call = (...args: LuaValue[]): LuaValue => args.length;
    expect(
      run("return redis.call(KEYS[1], unpack(KEYS))", { KEYS: listOf(["a", "b"]), redis: tableOf({ call }) }),
    ).toBe(3);
    expect(outcome("return redis")).toMatch(/nonexistent global/);
  });

  it("compiles any text to valid JavaScript, or refuses it", async () => {
    const word = fc.constantFrom(
      ..."and break do else elseif end false for function if in local nil not or repeat return then true until while".split(
        " ",
      ),
      ..."a b = == ~= < ( ) { } [ ] ; : , . .. ... + - * / ^ # 1 2.5 'x' \"y\" [[z]] -- \n".split(" "),
    );
    await fc.assert(
      fc.property(fc.array(word, { maxLength: 30 }), (words) => {
        const found = outcome(words.join(" "));
        expect(found).not.toMatch(/SyntaxError|is not defined|Unexpected token/);
      }),
      { numRuns: scaled({ small: 500, all: 5_000, long: 200_000 }) },
    );
  });
});

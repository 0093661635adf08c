// Generates Lua programs from a grammar. They call every function of the libraries, with fitting and with wrong arguments, in hot
// loops and at the end of the stack. Each returns and stores all values and errors that it saw.
import { Driver } from "@quorate/test-kit/driver";
import type { Chance } from "../compare/chance.ts";
import type { Generator } from "../compare/compare.ts";
import { atDepth, CYCLES, DEEP_STATEMENTS, NESTINGS, nested } from "./recursions.ts";

/** The type of a generated Lua expression: number, string, table, function, or any value. */
type Type = "n" | "s" | "t" | "f" | "a";

/**
 * The names of all library functions that a Lua script can call. The list is produced by a script that runs on a real state
 * machine, so that the randomly generated programs automatically cover a newly added function.
 */
export const LIBRARY_FUNCTIONS: readonly string[] = new Driver()
  .cli(
    `EVAL "local names = {}
    for name, value in pairs(_G) do
      if type(value) == 'function' then table.insert(names, name)
      elseif type(value) == 'table' and name ~= '_G' and name ~= 'server' then
        for field, inner in pairs(value) do if type(inner) == 'function' then table.insert(names, name .. '.' .. field) end end
      end
    end return table.concat(names, ' ')" 0`,
  )
  .slice(1, -1)
  .split(" ");

const NUMBERS = "0 1 2 3 -1 7 255 0.1 -2.5 1e15 1e300 5e-324 2^31 2^53 -2^63 (0/0) (1/0) -(1/0) -0 math.pi n".split(
  " ",
);
const STRINGS = [
  ..."|a|abc|hello world|12|007|0x1F| 1e3 |nan|-inf|\\0\\255|[1,{}]|\\203\\127\\244\\0\\0\\0\\0\\0\\1|GET".split("|"),
].map((text) => `'${text}'`);
const PATTERNS = ["%a+", "(.)(.)", "^%s*(.-)%s*$", "%b[]", "%f[%w]%w", "()", "[^%d]*", "(a", "%", "(.)%1"];
const FORMATS = ["%d", "%5.2f", "%.17g", "%e", "%#x", "%q", "%-8s", "%c", "%g"];
const LAYOUTS = [">d", "<d", "f", ">i4", "<I2", "b", "!8bd", "l"];
const EVENTS = "index newindex call add concat unm eq lt le tostring".split(" ");
const OPERATORS = "+ - * / % ^ .. == ~= < <= > >= and or".split(" ");

/**
 * The grammar of the random Lua programs: the templates of expressions, for each type of value. In a template, `$n` stands for a
 * random expression of the type `n` (number), and likewise for the other types. `$P`, `$F` and `$L` stand for a string pattern, a
 * format string, and a layout for packing binary data.
 */
const RULES: Readonly<Record<Type, readonly string[]>> = {
  n: [
    ..."+-*/%^".split("").map((operator) => `($n ${operator} $n)`),
    "(- $n)",
    "(#$s)",
    "(#$t)",
    "(tonumber($s) or $n)",
    "(struct.unpack($L, $s:rep(2) .. '0123456789abcdef'))",
    "math.random(100)",
  ],
  s: [
    "($s .. $n)",
    "tostring($a)",
    "string.format($F, $n)",
    "$s:sub($n, $n)",
    "$s:rep(3)",
    "($s:gsub($P, $a))",
    "($s:match($P) or $s)",
    "cjson.encode($a)",
    "cmsgpack.pack($a)",
    "cmsgpack.pack($n)",
    "struct.pack($L, $n)",
    "table.concat({$s, $n}, $s)",
  ],
  t: [
    "({$a, $a, $a})",
    "({$n, $n, $n, $n})",
    "({[$a] = $a, [$n] = $a, [$s] = $a, $a})",
    "({$s:byte(1, -1)})",
    "({$s:find($P)})",
    "({pcall($f, $a)})",
    "({cmsgpack.unpack($s)})",
    ...EVENTS.map((event) => `setmetatable({}, {__${event} = $f})`),
  ],
  f: [
    "(function(a, ...) return $a, ... end)",
    "(function() error($a) end)",
    "$s:gmatch($P)",
    "loadstring('return ...')",
  ],
  a: ["$n", "$n", "$s", "$s", "$t", "$f", "$t[$a]", "$t[$a]", "$a[$a]", "$f($a, $a)", "(not $a)"],
};

/** The template of the usual arguments for the functions of each Lua library, keyed by the name of the library. */
const ARGUMENTS: Readonly<Record<string, string>> = {
  math: "$n, $n",
  bit: "$n, $n",
  string: "$s, $a, $a",
  table: "$t, $a",
};

const STATEMENTS = [
  "see($a)",
  "see($a, $a)",
  "n = $n",
  "s = $s",
  "t = $t",
  "t[$a] = $a",
  "$t[$a] = $a",
  "for k, v in pairs($t) do see(k, v) end",
  "for k in pairs(t) do t[k] = nil end",
  "for i = 1, 20 do t[$n * i] = i t[i .. ''] = i end see(next(t))",
  "if $a then see($a) else error($a) end",
  "local list = $t table.sort(list, $f) see(list)",
  "see(xpcall($f, $f))",
];

const HEAD = `local seen, n, s, t = {}, 1, 'text', {1, 2, a = 'b'}
local function see(...)
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    if #seen < 200 then seen[#seen + 1] = type(value) == 'table' and cmsgpack.pack(value) or tostring(value) end
  end
end`;

export class Programs {
  readonly #chance: Chance;
  readonly #commands: Generator;
  /**
   * The position, in the list of all Lua library functions, of the next function that a generated program calls. The functions
   * are called in turn, so that a few programs cover all of them.
   */
  #calls: number;

  constructor(chance: Chance, commands: Generator) {
    this.#chance = chance;
    this.#commands = commands;
    this.#calls = chance.below(LIBRARY_FUNCTIONS.length);
  }

  /** Returns the source of a new random script. The script stores its result in its first key. */
  one(): string {
    const statements = this.#chance.some(6, 12, () => `see(pcall(function() ${this.#compound()} end))`);
    return [HEAD, ...statements, "redis.pcall('SET', KEYS[1], table.concat(seen)) return seen"].join("\n");
  }

  #compound(): string {
    const chance = this.#chance;
    return chance.weighted<() => string>(
      [30, () => this.#statement()],
      [1, () => this.#hotLoop()],
      [1, () => this.#recursion()],
    )();
  }

  #statement(): string {
    const chance = this.#chance;
    if (chance.once(2))
      return `see(${this.#libraryCall(LIBRARY_FUNCTIONS[this.#calls++ % LIBRARY_FUNCTIONS.length]!)})`;
    if (!chance.once(6)) return this.#expand(chance.pick(STATEMENTS), 3);
    const words = (this.#commands(chance)[0] ?? []).map(literal);
    return `redis.setresp(${chance.between(2, 3)}) see(redis.${chance.pick(["call", "pcall"])}(${words.join()}))`;
  }

  /**
   * Returns a Lua loop that evaluates a random expression 3,000 times, which is enough for V8 to optimize the JavaScript that
   * runs it. The loop records each change of the expression's value, so a change that the optimization causes shows in the
   * script's result.
   */
  #hotLoop(): string {
    const value = this.#expand(this.#chance.pick(["cmsgpack.pack($n)", "$s"]), 2);
    return `local before for i = 1, 3000 do local now = ${value} if now ~= before then before = now see(i, now) end end`;
  }

  #recursion(): string {
    const chance = this.#chance;
    const source = (): string => literal(nested(chance.pick(Object.values(NESTINGS)), chance.between(1, 200)));
    const leaf = chance.pick([this.#statement(), chance.pick(DEEP_STATEMENTS), `see(loadstring(${source()})())`]);
    const heights = [chance.below(4), `deepest * 0.${chance.below(10)}`];
    return `${atDepth(chance.pick(Object.values(CYCLES)), `see(pcall(function() ${leaf} end))`, heights)} see(deepest)`;
  }

  #libraryCall(name: string, depth = 2): string {
    const chance = this.#chance;
    const usual = chance.once(4) ? undefined : ARGUMENTS[name.split(".")[0]!];
    return `${name}(${this.#expand(usual ?? chance.some(chance.once(8) ? 0 : 1, 3, () => "$a").join(), depth)})`;
  }

  #expand(template: string, depth: number): string {
    const chance = this.#chance;
    return template.replace(/\$(.)/g, (_, type: Type | "P" | "F" | "L") => {
      if (type === "P" || type === "F" || type === "L")
        return `'${chance.pick({ P: PATTERNS, F: FORMATS, L: LAYOUTS }[type])}'`;
      if (depth === 0 || chance.once(3)) return this.#atom(type);
      if (type === "n" && chance.once(4))
        return `(${this.#libraryCall(chance.pick(LIBRARY_FUNCTIONS.filter((name) => /^(?:math|bit)/.test(name))), depth - 1)})`;
      const isOperation = type === "a" && chance.once(8);
      return `(${this.#expand(isOperation ? `$a ${chance.pick(OPERATORS)} $a` : chance.pick(RULES[type]), depth - 1)})`;
    });
  }

  #atom(type: Type): string {
    const chance = this.#chance;
    switch (type) {
      case "n":
        return `(${chance.pick(NUMBERS)})`;
      case "s":
        return chance.once(40) ? "('k'):rep(17000)" : `(${chance.pick([...STRINGS, "s"])})`;
      case "t":
        return chance.pick(["t", "t", "({})", "_G", "KEYS", "redis", "string"]);
      case "f":
        return chance.pick(LIBRARY_FUNCTIONS);
      case "a":
        if (chance.once(5)) return `(${chance.pick(["nil", "true", "false", "cjson.null"])})`;
        return this.#atom(chance.pick(["n", "s", "t", "f"]));
    }
  }
}

const literal = (text: string): string =>
  `"${text.replace(/[^ -~]|["\\]/g, (char) => `\\${String(char.charCodeAt(0)).padStart(3, "0")}`)}"`;

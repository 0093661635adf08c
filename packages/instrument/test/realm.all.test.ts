// A module of `defineModule` that the loader or its plugin has loaded cannot keep state, and cannot catch what differs between replicas.
import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import {
  type CommandDefinition,
  defineModule,
  guardModules,
  integer,
  type Module,
  NO_KEYS,
  printReply,
  Refusal,
  uncountedModules,
} from "@quorate/machine";
import { atEnd, LOADER, temporaryDirectory } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { build } from "esbuild";
import { describe, expect, it, vi } from "vitest";
import { countModules, importCounted, UncountableError } from "../src/index.ts";
import * as realm from "../src/realm.ts";

/** An installed package, which is neither counted nor checked. */
const PACKAGE = `
  let count = 0;
  export const nextId = () => ++count;
  export const evaluate = (text) => [() => eval(text), () => Function(text), () => evaluate.constructor(text)];
  export function caught(run) { try { run(); } catch (error) { return error; } }
  export const now = () => [() => Date.now(), () => new Date(), () => Temporal.Now.instant(), () => Math.random()];
  export const lastMatch = (text) => [RegExp.$1 ?? null, /(.+)/.test(text)];
  export const matches = (source) => new RegExp(source).test("");
  export const lowerTraceLimit = () => (Error.stackTraceLimit = (Error.stackTraceLimit ?? 9) - 1);
  /** Returns all objects that are reachable from the roots. */
  export function reachable(...roots) {
    const found = new Set();
    for (const waiting = [...roots]; waiting.length > 0; ) {
      const value = waiting.pop();
      if (Object(value) !== value || found.has(value)) continue;
      found.add(value);
      waiting.push(Object.getPrototypeOf(value));
      for (const key of Reflect.ownKeys(value)) {
        const { get, set, value: field } = Object.getOwnPropertyDescriptor(value, key);
        waiting.push(get, set, field);
      }
    }
    return [...found];
  }
  export const isForeign = (value) => !(value instanceof Object) && Object.getPrototypeOf(value) !== null;
  export const isFrozen = Object.isFrozen;`;

const LIMITS = { stepsPerCommand: 10_000, stepsPerQuery: 10_000, allocatedBytesPerCommand: 2 ** 21 };
const DEFECT = "(error) ERR 'm.write' failed and was not applied";
const STEPS = "exceeds the limit of 10000 steps";
const BYTES = "allocates more than";

function write(files: Readonly<Record<string, string>>): URL {
  const directory = temporaryDirectory("realm");
  for (const [name, text] of Object.entries({ ...files, "node_modules/library/index.js": PACKAGE })) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return pathToFileURL(join(directory, "main.ts"));
}

/** Writes the module `m`, whose commands `write` and `read` both return `expression`. */
const fileOf = (expression: string, top = ""): URL =>
  write({
    "main.ts": `import { defineModule, Refusal } from "quorate"; import * as library from "library"; ${top}
      const run = (state, args, context, [key] = args) => ${expression};
      export const m = defineModule({ name: "m", commands: { write: run, read: { readonly: true, run } } });`,
  });

const load = async (file: URL): Promise<Module> => (await importCounted<{ m: Module }>(file)).m;

const driverOf = async (expression: string, top?: string): Promise<Driver> =>
  new Driver({ modules: [await load(fileOf(expression, top))], config: LIMITS });

/** Returns the value of an expression in a command. */
const resultOf = async (expression: string, top?: string): Promise<unknown> => {
  const reply = (await driverOf(`JSON.stringify(${expression})`, top)).run("m.write", "key");
  return reply.kind === "bulk" ? JSON.parse(Buffer.from(reply.value, "latin1").toString()) : printReply(reply);
};

async function outputOf(program: string, ...flags: string[]): Promise<string> {
  const args = [...flags, "--conditions=@quorate/source", "--import", LOADER, "--input-type=module", "-e", program];
  return (await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })).stdout;
}

function watchWarnings(): () => readonly string[] {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  atEnd(() => spy.mockRestore());
  return () => spy.mock.calls.map(([message]) => String(message));
}

describe("a replica that has served a read agrees with one that has not, if the module uses", () => {
  const ONE = "(integer) 1";
  const BUMP = "const bump = (holder) => (holder.count = (holder.count ?? 0) + 1);";

  it.for([
    ["a closure", "const next = (() => { let n = 0; return () => ++n; })();", "next()", ONE],
    ["a default argument", "const make = (box = { n: 0 }) => () => ++box.n; const next = make();", "next()", ONE],
    ["a private field", "class C { #n = 0; next() { return ++this.#n; } } const c = new C();", "c.next()", ONE],
    ["an alias of a Map", "const seen = new Map(); const put = (map) => map.set(map.size, 1).size;", "put(seen)", ONE],
    ["a global pattern at the top level", "const word = /\\w/g;", 'word.exec("abc")[0]', '"a"'],
    [
      "a global pattern in a closure",
      'const next = (() => { const word = /\\w/g; return () => word.exec("abc")[0]; })();',
      "next()",
      '"a"',
    ],
    [
      "a generator in a closure",
      "const next = (() => { const all = (function* () { for (let n = 1; ; n++) yield n; })(); return () => all.next().value; })();",
      "next()",
      ONE,
    ],
    ["a scratch array", "const scratch = new Uint8Array(1);", "++scratch[0]", ONE],
    ["the state of an npm package", "", "library.nextId()", ONE],
    ["a field of globalThis", `const global = globalThis; ${BUMP}`, "bump(global)", DEFECT],
    ["a field of an import", BUMP, "bump(Refusal)", DEFECT],
    [
      "a client's key __proto__",
      `const rowIn = (rows, key) => (rows[key] ??= {}); ${BUMP}`,
      "bump(rowIn({}, key))",
      DEFECT,
    ],
    ["the clock", "const { Date: Clock } = globalThis;", "Clock.now()", DEFECT],
    ["an iterator at the top level", "const all = [1, 2, 3].values();", "all.next().value", ONE],
    ["a field of a priced function", BUMP, "bump(Number)", DEFECT],
    ["the prototype of a priced iterator", BUMP, "bump(Object.getPrototypeOf(key.matchAll(/a/g)))", DEFECT],
    ["fields of its parameters", BUMP, "bump(state) * bump(state.get) * bump(context) * bump(defineModule)", ONE],
    ["the last match of the realm", "", "library.lastMatch(key)[0]", "(nil)"],
    ["a setting of Error", "", "library.lowerTraceLimit()", "(integer) 8"],
  ])("%s", async ([, top, expression, expected]) => {
    const module = await load(fileOf(expression!, top));
    const reading = new Driver({ modules: [module] });
    const other = new Driver({ modules: [module] });
    for (const driver of [reading, other, reading, other]) {
      expect(printReply(driver.run("m.write", "__proto__"))).toBe(expected);
      if (driver === reading) driver.query(["m.read", "__proto__"]);
    }
    // The digest covers the counts of work and memory.
    expect(reading.machine.digest).toBe(other.machine.digest);
    expect({}).not.toHaveProperty("count");
  });
});

describe("the realm", () => {
  it("has only frozen globals, while those of the host stay open", async () => {
    const open = "library.reachable(global, Refusal).filter((each) => !library.isFrozen(each)).length";
    expect(await resultOf(open, "const global = globalThis;")).toBe(0);
    expect([Object.prototype, RegExp.prototype, Refusal, globalThis].filter(Object.isFrozen)).toEqual([]);
  });

  it("gives a module no object of the host", async () => {
    const values = [
      ...["global", "state", "args", "context", "defineModule", "(state.set(key, [{}]), state.get(key))"],
      ...["state.entries()", 'context.call("MGET", key)', "new TextEncoder().encode(key)", "new TextDecoder()"],
      ...['context.call("NOTHING")', "state.get()", 'new TextDecoder("none")', 'JSON.parse("{")'].map(
        (failing) => `library.caught(() => ${failing})`,
      ),
    ];
    const foreign = `library.reachable(${values}).filter(library.isForeign).length`;
    expect(await resultOf(foreign, "const global = globalThis;")).toBe(0);
  });

  it("has no clock, no random numbers and no compiler, even for an npm package", async () => {
    const failures = "[...library.now(), ...library.evaluate('1')].map((run) => library.caught(run) instanceof Error)";
    expect(await resultOf(failures)).toEqual(new Array(7).fill(true));
    const names = '["process", "Buffer", "setTimeout", "WeakRef", "Intl"].filter((name) => name in global)';
    expect(await resultOf(names, "const global = globalThis;")).toEqual([]);
  });

  it("lets an assignment hide a property of a frozen prototype", async () => {
    const top = `class Late extends TypeError { constructor() { super(); this.name = "Late"; this.message = "m"; } }
      function marked(words) { const all = {}; for (const word of words) all[word] = 1; return all; }`;
    expect(await resultOf('[marked(["constructor", "valueOf"]), new Late().toString()]', top)).toEqual([
      { constructor: 1, valueOf: 1 },
      "Late: m",
    ]);
  });

  it("leaves the fast paths of V8 to the host, and keeps the lines of a stack trace", async () => {
    const file = fileOf("fail()", '\nfunction fail() {\n  throw new TypeError("defect");\n}');
    const program = `
      import { importCounted } from "@quorate/instrument";
      const { m } = await importCounted(new URL(${JSON.stringify(file)}));
      try { m.families[0].commands[0].run({ records() {} }, []); } catch (error) { console.log(error.stack); }`;
    const run = () => outputOf(program, "--enable-source-maps", "--trace-protector-invalidation");
    // Node.js strips the loader's types with WebAssembly, which detaches a buffer. The second run finds them in the compile cache.
    await run();
    const stdout = await run();
    expect(stdout).toMatch(/TypeError: defect\n.*main\.ts:3:9/);
    expect(stdout).not.toMatch(/Invalidating protector cell (Array|Map|NoElements|Promise|RegExp|Set|String|Typed)/);
  });
});

describe("a loaded module has the same replies as an inline one for", () => {
  const top = `const messageOf = (run) => { try { return run(); } catch (error) { return [error instanceof Error, error.message]; } };
    const nested = (depth) => { let value = []; while (--depth > 0) value = [value]; return value; };
    const thrown = (value) => { throw value; };
    class SoldOut extends Refusal { constructor() { super("no seat", "SOLDOUT"); } }`;

  it.for([
    "[args, context.time, context.index, context.level, context.author, context.user, context.random(1e9)]",
    '[state.get(key) ?? "none", state.set(key, { b: [1, null], a: "é😀", c: undefined }) ?? 0, state.get(key)]',
    '[state.set("a1", 1) ?? 0, state.set("a2", 2) ?? 0, state.entries({ prefix: "a", reverse: true, limit: 1 }), state.entries()]',
    "[state.delete(key), state.set(key, 0) ?? 0, state.delete(key)]",
    "(state.set(key, JSON.parse('{\"__proto__\": 1}')), state.get(key))",
    "(state.set(key, { toJSON: () => [1], ignored: 2 }), state.set('other', { run() {} }), state.entries())",
    "[NaN, -Infinity, 0.5, 2 ** 60, true, null, { b: {}, a: [] }]",
    "undefined",
    '[context.call("ZADD", key, "inf", 1), context.call("ZSCORE", key, 1), context.call("HGETALL", "none")]',
    '[context.call("SET", key, "a"), context.call("INCR", key)]',
    '[context.call("SET", key, "a"), messageOf(() => context.call("INCR", key)), context.call("GET", key)]',
    'key === "inner" ? state.get("outer") : (state.set("outer", 1), [context.call("m.write", "inner"), state.entries()])',
    '(state.set(key, 1), thrown(new Refusal("no")))',
    "thrown(new SoldOut())",
    '[messageOf(() => state.get("k".repeat(2000))), messageOf(() => state.set(key, undefined))]',
    "(state.delete(key), [messageOf(() => state.set(key, nested(64)) ?? 0), messageOf(() => state.set(key, nested(65)))])",
    "nested(9000)",
    "(state.delete(key), state.set(key, ((list) => (list.push(list, list), list))([])))",
    'thrown(new TypeError("defect"))',
    'thrown("text")',
    '[new TextEncoder().encode("é").toHex(), new TextEncoder().encodeInto("aé", new Uint8Array(2))]',
    "((decoder) => [decoder.decode(Uint8Array.of(195), { stream: true }), decoder.decode(Uint8Array.of(169))])(new TextDecoder())",
    'messageOf(() => new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.of(255)))',
    '((bytes) => [bytes.setFromBase64("AAE=").written, new DataView(bytes.buffer).getUint16(0), bytes.toBase64()])(new Uint8Array(2))',
    '["a-b".replace(/-/g, "+").split(/\\+/), [...new Map([[1, 2]])], [3, 1].toSorted(), String(2n ** 70n)]',
  ])("%s", async (expression) => {
    const run = new Function("Refusal", `${top} return (state, args, context, [key] = args) => ${expression};`)(
      Refusal,
    );
    const inline = defineModule({ name: "m", commands: { write: run, read: { readonly: true, run } } });
    const repliesOf = (module: Module) => {
      const driver = new Driver({ modules: guardModules([module]) });
      return [driver.run("m.write", "key"), driver.run("m.read", "key"), driver.run("m.write", "key")];
    };
    expect(repliesOf(await load(fileOf(expression, top)))).toEqual(repliesOf(inline));
  });
});

const COSTLY: CommandDefinition = {
  ...{ name: "host.costly", arity: 1, flags: ["readonly"], keys: NO_KEYS, summary: "", syntax: "", examples: [] },
  run({ meter }) {
    meter.step(1e9);
    return integer(0);
  },
};
/** A module whose command exceeds the step limit in the host's realm. */
const HOST: Module = { name: "host", families: [{ name: "host", title: "host", commands: [COSTLY] }] };

/** Statements that try to continue after `fail()` has thrown. */
const ESCAPES = [
  "fail();",
  "try { fail(); } catch { return 1; }",
  "try { fail(); } finally { return 1; }",
  "try { fail(); } catch { return 1; } finally { return 2; }",
  "try { throw 1; } catch { fail(); } finally { throw new Refusal('no'); }",
  "for (let at = 0; at < 2; at++) try { fail(); } finally { continue; }",
  "library.caught(() => { try { fail(); } catch {} }); return 1;",
];

/** Writes a module whose commands run `failure` inside the escape with the index in their argument. */
const escaping = (failure: string): URL =>
  fileOf(`[${ESCAPES.map((each) => `(fail) => { ${each} }`)}][key](() => { ${failure} })`);

describe("no counted code can catch", () => {
  it.for([
    ["in the module", "const down = () => down() + 1; down();"],
    ["in a price", "let list = []; for (let at = 0; at < 20_000; at++) list = [list]; String(list);"],
    [
      "while V8 compiles a pattern",
      "let n = 0; const down = () => [n++ % 32 || library.matches('a|' + n), down()]; down();",
    ],
    ["in the kernel, below the module", "const down = () => [context.random(2), down()]; down();"],
    ["in a command of the host that the module calls", 'context.call("host.overflow");'],
    [
      "in a getter that the host reads",
      "const down = () => down() + 1; state.entries({ get a() { return down(); } });",
    ],
  ])("a stack overflow %s, which stops the replica in a write and fails a read", async ([, failure]) => {
    // This test needs its own process, because Vitest wraps each use of an import in a `catch`, which can hide an overflow.
    const stdout = await outputOf(`
      import { importCounted } from "@quorate/instrument";
      import { defineModule, printReply } from "@quorate/machine";
      import { Driver } from "@quorate/test-kit/driver";
      const { m } = await importCounted(new URL(${JSON.stringify(escaping(failure!))}));
      const endless = () => endless();
      const host = defineModule({ name: "host", commands: { overflow: { readonly: true, run: endless } } });
      for (let at = 0; at < ${ESCAPES.length}; at++) {
        const driver = new Driver({ modules: [m, host] });
        console.log("read:", printReply(driver.query(["m.read", String(at)])));
        try { console.log(printReply(driver.run("m.write", String(at)))); } catch (error) { console.log(String(error)); }
      }`);
    const lines = [/^read: \(error\) .* ran out of stack/, /^InvariantError: .* ran out of stack/];
    expect(stdout.trim().split("\n")).toEqual(ESCAPES.flatMap(() => lines.map((line) => expect.stringMatching(line))));
  });

  it.for([
    ["work in the module", "for (;;);", STEPS],
    ["memory in the module", "for (const all = []; ; ) all.push({});", BYTES],
    ["memory in a price", "'x'.repeat(1e8).charCodeAt(0);", BYTES],
    ["steps in the kernel", 'context.call("host.costly");', STEPS],
    ["work in a command that the module calls", 'if (key === "0") for (;;); context.call("m.read", 0);', STEPS],
    [
      "memory at the border",
      "let all = []; for (let at = 0; at < 60; at++) all = [all, all]; state.entries(all);",
      BYTES,
    ],
  ])("an exceeded limit of %s", async ([, failure, expected]) => {
    const driver = new Driver({ modules: [await load(escaping(failure!)), HOST], config: LIMITS });
    for (const at of ESCAPES.keys()) {
      expect(printReply(driver.run("m.write", String(at))), ESCAPES[at]).toContain(expected);
      expect(driver.query(["m.read", String(at)]), ESCAPES[at]).toMatchObject({
        text: expect.stringContaining(expected!),
      });
    }
  });
});

it("a command ends at its limit even if an npm package has caught the exception", async () => {
  const modules = [await load(fileOf('(library.caught(() => context.call("host.costly")), 1)')), HOST];
  expect(printReply(new Driver({ modules, config: LIMITS }).run("m.write"))).toContain(STEPS);
});

it("a finally block runs after an ordinary exception, a break and a return", async () => {
  const top = `function trace(kind) {
    const all = [];
    try {
      outer: try { if (kind === 0) throw 1; if (kind === 1) break outer; return all; } finally { all.push("finally"); }
    } catch { all.push("catch"); } finally { all.push("last"); }
    return all;
  }`;
  expect(await resultOf("[0, 1, 2].map(trace).map(String)", top)).toEqual([
    "finally,catch,last",
    "finally,last",
    "finally,last",
  ]);
});

describe("the top level", () => {
  it.for([
    ["loops", "for (let at = 0; at < 2e6; at++);", STEPS],
    ["objects", "const all = []; for (let at = 0; at < 30_000; at++) all.push({ a: at, b: at, c: [at] });", BYTES],
  ])("counts its %s towards the limits of each command, and causes a warning", async ([, top, expected]) => {
    const warnings = watchWarnings();
    const driver = await driverOf("1", top);
    expect(warnings()).toEqual([expect.stringContaining("the top level is expensive")]);
    for (const _ of [1, 2]) expect(printReply(driver.run("m.write"))).toContain(expected);
  });

  it("pays for the declarations of an npm package", async () => {
    watchWarnings();
    const file = write({
      "main.ts": `import { defineModule } from "quorate"; import { all } from "table";
        export const m = defineModule({ name: "m", commands: { write: () => all.length } });`,
      "node_modules/table/index.js": `export const all = [${"{},".repeat(70_000)}];`,
    });
    expect(printReply(new Driver({ modules: [await load(file)], config: LIMITS }).run("m.write"))).toContain(BYTES);
  });

  it("fails the load if it never ends", async () => {
    await expect(load(fileOf("1", "for (;;) 'x'.repeat(1e6);"))).rejects.toThrow("the top level exceeds the limit");
  });
});

describe("importCounted", () => {
  it.for([
    ['new Function("return 1")()', "", "main.ts:2: Function would compile code that is not counted"],
    ['eval("1")', "", "main.ts:2: eval has no price"],
    ["++count", "let count = 0;", "main.ts:2: 'count' keeps state between commands; store it with state.set"],
    ["call", 'import { call } from "quorate";', "move the code that uses call to a file"],
  ])("refuses %s in a module", async ([expression, top, message]) => {
    const loading = load(fileOf(expression!, top));
    await expect(loading).rejects.toThrow(UncountableError);
    await expect(loading).rejects.toThrow(message!);
  });

  it.for(["state.set(id, 1)", "state.get(id)", 'context.call("m.read", id)'])(
    "fails %s if the id is an object",
    async (call) => {
      const driver = new Driver({
        modules: [await load(fileOf(call, 'const id = Object.freeze({ toString: () => "a" });'))],
      });
      expect(driver.cli("m.write key")).toContain(DEFECT);
    },
  );

  it.for(["match", "matchAll", "search"])("fails a command that passes a client's text to %s", async (method) => {
    const driver = new Driver({ modules: [await load(fileOf(`"abc".${method}(key)`))] });
    for (const text of ["a", "a?".repeat(10_000)]) expect(printReply(driver.run("m.write", text))).toContain(DEFECT);
  });

  it.for(["split(find).length", 'replace(find, "").length', 'replaceAll(find, "").length'])(
    "reads a client's JSON as a text in %s, as JavaScript does",
    async (call) => {
      const text = "[object Object]1".repeat(30);
      const native = new Function("text", "find", `return text.${call}`);
      const expression = `((text, find) => text.${call})("${text}", JSON.parse(key))`;
      const driver = new Driver({ modules: [await load(fileOf(expression))] });
      for (const find of [{ source: "a?".repeat(10_000), flags: "" }, { global: true }, 1, ["1"], null])
        expect(printReply(driver.run("m.write", JSON.stringify(find)))).toBe(`(integer) ${native(text, find)}`);
    },
  );

  it.for(["node:buffer", "buffer", "@quorate/core"])("rejects a module that imports %s", async (name) => {
    await expect(load(fileOf("all", `import * as all from "${name}";`))).rejects.toThrow(`cannot import ${name}`);
  });

  const FILES = {
    "main.ts": `import { counter, LIMIT } from "./counter.ts";
      export const modules = [counter("a", 1), counter("b", 10)], later = () => counter("c", 0);
      export default LIMIT;`,
    "counter.ts": `import * as quorate from "quorate";
      export const LIMIT = new Map([[1, 2]]);
      export const counter = (name, n) => quorate.defineModule({ name, commands: { next: { arguments: 0, run: () => ++n } } });`,
  };

  interface Exports {
    readonly modules: readonly Module[];
    readonly default: unknown;
    later(): Module;
  }

  async function bundled(file: URL): Promise<Exports> {
    const { outputFiles } = await build({
      ...{ entryPoints: [fileURLToPath(file)], bundle: true, minify: true, write: false },
      ...{ format: "cjs", external: ["quorate", "@quorate/*"], plugins: [countModules(/main\.ts$/)] },
    });
    const module = { exports: {} };
    new Function("module", "require", outputFiles[0]!.text)(module, () => realm);
    return module.exports as Exports;
  }

  it("and its plugin protect each module of a file with equal counts, and return the other exports as they are", async () => {
    const digests = new Set<string>();
    for (const loaded of [await importCounted<Exports>(write(FILES)), await bundled(write(FILES))]) {
      const driver = new Driver({ modules: loaded.modules });
      const replies = ["a.next", "b.next", "a.next", "a.next 1"].map((line) => driver.cli(line));
      expect(replies).toEqual(["(integer) 2", "(integer) 11", "(integer) 2", expect.stringContaining("wrong number")]);
      expect(uncountedModules(loaded.modules)).toEqual([]);
      expect(loaded.default).toStrictEqual(new Map([[1, 2]]));
      expect(loaded.later).toThrow("call defineModule at the top level");
      digests.add(driver.machine.digest);
    }
    expect(digests.size).toBe(1);
  });
});

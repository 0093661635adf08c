import { utf8 } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseRegex } from "../../src/module/json/regex.ts";
import { parseJson, printJson } from "../../src/module/json/value.ts";
import { SearchDriver } from "./driver.ts";

const steps = { step: () => undefined };
const numRuns = scaled({ small: 300, all: 300, long: 50_000 });
const compact = (text: string): string => printJson(parseJson(text, steps), { steps, bytesMax: 1e6 });

describe("JSON text", () => {
  it("is accepted exactly if JSON.parse accepts it, with the same value", async () => {
    const damaged = fc
      .tuple(
        fc.json({ stringUnit: "binary" }),
        fc.nat(),
        fc.nat(2),
        fc.constantFrom(...'[]{},:"\\ 0-.eu', "", "\\u00e9", "\\ud83d\\ude00"),
      )
      .map(([text, at, length, inserted]) => [...text].toSpliced(at % (text.length + 1), length, inserted).join(""));
    const outcome = (read: () => unknown): unknown => {
      try {
        return read();
      } catch {
        return "refused";
      }
    };
    const refusing = (_: string, value: unknown) =>
      value === Infinity || value === -Infinity ? JSON.parse("") : value;
    await fc.assert(
      fc.property(damaged, (text) => {
        const found = outcome(() => JSON.parse(Buffer.from(compact(utf8(text)), "latin1").toString()));
        // Half a surrogate pair has no UTF-8.
        if (!/\\ud/i.test(text)) expect(found).toEqual(outcome(() => JSON.parse(text, refusing)));
      }),
      { numRuns },
    );
  });

  it("keeps large integers, fractions and the order of members", () => {
    const text = '{"2":18446744073709551615,"1":-9223372036854775808,"__proto__":[3.0,3,-0.0,1e21,"\xc3\xa9\\n"]}';
    expect(compact(text)).toBe(text);
  });
});

it("regular expressions find what those of JavaScript find", async () => {
  const { pattern } = fc.letrec<{ pattern: string }>((tie) => ({
    pattern: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom("a", "b", ".", "[^a]", "[a-c1]", "\\d", "\\W", "^", "$", "é"),
      fc.tuple(tie("pattern"), fc.constantFrom("", "|"), tie("pattern")).map((parts) => parts.join("")),
      fc
        .tuple(tie("pattern"), fc.constantFrom("*", "+", "?", "{2}", "{1,2}", "{2,}"))
        .map(([inner, count]) => `(${inner})${count}`),
    ),
  }));
  const texts = fc.string({ unit: fc.constantFrom(..."ab1 é"), maxLength: 6 });
  await fc.assert(
    fc.property(
      pattern,
      texts,
      (source, text) => parseRegex(utf8(source))(utf8(text), steps) === new RegExp(source).test(text),
    ),
    { numRuns },
  );
});

describe("paths", () => {
  const driver = new SearchDriver();
  driver.do(
    "JSON.SET d $",
    '{"max":2,"a b":0,"items":[{"n":1,"s":"Ada"},{"n":2.0,"s":"bob","x":[]},{"n":3,"s":null}]}',
  );

  it.each([
    ["$.items[-1].n", "[3]"],
    ["$.items[0,2].n", "[1,3]"],
    ["$.items[::2].n", "[1,3]"],
    ["$.items[-2:].n", "[2.0,3]"],
    ["$['a b','max']", "[0,2]"],
    ["$..n", "[1,2.0,3]"],
    ["items[1].s", '"bob"'],
    ["$.items[?(@.n==$.max)].s", '["bob"]'],
    ["$.items[?(@.n>1 && !@.x || @.s=='Ada')].n", "[1,3]"],
    ["$.items[?(@.s==null)].n", "[3]"],
    ['$.items[?(@.s=~"(?i)^a.A$")].n', "[1]"],
    ["$.missing", "[]"],
    [".missing", "ERR Path '.missing' does not exist"],
    ["$.items[0", "ERR Syntax error in the path at offset 9 near '': expected ]"],
    ["$.items[?(@.n>)]", "ERR Syntax error in the path at offset 14 near ')]': expected <value>"],
  ])("%s selects %s", (path, expected) => {
    expect(driver.do("JSON.GET d", path)).toBe(expected);
  });
});

describe("documents", () => {
  it("keep their expiry and type through changes, DUMP and RESTORE", () => {
    const driver = new SearchDriver();
    for (const line of ["JSON.SET a $ [1]", "PEXPIRE a 500", "JSON.SET a $ [2]", "JSON.ARRAPPEND a $ 3"])
      driver.do(line);
    driver.run("RESTORE", "b", "900", driver.do("DUMP a") as string);
    expect(["PTTL a", "PTTL b", "TYPE b", "JSON.GET b"].map((line) => driver.do(line))).toEqual([
      500,
      900,
      "ReJSON-RL",
      "[2,3]",
    ]);
    expect(driver.do("CHANGES.VALUES b")).toEqual([[expect.any(Number), "ReJSON-RL", "[2,3]"]]);
    expect(driver.do("GET b")).toMatch(/^WRONGTYPE/);
  });

  it("stay unchanged if a command would exceed a limit", () => {
    const driver = new SearchDriver({ config: { stepsPerCommand: 50_000, valueBytesMax: 10_000 } });
    const deep = (levels: number): string => "[".repeat(levels) + "]".repeat(levels);
    const text = `{"n":18446744073709551615,"s":"${"a".repeat(3000)}","deep":${deep(127)}}`;
    driver.do("JSON.SET d $", text);
    expect(driver.do("JSON.SET d $", deep(129))).toBe("ERR the nesting at offset 129 has more than 128 levels");
    expect(driver.do("JSON.SET d $.n", deep(128))).toBe("ERR the document would have more than 128 levels");
    expect(driver.do("JSON.SET d $.*", `"${"a".repeat(4000)}"`)).toMatch(/more than 10000 bytes/);
    expect(driver.do("JSON.NUMINCRBY d $.n 1")).toMatch(/outside the range/);
    expect(driver.do("JSON.DEL d $..*..*..*..*")).toMatch(/steps/);
    expect(driver.do("JSON.DEL d", '$[?(@=~"(((a{99}){99})*){99}b")]')).toMatch(/steps/);
    expect(driver.do("JSON.GET d")).toBe(text);
  });
});

it("a document stays valid JSON after any writes whose paths select both a container and its content", async () => {
  const write = fc.constantFrom(
    "CLEAR",
    "DEL",
    "TOGGLE",
    "ARRPOP",
    "NUMINCRBY 1",
    "SET [1]",
    'MERGE {"n":1}',
    "ARRTRIM 1 1",
  );
  const path = fc.constantFrom("$..*", "$..a", "$..[0]", "$..[1]", "$..*..*", "$.a[0,0,1]");
  const driver = new SearchDriver();
  const start = '{"s":"v","a":["x",2,{"a":[true,3]}],"o":{"n":5,"a":1}}';
  const property = fc.property(fc.array(fc.tuple(write, path), { minLength: 1, maxLength: 3 }), (writes) => {
    driver.run("JSON.SET", "k", "$", start);
    for (const [write, path] of writes) {
      const [verb, ...args] = write.split(" ");
      driver.run(`JSON.${verb}`, "k", path, ...args);
      JSON.parse(driver.do("JSON.GET k") as string);
    }
  });
  await fc.assert(property, { numRuns });
  driver.run("JSON.SET", "k", "$", start);
  driver.run("JSON.CLEAR", "k", "$..*");
  expect(driver.do("JSON.GET k")).toBe('{"s":"v","a":[],"o":{}}');
});

it("a document stays readable, whichever bytes the path of JSON.SET has", async () => {
  const name = fc.string({
    unit: fc.constantFrom(...'a"\\\0\x7f\x80\xc3\xa9\xed\xa0\xff'),
    minLength: 1,
    maxLength: 4,
  });
  const driver = new SearchDriver();
  const property = fc.property(name, fc.constantFrom("$.@", "@", "$['@']"), (name, path) => {
    driver.run("JSON.SET", "k", "$", '{"kept":1}');
    driver.run("JSON.SET", "k", path.replace("@", name), "2");
    expect(driver.run("JSON.GET", "k", "$.kept")).toEqual({ kind: "bulk", value: "[1]" });
  });
  await fc.assert(property, { numRuns });
});

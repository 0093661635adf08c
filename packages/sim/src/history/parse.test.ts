import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { printHistory, type Value } from "./event.ts";
import { HistoryFormatError, parseHistory } from "./parse.ts";
import { HistoryRecorder } from "./recorder.ts";

function lines(...rows: readonly (readonly [object, ...unknown[]] | object)[]): string {
  return rows.map((row) => `${JSON.stringify(row)}\n`).join("");
}

const invoke = { process: 0, type: "invoke", f: "write", key: "x", value: 7 };
const ok = { ...invoke, type: "ok" };

describe("a recorded history", () => {
  it("is the same after printing and parsing", async () => {
    const action = fc.tuple(
      fc.nat(2),
      fc.constantFrom("read", "write", "cas", "append", "txn"),
      fc.constantFrom("ok", "fail", "info"),
      fc.jsonValue({ maxDepth: 2 }),
    );
    await fc.assert(
      fc.property(fc.array(action), (actions) => {
        const recorder = new HistoryRecorder();
        actions.forEach(([process, f, type, json], time) => {
          // Texts instead of numbers, because large numbers are refused.
          const value = JSON.parse(
            JSON.stringify(json, (_name, one) => (typeof one === "number" ? String(one) : one)),
          ) as Value;
          if (recorder.isOpen(process)) recorder.complete({ process, type: type as "ok", time });
          else if (f === "txn") recorder.invoke({ process, f, value: [["append", "k", value]], time });
          else recorder.invoke({ process, f: f as "read", key: "k", value: f === "cas" ? [value, null] : value, time });
        });
        const text = printHistory(recorder.events);
        const { events } = parseHistory(text);
        expect(printHistory(events)).toBe(text);
        expect(events).toEqual(recorder.events);
      }),
    );
  });
});

describe("a history of another system", () => {
  it("can omit index and time: then lines give the order", () => {
    const { operations, lines: at } = parseHistory(`\n${lines(invoke, ok)}`);
    expect(operations).toEqual([{ process: 0, f: "write", key: "x", value: 7, outcome: "ok", start: 1, end: 2 }]);
    expect(at.get(1)).toBe(2);
  });

  it("is ordered by index if every line has one", () => {
    const { events } = parseHistory(lines({ ...ok, index: 9 }, { ...invoke, index: 4 }));
    expect(events.map(({ type, index }) => [type, index])).toEqual([
      ["invoke", 4],
      ["ok", 9],
    ]);
  });

  it("can have words with a leading colon, numeric keys and named processes", () => {
    const { operations } = parseHistory(
      lines(
        { process: "client a", type: ":invoke", f: ":read", key: 1, value: null },
        { process: "client a", type: ":ok", f: ":read", key: "1", value: 2 },
      ),
    );
    expect(operations).toMatchObject([{ process: "client a", f: "read", key: "1", value: 2, outcome: "ok" }]);
  });

  it("can have keys inside of the values", () => {
    const { operations } = parseHistory(
      lines(
        { process: 0, type: "invoke", f: "cas", value: ["x", [null, 2]] },
        { process: 1, type: "invoke", f: "read", value: [5, null] },
        { process: 0, type: "info", f: "cas", value: null },
        { process: 1, type: "ok", f: "read", value: [5, [1, 2]] },
      ),
    );
    expect(operations).toMatchObject([
      { key: "x", value: [null, 2], outcome: "info" },
      { key: "5", value: [1, 2], outcome: "ok" },
    ]);
  });

  it("of one object can have pairs as values", () => {
    const { operations } = parseHistory(
      lines(
        { process: 0, type: "invoke", f: "write", value: [1, 2] },
        { process: 1, type: "invoke", f: "read", value: null },
        { process: 0, type: "ok", f: "write", value: [1, 2] },
        { process: 1, type: "ok", f: "read", value: [1, 2] },
      ),
    );
    expect(operations).toMatchObject([
      { key: "", value: [1, 2] },
      { key: "", value: [1, 2] },
    ]);
  });

  it("can have transactions with long or short names", () => {
    const { operations } = parseHistory(
      lines(
        {
          process: 0,
          type: "invoke",
          f: "txn",
          value: [
            [":append", 1, 2],
            ["r", 1, null],
            ["r", 2],
          ],
        },
        {
          process: 0,
          type: "ok",
          f: "txn",
          value: [
            ["append", 1, 2],
            [":r", "1", [2]],
            ["r", 2, null],
          ],
        },
      ),
    );
    expect(operations[0]?.value).toEqual([
      ["append", "1", 2],
      ["r", "1", [2]],
      ["r", "2", null],
    ]);
  });

  it("can omit values of the invocation in the completion", () => {
    for (const told of [{}, { value: null }, { value: 7 }]) {
      const { operations } = parseHistory(lines(invoke, { process: 0, type: "ok", ...told }));
      expect(operations).toMatchObject([{ key: "x", value: 7, outcome: "ok" }]);
    }
  });

  it("can have an error as the value of a failed or unknown operation", () => {
    for (const type of ["fail", "info"]) {
      const { operations } = parseHistory(lines(invoke, { ...invoke, type, value: "timeout" }));
      expect(operations).toMatchObject([{ value: 7, outcome: type }]);
    }
  });

  it("can be an array, have a byte order mark and CRLF line ends, and contain events of the nemesis", () => {
    const nemesis = { process: ":nemesis", type: "info", f: "partition" };
    expect(parseHistory(JSON.stringify([nemesis, invoke, ok])).operations).toHaveLength(1);
    const text = `\uFEFF${lines(nemesis, invoke, nemesis, ok).replaceAll("\n", "\r\n")}`;
    expect(parseHistory(text).operations).toHaveLength(1);
  });

  it("can continue a process after an unknown result", () => {
    const { operations } = parseHistory(lines(invoke, { ...invoke, type: "info" }, { ...invoke, value: 8 }));
    expect(operations.map(({ outcome, end }) => [outcome, end])).toEqual([
      ["info", Number.POSITIVE_INFINITY],
      ["info", Number.POSITIVE_INFINITY],
    ]);
  });
});

describe("parseHistory refuses, with file and line,", () => {
  it.each<readonly [string, string, number, RegExp]>([
    ["invalid JSON", `${lines(invoke)}{"process":`, 2, /not JSON/],
    ["a value that is not an event", "7\n", 1, /expected an event/],
    ["an unknown type", lines(invoke, { ...ok, type: "done" }), 2, /type is "done"/],
    ["an unknown operation", lines({ ...invoke, f: "increment" }), 1, /f is "increment"/],
    ["a missing process", lines({ type: "invoke", f: "read" }), 1, /process is missing/],
    ["two open operations of a process", lines(invoke, invoke), 2, /process 0 invokes write while/],
    ["a completion of nothing", lines(ok), 1, /without having invoked/],
    ["a completion of something else", lines(invoke, { ...ok, f: "read" }), 2, /had invoked write/],
    ["a completion of another key", lines(invoke, { ...ok, key: "y" }), 2, /key "y"/],
    ["a repeated index", lines({ ...invoke, index: 3 }, { ...ok, index: 3 }), 2, /index 3 is on lines 1 and 2/],
    [
      "numbers that JavaScript rounds",
      '{"process":0,"type":"invoke","f":"write","key":"x","value":9007199254740993}',
      1,
      /2\^53/,
    ],
    ["an infinite number", '{"process":0,"type":"invoke","f":"write","value":1e400}', 1, /too large/],
    [
      "such a number deep inside",
      '{"process":0,"type":"invoke","f":"txn","value":[["w","x",{"a":[-1e400]}]]}',
      1,
      /too large/,
    ],
    ["such a number as a key", '{"process":0,"type":"invoke","f":"read","key":1e400}', 1, /too large/],
    [
      "values that are nested too deep",
      `${lines(invoke, ok)}{"process":0,"type":"invoke","f":"write","value":${"[".repeat(9_000)}${"]".repeat(9_000)}}`,
      3,
      /more than 100 deep/,
    ],
    ["an event that is nested too deep", `[${"[".repeat(9_000)}${"]".repeat(9_000)}]`, 1, /more than 100 deep/],
    [
      "an ok with another written value",
      lines(invoke, { ...ok, value: 8 }),
      2,
      /completion of this write says 8, but it was invoked with 7/,
    ],
    [
      "an ok with other compared values",
      lines({ ...invoke, f: "cas", value: [1, 2] }, { ...ok, f: "cas", value: [1, 3] }),
      2,
      /completion of this cas says \[1,3\]/,
    ],
    [
      "an ok with another appended value",
      lines({ ...invoke, f: "append" }, { ...ok, f: "append", value: "7" }),
      2,
      /"7"/,
    ],
    [
      "an ok read without a value",
      lines({ process: 0, type: "invoke", f: "read", value: null }, { process: 0, type: "ok" }),
      2,
      /needs the value that was read/,
    ],
    ["a cas without its two values", lines({ ...invoke, f: "cas", value: 1 }), 1, /expected \[expected, next\]/],
    ["a write without a value", lines({ process: 0, type: "invoke", f: "write", key: "x" }), 1, /needs the value/],
    ["a txn without a list", lines({ process: 0, type: "invoke", f: "txn", value: 3 }), 1, /list of steps/],
    ["an unknown step", lines({ process: 0, type: "invoke", f: "txn", value: [["incr", "x", 1]] }), 1, /step \["incr"/],
    [
      "an ok txn with other steps",
      lines(
        { process: 0, type: "invoke", f: "txn", value: [["append", "x", 1]] },
        { process: 0, type: "ok", f: "txn", value: [["append", "x", 2]] },
      ),
      2,
      /other steps/,
    ],
    [
      "an ok txn without a value",
      lines({ process: 0, type: "invoke", f: "txn", value: [["r", "x", null]] }, { process: 0, type: "ok" }),
      2,
      /other steps/,
    ],
  ])("%s", (_what, text, line, message) => {
    let thrown: unknown;
    try {
      parseHistory(text, "some.jsonl");
    } catch (error) {
      thrown = error;
    }
    expect(thrown).toBeInstanceOf(HistoryFormatError);
    const error = thrown as HistoryFormatError;
    expect(error).toMatchObject({ code: "unreadable-history", file: "some.jsonl", line });
    expect(error.message).toMatch(message);
    expect(error.message.startsWith(`some.jsonl:${line}: `)).toBe(true);
  });

  it("random input, always with a HistoryFormatError", async () => {
    const noise = fc.oneof(
      fc.string(),
      fc.json(),
      fc.array(fc.json()).map((rows) => rows.join("\n")),
    );
    await fc.assert(
      fc.property(noise, (text) => {
        try {
          parseHistory(text);
        } catch (error) {
          expect(error).toBeInstanceOf(HistoryFormatError);
        }
      }),
    );
  });
});

describe("HistoryRecorder", () => {
  it("refuses impossible events of a process", () => {
    const recorder = new HistoryRecorder();
    expect(() => recorder.complete({ process: 1, type: "ok", time: 0 })).toThrow(/no open operation/);
    recorder.invoke({ process: 1, f: "read", key: "x", value: null, time: 0 });
    expect(recorder.isOpen(1)).toBe(true);
    expect(() => recorder.invoke({ process: 1, f: "read", key: "x", value: null, time: 1 })).toThrow(/already/);
  });
});

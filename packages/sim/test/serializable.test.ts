import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import {
  checkLinearizable,
  checkSerializable,
  createRng,
  type Operation,
  type Step,
  type Value,
} from "../src/index.ts";
import { bruteForce } from "./brute-force.ts";
import { correctHistory, falsified, type HistoryShape } from "./random-history.ts";

const SHAPES: readonly HistoryShape[] = [
  { names: ["txn"], stepNames: ["r", "append"], keyCount: 2, valuesBelow: 0, unknown: 0.2 },
  { names: ["txn"], stepNames: ["r", "r", "append"], keyCount: 3, valuesBelow: 0, unknown: 0 },
  { names: ["txn"], stepNames: ["r", "append"], keyCount: 2, valuesBelow: 2, unknown: 0.1 },
  { names: ["txn"], stepNames: ["r", "w"], keyCount: 2, valuesBelow: 0, unknown: 0.2 },
  { names: ["txn"], stepNames: ["r", "w"], keyCount: 2, valuesBelow: 2, unknown: 0.2 },
  { names: ["txn", "read", "write", "cas"], stepNames: ["r", "w"], keyCount: 2, valuesBelow: 0, unknown: 0.2 },
].map((shape) => ({ operationCount: 6, processCount: 3, stepsMax: 3, ...shape }) as HistoryShape);

const RUNS = scaled({ small: 50, all: 400, long: 1_500 });

describe.each(SHAPES)("histories of transactions with %j", (shape) => {
  const rng = createRng(JSON.stringify(shape));

  it("have the verdict of the brute-force checker", () => {
    const verdicts = { right: 0, wrong: 0 };
    for (let run = 0; run < RUNS; run++) {
      const processCount = 2 + rng.integer(4);
      let operations = correctHistory(rng, { ...shape, processCount, operationCount: 3 + rng.integer(4) });
      for (let times = run % 4; times > 0; times--) operations = falsified(rng, operations);
      const expected = bruteForce(operations);
      const { kind } = checkSerializable(operations);
      expect({ run, kind, operations }).toEqual({ run, kind: expected ? "holds" : "violated", operations });
      if (run % 4 === 0) expect(expected).toBe(true);
      verdicts[expected ? "right" : "wrong"]++;
    }
    expect(verdicts.right).toBeGreaterThan(RUNS / 6);
    expect(verdicts.wrong).toBeGreaterThan(RUNS / 12);
  });
});

describe("histories of twelve transactions", () => {
  it("have the verdict of the brute-force checker", () => {
    const rng = createRng("twelve");
    const verdicts = { right: 0, wrong: 0 };
    for (let run = 0; run < RUNS / 10; run++) {
      const stepNames: readonly Step[0][] = run % 2 === 0 ? ["r", "append"] : ["r", "w"];
      const shape: HistoryShape = {
        names: ["txn"],
        stepNames,
        keyCount: 3,
        valuesBelow: 0,
        unknown: 0.05,
        operationCount: 12,
        processCount: 4,
      };
      let operations = correctHistory(rng, shape);
      if (run % 3 > 0) operations = falsified(rng, operations);
      const expected = bruteForce(operations);
      expect(checkSerializable(operations).kind).toBe(expected ? "holds" : "violated");
      verdicts[expected ? "right" : "wrong"]++;
    }
    expect(verdicts.right).toBeGreaterThan(RUNS / 60);
    expect(verdicts.wrong).toBeGreaterThan(RUNS / 60);
  });
});

/**
 * Builds a history of transactions from rows. If a row has no end, its result is unknown. A negative end means that the
 * transaction failed.
 */
function history(
  ...rows: readonly (readonly [start: number, end: number | undefined, ...steps: Step[]])[]
): Operation[] {
  return rows.map(([start, end, ...value], process) => ({
    process,
    f: "txn",
    key: "",
    value: value as unknown as Value,
    outcome: end === undefined ? "info" : end < 0 ? "fail" : "ok",
    start,
    end: end === undefined ? Number.POSITIVE_INFINITY : Math.abs(end),
  }));
}

// On single keys, strict serializability equals linearizability. The two checkers share little code.
describe.each(
  [
    { names: ["read", "append"], valuesBelow: 0 },
    { names: ["read", "append"], valuesBelow: 4 },
    { names: ["read", "write"], valuesBelow: 0 },
    { names: ["read", "write", "cas"], valuesBelow: 0 },
    { names: ["read", "write", "cas"], valuesBelow: 4 },
  ].map((shape) => ({ operationCount: 40, processCount: 5, keyCount: 2, unknown: 0.1, ...shape }) as HistoryShape),
)("histories of single keys with %j", (shape) => {
  it("have the same verdict from checkLinearizable and checkSerializable", () => {
    const rng = createRng(JSON.stringify(shape));
    let violated = 0;
    for (let run = 0; run < RUNS / 7; run++) {
      const processCount = 2 + rng.integer(7);
      let operations = correctHistory(rng, { ...shape, processCount, operationCount: 10 + rng.integer(40) });
      if (run % 2 > 0) operations = falsified(rng, operations);
      const { kind } = checkLinearizable(operations);
      expect({ run, kind: checkSerializable(operations).kind }).toEqual({ run, kind });
      if (run % 2 === 0) expect(kind).toBe("holds");
      if (kind === "violated") violated += 1;
    }
    expect(violated).toBeGreaterThan(RUNS / 60);
  });
});

describe("a known anomaly", () => {
  it.each<readonly [string, string, number, Operation[]]>([
    [
      "write skew",
      "cycle",
      2,
      history([0, 2, ["r", "x", null], ["append", "y", 1]], [1, 3, ["r", "y", []], ["append", "x", 2]]),
    ],
    [
      "a lost update",
      "cycle",
      2,
      history([0, 2, ["r", "x", []], ["append", "x", 1]], [1, 3, ["r", "x", []], ["append", "x", 2]]),
    ],
    [
      "a lost update of a register",
      "cycle",
      2,
      history([0, 2, ["r", "x", null], ["w", "x", 1]], [1, 3, ["r", "x", null], ["w", "x", 2]]),
    ],
    [
      "a read skew",
      "cycle",
      2,
      history([0, 2, ["append", "x", 1], ["append", "y", 1]], [1, 3, ["r", "x", [1]], ["r", "y", []]]),
    ],
    [
      "a long fork",
      "cycle",
      4,
      history(
        [0, 10, ["append", "x", 1]],
        [1, 11, ["append", "y", 2]],
        [2, 12, ["r", "x", [1]], ["r", "y", []]],
        [3, 13, ["r", "x", []], ["r", "y", [2]]],
      ),
    ],
    [
      "circular information",
      "cycle",
      2,
      history([0, 2, ["append", "x", 1], ["r", "y", [2]]], [1, 3, ["append", "y", 2], ["r", "x", [1]]]),
    ],
    ["a stale read", "cycle", 2, history([0, 1, ["append", "x", 1]], [2, 3, ["r", "x", []]])],
    [
      "a stale read after others",
      "cycle",
      2,
      history([0, 1, ["append", "x", 1]], [2, 3, ["append", "z", 5]], [4, 5, ["r", "x", []]]),
    ],
    ["an aborted read", "aborted-read", 2, history([0, -1, ["append", "x", 1]], [2, 3, ["r", "x", [1]]])],
    ["an aborted read of a register", "aborted-read", 2, history([0, -1, ["w", "x", 1]], [2, 3, ["r", "x", 1]])],
    [
      "an intermediate read",
      "intermediate-read",
      2,
      history([0, 2, ["append", "x", 1], ["append", "x", 2]], [1, 3, ["r", "x", [1]]]),
    ],
    [
      "an intermediate read of a register",
      "intermediate-read",
      2,
      history([0, 2, ["w", "x", 1], ["w", "x", 2]], [1, 3, ["r", "x", 1]]),
    ],
    ["a read of nothing written", "unwritten-read", 1, history([0, 1, ["r", "x", [7]]])],
    ["a duplicate", "duplicate", 1, history([0, 2, ["append", "x", 1]], [1, 3, ["r", "x", [1, 1]]])],
    ["a read of its own future", "future-read", 1, history([0, 1, ["r", "x", [1]], ["append", "x", 1]])],
    ["a forgotten own write", "internal", 1, history([0, 1, ["append", "x", 1], ["r", "x", []]])],
    [
      "a read that does not repeat",
      "internal",
      1,
      history([0, 2, ["append", "x", 1]], [1, 3, ["r", "x", []], ["r", "x", [1]]]),
    ],
    [
      "two orders of one list",
      "incompatible-order",
      2,
      history(
        [0, 4, ["append", "x", 1]],
        [1, 5, ["append", "x", 2]],
        [2, 6, ["r", "x", [1, 2]]],
        [3, 7, ["r", "x", [2, 1]]],
      ),
    ],
    [
      "a transaction in two halves",
      "interleaved-writes",
      3,
      history(
        [0, 4, ["append", "x", 1], ["append", "x", 2]],
        [1, 5, ["append", "x", 3]],
        [2, 6, ["r", "x", [1, 3, 2]]],
      ),
    ],
    [
      "registers without an order and without a cycle of dependencies",
      "no-order",
      3,
      history(
        [0, 10, ["w", "x", 2], ["w", "y", 2]],
        [1, 11, ["w", "x", 3], ["w", "y", 3]],
        [2, 12, ["w", "z", 1]],
        [13, 14, ["r", "x", 2], ["r", "y", 3]],
        [15, 16, ["r", "x", 2]],
      ),
    ],
  ])("is reported: %s (%s, %i transactions)", (_title, anomaly, count, operations) => {
    expect(bruteForce(operations)).toBe(false);
    const verdict = checkSerializable(operations);
    expect(verdict).toMatchObject({ kind: "violated", evidence: { anomaly } });
    if (verdict.kind === "violated") expect(verdict.evidence.transactions).toHaveLength(count);
  });

  it("is reported with the shortest cycle", () => {
    const verdict = checkSerializable(
      history(
        [0, 10, ["r", "y", []], ["append", "x", 1]],
        [1, 11, ["r", "w", []], ["append", "y", 2]],
        [2, 12, ["r", "x", []], ["append", "w", 3]],
        [20, 21, ["append", "z", 1]],
        [22, 23, ["append", "other", 1]],
        [24, 25, ["append", "other", 2]],
        [26, 27, ["r", "z", []]],
      ),
    );
    expect(verdict).toMatchObject({ evidence: { dependencies: [{ kind: "realtime" }, { kind: "rw" }] } });
  });

  it("is reported with a reason for each dependency", () => {
    const verdict = checkSerializable(
      history(
        [0, 1, ["append", "x", 1], ["append", "y", 7]],
        [2, 3, ["append", "x", 2]],
        [4, 6, ["r", "x", [1]]],
        [5, 7, ["r", "x", [1, 2]]],
      ),
    );
    expect(verdict.kind === "violated" ? verdict.report : "").toMatchInlineSnapshot(`
      "not strictly serializable (cycle): these 2 transactions cannot stand in any order that explains every answer
        T1  process 1  txn x+2    ├──┤        events 2–3
        T2  process 2  txn x→[1]        ├──┤  events 4–6
        T1 < T2 (realtime): T2 was invoked (event 4) after T1 had completed (event 3)
        T2 < T1 (rw): T1 appended 2 to x, which T2 did not see yet"
    `);
  });
});

describe("a correct history", () => {
  it.each<readonly [string, Operation[]]>([
    ["an empty history", []],
    [
      "a transaction that reads what it appended",
      history([0, 1, ["append", "x", 1], ["r", "x", [1]], ["append", "x", 2], ["r", "x", [1, 2]]]),
    ],
    [
      "a transaction with an unknown result that was read",
      history([0, undefined, ["append", "x", 1]], [1, 2, ["r", "x", [1]]]),
    ],
    [
      "a transaction with an unknown result that was not read",
      history([0, undefined, ["append", "x", 1]], [1, 2, ["r", "x", []]]),
    ],
    ["a failed transaction that was not read", history([0, -1, ["append", "x", 1]], [2, 3, ["r", "x", []]])],
    ["a read that both a write and its absence explain", history([0, 3, ["w", "x", 1]], [1, 2, ["r", "x", null]])],
    [
      "appends that were not read, and readers that append",
      history([0, 9, ["r", "x", []], ["append", "x", 1]], [1, 8, ["append", "x", 2]], [2, 7, ["append", "x", 3]]),
    ],
  ])("is accepted: %s", (_title, operations) => {
    expect(bruteForce(operations)).toBe(true);
    expect(checkSerializable(operations)).toEqual({ kind: "holds", checked: operations.length });
  });
});

describe("large histories", () => {
  const count = scaled({ small: 3_000, all: 10_000 });
  const shape: HistoryShape = {
    names: ["txn"],
    stepNames: ["r", "append"],
    keyCount: 200,
    valuesBelow: 0,
    unknown: 0.02,
    operationCount: count,
    processCount: 20,
  };

  it("of list transactions are decided without a search, also with one stale read", () => {
    const rng = createRng("large lists");
    const operations = correctHistory(rng, shape);
    expect(checkSerializable(operations, { budget: 0 })).toEqual({ kind: "holds", checked: count });
    const at = operations.findLastIndex(
      ({ value, outcome }) =>
        outcome === "ok" && (value as unknown as Step[]).some(([f, , list]) => f === "r" && Array.isArray(list)),
    );
    const wrong = operations.map((operation, place) => {
      if (place !== at) return operation;
      const value = (operation.value as unknown as Step[])
        .filter(([f]) => f === "r")
        .map(([f, key]) => [f, key, []] as const);
      return { ...operation, value };
    });
    const verdict = checkSerializable(wrong, { budget: 0 });
    expect(verdict.kind).toBe("violated");
    if (verdict.kind === "violated") expect(verdict.evidence.transactions.length).toBeLessThanOrEqual(3);
  });

  it("of 2,000 register transactions are decided by the search", () => {
    const operations = correctHistory(createRng("large registers"), {
      ...shape,
      stepNames: ["r", "w"],
      keyCount: 20,
      operationCount: 2000,
      processCount: 8,
    });
    expect(checkSerializable(operations).kind).toBe("holds");
  });

  // A call cannot have 130,000 arguments.
  it.each([scaled({ small: 5_000, all: 130_000 })])("can have a transaction with %i steps", (length) => {
    const elements = Array.from({ length }, (_, element) => element);
    const txn = (steps: readonly Step[], start: number, end?: number): Operation => ({
      process: start,
      f: "txn",
      key: "",
      value: steps,
      outcome: end === undefined ? "info" : "ok",
      start,
      end: end ?? Number.POSITIVE_INFINITY,
    });
    const operations = [
      txn(
        elements.map((element): Step => ["append", "list", element]),
        0,
      ),
      txn(
        [
          ["r", "list", elements],
          ["w", "register", 1],
        ],
        1,
        2,
      ),
      // The order of two writes without readers needs a search.
      txn([["w", "register", 2]], 3, 4),
    ];
    expect(checkSerializable(operations).kind).toBe("holds");
  });

  it("are undecided if the budget of the search ends", () => {
    const operations = correctHistory(createRng("budget"), { ...shape, stepNames: ["r", "w"], operationCount: 200 });
    expect(checkSerializable(operations, { budget: 20 }).kind).toBe("unknown");
  });
});

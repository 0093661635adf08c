// The examples of the rules: each DAG file has the log that it expects.
import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { decideDag, parseDagFile } from "../src/dag-file/dag-file.ts";

const folder = new URL("../testdata/", import.meta.url);
const files = readdirSync(folder);

it.each(files)("%s has the expected log", (name) => {
  const dag = parseDagFile(readFileSync(new URL(name, folder), "utf8"));
  expect(decideDag(dag).log).toBe(dag.expected);
});

it.each([
  ["A1", "members"],
  ["members A B C\nD1", "D1 is not a block of a member"],
  ["members A B C\nA1\nA1", "has a block of round 1 already"],
  ["members A B C\nA1\nA2: A1 B1", "there is no block B1 before it"],
  ["members A B C\nA1\nA2", "the parent quorum is 2"],
  ["members A B C\nA1\nB1 +A1\nC1\nB2: C1", "B1 votes for A1, which must be a parent"],
  ["members A B C\nA1\nB1: A1", "votes are for blocks of the same round"],
  ["members A B C\nA1'", "a rider needs a block of its member"],
  ["members A B C\nA1\nB1\nA2': B1\nA2': B1", "has a rider in round 2 already"],
  ["members A B C\nA1\nB1\nA2': B1\nA2: B1", "it must vote for A2'"],
  ["members A B C\ncrash", "a number is missing"],
  ["members A B C\ncrash 2", "members"],
])("refuses %j", (text, message) => {
  expect(() => parseDagFile(text)).toThrow(message);
});

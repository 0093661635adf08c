// The list of mutations fits the sources and docs/safety.md. `npm run test:mutations` runs the mutations themselves.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { expect, it } from "vitest";
import { MUTATIONS, mutate } from "./mutations.ts";

const ROOT = join(import.meta.dirname, "../..");
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

/** The rules of docs/safety.md, each with its number and with the functions and classes that its first sentence names. */
const RULES = [...read("docs/safety.md").matchAll(/^\*\*Rule (\d+):.*?\((`[^)]+`)\)/gm)].map(([, number, names]) => ({
  number: Number(number),
  names: [...names!.matchAll(/([#\w]+)`/g)].map(([, name]) => name!),
}));
const SOURCES = ["packages/engine/src", "packages/core/src/committee", "packages/replica/src/disk/log"].flatMap(
  (folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
      .filter((path) => path.endsWith(".ts"))
      .map((path) => read(join(folder, path))),
);

it.each(MUTATIONS)("the mutation $name applies, compiles, and names a quick file", (mutation) => {
  const mutated = mutate(read(mutation.file), mutation);
  expect(mutated).not.toBe(read(mutation.file));
  expect(() => transformSync(mutated, { loader: "ts" })).not.toThrow();
  expect([existsSync(join(ROOT, mutation.test)), mutation.test.endsWith(".all.test.ts")]).toEqual([true, false]);
});

it("the rules have consecutive numbers", () => {
  expect(RULES.map(({ number }) => number)).toEqual(RULES.map((_, at) => at + 1));
  expect(RULES.length).toBe(read("docs/safety.md").match(/^\*\*Rule /gm)!.length);
});

it.each(RULES)("rule $number has a mutation, and a source that cites it has its function", ({ names, number }) => {
  expect(MUTATIONS.some(({ rule }) => rule === number)).toBe(true);
  const citing = SOURCES.filter((source) => new RegExp(`[Rr]ules? (\\d+(, | and ))*${number}\\b`).test(source));
  expect(names.filter((name) => citing.some((source) => source.includes(name)))).not.toEqual([]);
  expect(names.filter((name) => !SOURCES.some((source) => source.includes(name)))).toEqual([]);
});

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { z } from "zod";
import { listOf } from "./list-of.ts";

const ROOT = join(import.meta.dirname, "../../..");
/**
 * Matches the source files that may use Zod's own collection schemas. Those schemas report an error for every invalid item, so
 * schemas for untrusted JSON must use `listOf` instead. The matched files are exempt because they read configuration files, and
 * must report all problems of a file together.
 */
const OF_OWN_FILES = /^packages\/node\/src\/(config|cli\/recover)\/|\/src\/(index|settings|genesis)\.ts$/;
const REPORTS_EACH_ITEM = /\.(array|record|partialRecord|looseRecord|catchall|rest)\(|\bz\s*\.(json|map|set)\(/;

/**
 * Matches the Zod schemas that may use Zod's own collection types. Other schemas must use `listOf` instead, because they validate
 * untrusted JSON. The matched ones validate no input, and only describe responses in /openapi.json.
 */
const OF_RESPONSES = /^ {2}(tunnels|AnyObject): z\.record\(.*$/gm;

const MANY = 10_000;
const unknownKeys = Object.fromEntries(Array.from({ length: MANY }, (_, nth) => [`k${nth}`, 1]));

it.each<[string, z.ZodType, unknown, unknown]>([
  ["has a wrong type", z.string(), "a", 1],
  ["fails a check", z.int().min(1), 1, 0],
  ["has unknown keys", z.strictObject({}), {}, unknownKeys],
  ["fits no schema of a union", z.union([z.string(), listOf(z.string())]), "a", Array(MANY).fill(1)],
  ["is an invalid list", listOf(z.string().min(1)).min(1), ["a"], Array(MANY).fill("")],
])("a list reports one issue and reads no further item when an item %s", (_, item, valid, invalid) => {
  const schema = listOf(item).min(1);
  const items = Object.defineProperty([valid, invalid, invalid], 2, { get: () => expect.unreachable() });
  const { issues } = schema.safeParse(items).error!;
  expect(issues.map(({ path }) => path[0])).toEqual([1]);
  expect(schema.parse([valid, valid])).toEqual([valid, valid]);
  expect([[], {}].map((value) => schema.safeParse(value).success)).toEqual([false, false]);
  expect(z.toJSONSchema(schema)).toEqual(z.toJSONSchema(z.array(item).min(1)));
});

it("each schema for the JSON of clients, peers and strangers uses listOf, and no collection of Zod", () => {
  const inside = (folder: string, recursive = false): string[] =>
    readdirSync(join(ROOT, folder), { recursive, encoding: "utf8" }).map((name) => `${folder}/${name}`);
  const withSchemas = ["packages", "services"]
    .flatMap((group) => inside(group))
    .filter((folder) => !folder.includes(".") && inside(folder).includes(`${folder}/src`))
    .flatMap((folder) => inside(`${folder}/src`, true))
    .filter((path) => /(?<!\.test)\.ts$/.test(path) && !OF_OWN_FILES.test(path))
    .map((path) => ({ path, text: readFileSync(join(ROOT, path), "utf8").replace(OF_RESPONSES, "") }))
    .filter(({ text }) => text.includes('from "zod"'));
  expect(withSchemas.length).toBeGreaterThan(10);
  expect(withSchemas.filter(({ text }) => REPORTS_EACH_ITEM.test(text)).map(({ path }) => path)).toEqual([]);
});

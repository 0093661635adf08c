// Scripts and modules can read the words of an error and store them: with `redis.pcall`, `pcall` or `context.call`. Through
// SESSION.OUTCOME they also see the errors of commands that they cannot call. A script that fails has the words in its reply.
//
// So the words in `error-words.txt` change only with a feature level. Otherwise replicas of two versions diverge.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { errorWords } from "../src/reply/error-words.ts";

const ROOT = new URL("../../../", import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, ROOT), "utf8");

const sourcesIn = (folder: string): readonly string[] =>
  readdirSync(new URL(folder, ROOT), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts") && !name.endsWith(".test.ts"))
    .map((name) => folder + name);

const moduleFolder = (service: string): string => `services/${service}/src/module/`;
const SERVICES = readdirSync(new URL("services/", ROOT)).filter((name) =>
  existsSync(new URL(moduleFolder(name), ROOT)),
);

/** The errors of Lua are values of the script and have no declarations. These are the texts in the statements that make them. */
function luaWords(): readonly string[] {
  const statements = sourcesIn("packages/lua/src/").flatMap(
    (path) => read(path).match(/(?:\berror|LuaError|SyntaxError|#misuse|#expected)\(.*?;$/gms) ?? [],
  );
  const texts = statements.flatMap((statement) => statement.match(/"(?:[^"\\\n]|\\.)*"|`[^`]*`/g) ?? []);
  return texts.map((text) => `lua: ${text.slice(1, -1).replace(/\$\{[^}]*\}/g, "{}")}`.trim());
}

it("the words of errors that scripts can see are those of the pinned list", async () => {
  for (const service of SERVICES) await import(new URL(`${moduleFolder(service)}index.ts`, ROOT).href);
  // Other tests in this process declare errors of their own.
  const builtIn = new RegExp(` (kernel|${SERVICES.join("|")})\\.`);
  const declared = [...errorWords].flatMap(([id, words]) => (builtIn.test(id) ? `${id.split(" ")[1]}: ${words}` : []));
  const failure = `script: ${new Driver().cli('EVAL "error({})" 0')}`;
  expect(
    `${[...new Set([...declared, ...luaWords(), failure])].sort().join("\n")}\n`,
    "Scripts can store these words, so they change only with a feature level. Add the line of a new error to error-words.txt",
  ).toBe(read("packages/machine/test/error-words.txt"));
});

it("no command makes an error of plain words", () => {
  // These files define errors, or run in servers.
  const exempt = /machine\/src\/(reply\/|waiting\/)/;
  const sources = ["packages/machine/src/", ...SERVICES.map(moduleFolder)].flatMap(sourcesIn);
  const plain = sources.filter(
    (path) => !exempt.test(path) && /new CommandError\(|errorReply\(|kind: "error"/.test(read(path)),
  );
  expect(plain, "Use declareErrors. If the whole text is data, use verbatimReply").toEqual([]);
});

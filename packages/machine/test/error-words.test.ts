// The id of an error enters the digests, so each error of a command must be declared.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";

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

it("no command makes an error of plain words", () => {
  // These files define errors, or run in servers.
  const exempt = /machine\/src\/(base\/(error-words|reply)\.ts|waiting\/)/;
  const sources = ["packages/machine/src/", ...SERVICES.map(moduleFolder)].flatMap(sourcesIn);
  const plain = sources.filter(
    (path) => !exempt.test(path) && /new CommandError\(|errorReply\(|kind: "error"/.test(read(path)),
  );
  expect(plain, "Use declareErrors. If the whole text is data, use verbatimReply").toEqual([]);
});

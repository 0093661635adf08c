// The programs in docs/embedding.md compile, run, and print what their comments say.
import { execFile } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { freePorts } from "@quorate/test-kit";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { guidePrograms, withPorts, writeGuideFiles } from "./guide.ts";

const root = join(import.meta.dirname, "../../../..");
const shown = guidePrograms();

// Inside the package, so that its own name can be imported.
const directory = join(root, "packages/node/.run", `embedding-${process.pid}`);
const fileOf = (at: number): string => join(directory, `program-${at}.ts`);
const node = (...args: string[]) => promisify(execFile)(process.execPath, args, { timeout: 120_000 });

beforeAll(async () => {
  mkdirSync(directory, { recursive: true });
  writeGuideFiles(directory);
  const ports = await freePorts(3);
  for (const [at, { code }] of shown.entries()) writeFileSync(fileOf(at), withPorts(code, ports));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

describe("docs/embedding.md", () => {
  it("contains programs that compile", async () => {
    const compilerOptions = {
      ...{ rootDir: "/", noEmit: true, types: ["node"] },
      ...{ isolatedDeclarations: false, declaration: false },
    };
    const config = {
      extends: join(root, "tsconfig.base.json"),
      compilerOptions,
      files: shown.map((_, at) => fileOf(at)),
    };
    writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(config));
    await node(join(root, "scripts/node_modules/typescript/bin/tsc"), "-p", directory).catch(
      (error: { stdout: string }) => {
        throw new Error(error.stdout);
      },
    );
  });

  it.each(shown.map((program, at) => ({ ...program, at })))("runs: $title", async ({ at, output }) => {
    const loader = pathToFileURL(join(root, "scripts/loader.mjs")).href;
    const { stdout } = await node("--conditions=@quorate/source", "--import", loader, fileOf(at));
    expect(output.length).toBeGreaterThan(0);
    expect(stdout.trim().split("\n")).toEqual(output);
  });
});

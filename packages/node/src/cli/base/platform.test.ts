import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory, usePlatform } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { parse } from "yaml";
import { run } from "../../../test/cli/run.ts";
import { EXIT } from "./exit-code.ts";
import { checkNodeVersion, TESTED_NODE_VERSIONS } from "./platform.ts";

describe("on Windows", () => {
  it.each(["local --dir", "start --config", "join TOKEN --dir", "key make", "backup"])(
    "quorate %s points to WSL 2, and writes nothing",
    async (words) => {
      const directory = temporaryDirectory("windows");
      usePlatform("win32");
      const result = await run(...words.split(" "), join(directory, "new"));
      expect(result).toMatchObject({ code: EXIT.configuration, stderr: expect.stringContaining("inside WSL 2") });
      expect(readdirSync(directory)).toEqual([]);
    },
  );

  it.each(["plan --members 3", "local --help"])("quorate %s works", async (words) => {
    usePlatform("win32");
    expect(await run(...words.split(" "))).toMatchObject({ code: EXIT.ok, stderr: "" });
  });
});

it("a replica warns only about a major version of Node.js that the CI does not run", () => {
  const workflow = parse(readFileSync(new URL("../../../../../.github/workflows/ci.yml", import.meta.url), "utf8"));
  const versions: string[] = workflow.jobs.quick.strategy.matrix.node;
  expect(new Set(versions.map((version) => Number.parseInt(version, 10)))).toEqual(new Set(TESTED_NODE_VERSIONS));
  const warn = vi.fn();
  for (const version of [...versions, "25.1.0", "99.0.0"]) checkNodeVersion(version, { warn });
  expect(warn.mock.calls.map(([{ version }]) => version)).toEqual(["25.1.0", "99.0.0"]);
});

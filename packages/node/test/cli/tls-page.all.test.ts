// Runs docs/tls.md with real programs, on addresses of this machine.

import { execFile, execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { LOADER } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";

import { HOST, startSecure } from "./secure-cluster.ts";

const PAGE = readFileSync(new URL("../../../../docs/tls.md", import.meta.url), "utf8");
const BIN = new URL("../../src/bin.ts", import.meta.url).pathname;
const hasPrograms = (() => {
  try {
    return /--tls/.test(execFileSync("sh", ["-c", "curl -V && redis-cli --help 2>&1"], { encoding: "utf8" }));
  } catch {
    return false;
  }
})();

describe("a cluster of quorate init --secure", () => {
  it.skipIf(!hasPrograms)(
    "runs the printed commands and those of the documentation",
    { timeout: 120_000 },
    async () => {
      const { http, log, made, redis, root, token } = await startSecure(["a", "b", "c"]);
      const shell = async (script: string): Promise<string> => {
        const quorate = `quorate() { "${process.execPath}" --conditions=@quorate/source --import ${LOADER} "${BIN}" "$@"; }`;
        const here = script
          .replaceAll("10.0.0.1", HOST)
          .replace(/([: ])([78])001\b/g, (_, sign, kind) => sign + (kind === "7" ? redis : http));
        return (await promisify(execFile)("sh", ["-ec", `${quorate}\n${here}`], { cwd: root })).stdout;
      };
      const printed = made.stdout.slice(made.stdout.indexOf("  export"), made.stdout.indexOf("Keep "));
      expect(await shell(printed)).toMatch(/quorum[\s\S]*PONG\n$/);
      const [, ...blocks] = [...PAGE.matchAll(/```sh\n([^`]*)```/g)].map(([, block]) => block);
      expect(await shell(blocks.join(""))).toMatch(/PONG\nrenewed\/tls.crt: valid[\s\S]*\nOK\nann\n.*hello/);
      expect(made.stdout + log()).not.toContain(token);
    },
  );
});

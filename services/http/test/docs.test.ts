// Runs the examples of docs/http.md, and compares the tables of docs/reference/http.md with the code.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { consoleExamples, outputPattern } from "../../../packages/node/test/cli/console-examples.ts";
import { DEFAULT_HTTP_LIMITS } from "../src/limits.ts";
import { problem } from "../src/problem.ts";
import { ROUTES } from "../src/routes.ts";
import { openServer } from "./open-server.ts";

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
const page = read("docs/http.md") + read("docs/reference/http.md");
const run = promisify(execFile);

const examples = consoleExamples(page);

describe("docs/http.md", () => {
  it("shows the real output of every example", async () => {
    const { port } = await openServer();
    expect(examples.length).toBeGreaterThan(15);
    // Session ids are random. Replace the one in the page by the real one.
    let session: readonly [inPage: string, real: string] = ["", ""];
    const withSession = (text: string): string => (session[0] === "" ? text : text.replaceAll(...session));
    for (const { line, output } of examples) {
      const command = withSession(line).replaceAll("127.0.0.1:8001", `127.0.0.1:${port}`);
      // curl ends a watch with code 28, because the time of --max-time is over.
      const { stdout } = await run("sh", ["-c", command]).catch((error: { readonly code: number; stdout: string }) => {
        expect([line, error.code]).toEqual([line, 28]);
        return error;
      });
      const [inPage, real] = [output, stdout].map((text) => /"session":"([\w.]+)"/.exec(text)?.[1] ?? "");
      if (session[0] === "" && inPage !== "" && real !== "") session = [inPage!, real!];
      expect(stdout.trim(), line).toMatch(outputPattern(withSession(output)));
    }
  });

  it("lists the statuses of all error codes", () => {
    const rows = [...page.matchAll(/^\| (\d{3}) \| ([^|]+) \|/gm)];
    expect(rows.length).toBeGreaterThan(15);
    for (const [, status, codes = ""] of rows) {
      for (const [, code] of codes.matchAll(/`([A-Z]+)`/g)) {
        // ERR has status 413 only for a command that is too large.
        if (code === "ERR" && status === "413") continue;
        expect([code, problem(code!, "").problem.status]).toEqual([code, Number(status)]);
      }
    }
  });

  it("mentions every route, and the real limits", () => {
    for (const { path } of ROUTES) expect(page).toContain(path.replace(/\/\{.*$/, ""));
    const { bodyBytesMax, connectionsMax, headBytesMax, pipelinedMax, requestsMax, watchesMax } = DEFAULT_HTTP_LIMITS;
    for (const text of [
      `| connections | ${connectionsMax} |`,
      `${headBytesMax / 1024} KiB, 10 s`,
      `${bodyBytesMax / 1024 / 1024} MiB, 30 s`,
      `${pipelinedMax} of one connection; ${requestsMax} together`,
      `| watches | ${watchesMax},`,
    ])
      expect(page).toContain(text);
  });
});

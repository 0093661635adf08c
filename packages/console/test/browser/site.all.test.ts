// Builds the website below a path, as a host for many projects would serve it, and uses it in Chromium.
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import { atEnd, temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { openBrowser } from "./open-console.ts";

const ROOT = join(import.meta.dirname, "../../../..");
const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};
const chromium = findChromium();

async function serve(folder: string): Promise<string> {
  const server = createServer((request, response) => {
    const file = join(folder, new URL(request.url!, "http://site").pathname.replace(/\/$/, "/index.html"));
    if (!existsSync(file)) return void response.writeHead(404).end();
    response
      .writeHead(200, { "content-type": TYPES[extname(file)] ?? "application/octet-stream" })
      .end(readFileSync(file));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  atEnd(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it.runIf(WITH_LARGE_PROGRAMS && chromium !== undefined)(
  "the website has all pages, searches both languages, and runs the playground",
  { timeout: 900_000 },
  async () => {
    const host = temporaryDirectory("site");
    const build = ["scripts/ensure.mjs", "site", "--base", "/quorate/", "--out", join(host, "quorate")];
    execFileSync(process.execPath, build, { cwd: ROOT, env: { ...process.env, NODE_ENV: "production" } });
    const pages = readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".md"),
    );
    const built = (name: string): string =>
      join(host, "quorate/docs", name.replace("README", "index").replace(/md$/, "html"));
    expect(pages.filter((name) => !existsSync(built(name)))).toEqual([]);

    const page = await (await openBrowser(chromium!)).newPage();
    const errors: unknown[] = [];
    page.on("pageerror", (error) => errors.push(error));
    await page.goto(`${await serve(host)}/quorate/`);
    for (const [words, title] of [
      ["fencing token", /lock/i],
      ["cluster mode", /Clients in cluster mode/],
      ["ElastiCache", /From ElastiCache/],
      ["two data centres", /Two data centres/],
      ["多数派", /法定多数/],
    ] as const) {
      await page.getByRole("button", { name: "Search" }).click();
      await page.locator("#localsearch-input").fill(words);
      await page.getByRole("listbox").getByRole("link", { name: title }).first().click();
    }
    await page.waitForURL(/zh\/quorums/);
    await page.getByRole("navigation", { name: "Main Navigation" }).getByRole("link", { name: "Playground" }).click();
    await page.getByRole("button", { name: "Pause" }).click();
    expect(errors).toEqual([]);
  },
);

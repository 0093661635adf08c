// The page of the audit log in Chromium, against a real local cluster. Skipped if Chromium is not installed.
import { atScale } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

it.skipIf(chromium === undefined)("the console lists the audit log, and searches beyond its first page", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(1), openBrowser(chromium!)]);
  const other = await cluster.connect(1);
  const run = (line: string): Promise<string> => other.run(...line.split(" "));
  const token = "a".repeat(32);
  await run(`USER.SET root TOKEN ${token} +@all`);
  await run(`AUTH ${token}`);
  await run("AUDIT.RULE ADD price:*");
  await run("SET price:tea 3");
  await other.run("EVAL", "for i = 1, 1500 do redis.call('SET', 'price:' .. i, i) end", "0");
  await run("USER.DROP root");

  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  await console.go("#/audit");
  await page.getByLabel("Password or token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByText("USER.SET root TOKENHASH (hidden) +@all").waitFor();
  await page.getByRole("button", { name: "Refused" }).click();
  await page.getByText("USER.DROP root").waitFor();
  await page.getByRole("button", { name: "Keys" }).click();
  await page.getByRole("link", { name: "Older entries" }).click();
  await page.getByText("set price:1400").waitFor();
  await page.getByLabel("Text to find").fill("TEA");
  await page.getByRole("button", { name: "Search" }).click();
  await page.getByText("set price:tea").waitFor();
  expect(await page.locator("tbody tr").count()).toBe(1);
  await page.setViewportSize({ width: 390, height: 800 });
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
  await console.close();
  expect(console.problems.filter((text) => !text.includes("status of 401"))).toEqual([]);
});

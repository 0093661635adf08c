// Search and documents in Chromium, against a real local cluster. Skipped if Chromium is not installed.
import { atScale } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

it.skipIf(chromium === undefined)("the console searches an index, and edits a found document", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(1), openBrowser(chromium!)]);
  const other = await cluster.connect(1);
  await other.run(..."FT.CREATE books ON JSON SCHEMA $.title AS title TEXT $.year AS year NUMERIC".split(" "));
  await other.run("JSON.SET", "book:1", "$", '{"title":"The Time <i>Machine</i>","year":1895,"isbn":9007199254740993}');
  await other.run("JSON.SET", "book:2", "$", '{"title":"Thinking Machines","year":1962}');
  await other.run("JSON.SET", "book:3", "$", '{"title":"Undated","year":"soon"}');

  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  const find = async (text: string): Promise<void> => {
    await page.getByLabel("Query").fill(text);
    await page.getByRole("button", { name: "Search" }).click();
  };
  await console.go("#/search");
  await page.getByText("Keys that do not fit the schema: 1").waitFor();
  await find("@year:[1 x]");
  await page.getByText("at offset 9").waitFor();
  await other.run(..."FT.CREATE chinese LANGUAGE chinese SCHEMA title TEXT".split(" "));
  await find("机器");
  await page.getByText("LANGUAGE chinese").waitFor();
  await page.getByLabel("Index").selectOption("chinese");
  await page.getByText("LANGUAGE chinese").waitFor({ state: "detached" });
  await console.go("#/search?index=books");
  await page.getByText("Matches: 2").waitFor();
  await find("machine @year:[1800 1900]");
  await page.getByText("Matches: 1").waitFor();
  expect(await page.locator("mark").allTextContents()).toEqual(["Machine"]);
  expect(await page.locator("article i").count()).toBe(0);
  await page.setViewportSize({ width: 390, height: 800 });
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);

  await page.getByRole("link", { name: "book:1" }).click();
  const text = page.getByLabel("Document");
  await expect.poll(() => text.inputValue()).toContain('  "isbn": 9007199254740993');
  await text.fill("{");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Syntax error in the JSON text at offset 1").waitFor();
  await text.fill('{ "title": "The Invisible Man" }');
  await page.getByRole("button", { name: "Save" }).click();
  await expect.poll(() => other.run("FT.SEARCH", "books", "invisible", "NOCONTENT")).toBe('[:1 "book:1"]');
  await console.close();
  expect(console.problems.filter((problem) => !/status of 4\d\d/.test(problem))).toEqual([]);
});

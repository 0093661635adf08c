// The page of feeds in Chromium, against a real local cluster. Skipped if Chromium is not installed.
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "./open-console.ts";

const chromium = findChromium();

it.skipIf(chromium === undefined)("the console creates, diagnoses, restarts and deletes feeds", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(1), openBrowser(chromium!)]);
  const other = await cluster.connect(1);
  const run = (line: string): Promise<string> => other.run(...line.split(" "));
  await run("SELECT 2");
  await run("SET user:1 Ada");

  const console = await ConsolePage.open(browser, cluster.url(1), { viewport: { width: 390, height: 800 } });
  const { page } = console;
  page.on("dialog", (dialog) => void dialog.accept());
  const click = (name: string): Promise<void> => page.getByRole("button", { name }).click();
  await console.go("#/feeds");
  await page.getByLabel("Database").selectOption("2");
  await click("New feed");
  await page.getByLabel("Name").fill("two words");
  await page.getByLabel("Prefix").fill("user:");
  await page.getByLabel("Maximum entries").fill("10");
  await page.getByLabel("When it is full").selectOption("refuse");
  await click("Create");
  await page.getByText("the name of a feed has 1 to 64 letters").waitFor();
  await page.getByLabel("Name").fill("users");
  await click("Create");
  await page.getByText("3 of 10 entries").waitFor();
  await page.getByText("SET user:1 Ada").waitFor();

  for (let at = 0; at < 7; at++) await run(`SET user:2 ${"long".repeat(100)}${at}`);
  await page.getByText("fail with FEEDFULL").waitFor();
  await page.getByText("SET user:2 long").first().waitFor();
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);

  // The feed was created before the first user, so it has the permissions of `default`.
  await run("USER.RULES default on nopass +@all ~* &*");
  await run("USER.RULES root on nopass +@all ~* &*");
  await run("AUTH root any");
  await run("USER.RULES default resetkeys ~quorate:*");
  await run("DEL user:2");
  await run("USER.RULES default ~*");
  await page.getByText("has lost a permission").waitFor();
  await click("中文");
  await page.getByText("失去了权限").waitFor();
  await page.getByRole("link", { name: "概览" }).click();
  await page.getByText("1 个变更流已停止").waitFor();
  await click("English");
  await page.goBack();
  await click("Restart");
  await page.getByText("follows changes").waitFor();
  await click("Delete");
  await page.getByText("This database has no feed.").waitFor();
  expect(await run("FEED.LIST")).toBe("[]");
  await console.close();
  expect(console.problems).toEqual([]);
});

// The page of votes in Chromium, against a real local cluster. Skipped if Chromium is not installed.
import { atScale } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser, WAIT_MS } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

it.skipIf(chromium === undefined)("the console opens votes on a new panel and on an existing one", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(1), openBrowser(chromium!)]);
  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  const begin = async (subject: string): Promise<void> => {
    await page.getByRole("button", { name: "New vote" }).click();
    await page.getByLabel("Subject").fill(subject);
    await page.getByLabel("Panel").fill("release");
  };
  const submit = (): Promise<void> => page.getByRole("button", { name: "Open the vote" }).click();
  await console.go("#/votes");
  await begin("ship 1.4");
  await page.getByLabel("Voters").fill("ann=2, bob");
  await page.getByLabel("on approval").fill("NOSUCH a");
  await submit();
  await page.getByRole("alert").waitFor();
  // The refused vote has left its panel.
  await expect.poll(() => page.getByLabel("Voters").isDisabled(), { timeout: WAIT_MS }).toBe(true);
  await page.getByLabel("on approval").fill('SET version "1.4 final"\n\nINCR releases');
  await submit();
  await page.getByRole("button", { name: "Vote yes" }).click();
  await page.getByText("approved").waitFor();
  expect(await cluster.redis(1, "MGET", "version", "releases")).toBe('["1.4 final" "1"]');

  await begin("ship 1.5");
  await page.getByLabel("Threshold").selectOption("all");
  await page.getByLabel("Hours").fill("0.5");
  await page.getByLabel("on rejection").fill("SET refused 1.5");
  await submit();
  await page.getByRole("img", { name: "0 of 3 for yes" }).waitFor();
  await page.getByText(/ min left$/).waitFor();
  await page.getByRole("button", { name: "Vote no" }).click();
  await page.getByText("rejected").waitFor();
  expect(await cluster.redis(1, "GET", "refused")).toBe('"1.5"');
  await console.close();
  expect(console.problems.filter((text) => !/status of 4\d\d/.test(text))).toEqual([]);
});

it.skipIf(chromium === undefined)("the console shows the progress of votes, and lets voters vote", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(3), openBrowser(chromium!)]);
  const other = await cluster.connect(2);
  const run = (line: string): Promise<string> => other.run(...line.split(" "));
  await run(`PANEL.SET release VOTERS ann bob key:${"ab".repeat(32)}`);
  await run("VOTE.OPEN release temperature 600000 MEDIAN 0 LENGTH 2");

  // Without users, on a phone, in Chinese.
  const phone = await ConsolePage.open(browser, cluster.url(3), {
    locale: "zh-CN",
    viewport: { width: 390, height: 800 },
  });
  await phone.go("#/votes?id=1");
  await phone.page.getByLabel("投票人").selectOption("bob");
  await phone.page.getByLabel("2 个数值").fill("20.5, 61");
  await phone.page.getByRole("button", { name: "投票" }).click();
  await phone.row("bob").getByText("20.5,61").waitFor();
  expect(await phone.page.evaluate("document.documentElement.scrollWidth")).toBe(390);
  await phone.close();
  expect(phone.problems).toEqual([]);

  const [annToken, bobToken] = ["a", "b"].map((letter) => letter.repeat(32)) as [string, string];
  await run(`USER.SET bob TOKEN ${bobToken} +@all`);
  await run(`AUTH ${bobToken}`);
  await run(`USER.SET ann TOKEN ${annToken} +@vote`);
  await run("VOTE.OPEN release ship 600000 THEN 3 SET version 1.4");
  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  await console.go("#/votes");
  await page.getByLabel("Password or token").fill(annToken);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("link", { name: "ship" }).click();
  await page.getByText("SET version 1.4").waitFor();
  await run("VOTE.CAST 2 bob yes");
  await page.getByRole("img", { name: "1 of 2 for yes" }).waitFor();
  await page.getByRole("button", { name: "Vote yes" }).click();
  await page.getByText("approved").waitFor();
  expect(await run("GET version")).toBe('"1.4"');
  await console.close();
  // The browser logs each refused request.
  expect(console.problems.filter((text) => !text.includes("status of 401"))).toEqual([]);
});

// The page Administration in Chromium, against a real cluster. Skipped if Chromium is not installed.
import { join } from "node:path";
import { defineModule, type Module } from "@quorate/machine";
import { atScale, RespClient, temporaryDirectory } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { buildConsole } from "../../../../scripts/build/console.ts";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser, WAIT_MS } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

it.skipIf(chromium === undefined)("the console creates users and a tenant, and asks before CASCADE", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(1), openBrowser(chromium!)]);
  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  const press = (name: string): Promise<void> => page.getByRole("button", { name }).click();
  const createUser = async (name: string, rules: string): Promise<void> => {
    await expect.poll(() => page.getByLabel("Rules").inputValue(), { timeout: WAIT_MS }).toBe(rules);
    await page.getByLabel("New user").fill(name);
    await page.getByLabel("Password").fill(`${name}-secret`);
    await press("Create the user");
  };
  await console.go("#/administration");
  await createUser("root", "+@all");
  await page.getByLabel("Password or token").fill("root-secret");
  await page.getByLabel("User").fill("root");
  await press("Sign in");

  await page.getByLabel("New tenant").fill("shop");
  await page.getByLabel("Keys", { exact: true }).fill("100");
  await press("Create the tenant");
  await page.getByRole("row", { name: /^shop 0 \/ 100 \d+ \/ ∞/ }).waitFor();
  await page.getByRole("combobox", { name: "Tenant" }).selectOption("shop");
  await createUser("ann", "+@read +@write -@dangerous");
  const row = page.getByRole("row", { name: /^ann .* shop/ });
  await row.waitFor();

  const ann = await cluster.connect(1);
  await ann.run("AUTH", "ann", "ann-secret");
  expect(await ann.run("PANEL.SET", "release", "VOTERS", "ann")).toBe(":1");
  for (const answer of ["dismiss", "accept"] as const) {
    const question = page.waitForEvent("dialog").then((dialog) => dialog[answer]().then(() => dialog.message()));
    await row.getByText("Delete").click();
    expect(await question).toMatch(/^The user 'ann' owns panels, on which others may rely\. Delete /);
  }
  await row.waitFor({ state: "detached" });
  await console.close();
  expect(console.problems.filter((text) => !/status of 4\d\d/.test(text))).toEqual([]);
});

it.skipIf(chromium === undefined)("the console lists suspended work with its error, and retries it", async () => {
  let isRepaired = false;
  const broken: Module = {
    ...defineModule({ name: "prices", commands: {} }),
    begin() {
      if (!isRepaired) throw new TypeError("a defect");
    },
  };
  await buildConsole(join(import.meta.dirname, "../../../.."));
  const cluster = await startCluster({ replicas: 1, modules: [broken], http: {} });
  const console = await ConsolePage.open(await openBrowser(chromium!), `${cluster.httpUrl(0)}/`);
  await console.go("#/administration");
  const list = console.page.getByRole("region", { name: "Suspended work" });
  await list.getByRole("row", { name: /^prices\.begin / }).waitFor();
  isRepaired = true;
  await list.getByRole("button", { name: "Retry" }).click();
  await list.getByText("None").waitFor();
  await console.close();
  // A cluster in this process has no instruments, so it refuses the requests for figures.
  expect(console.problems.filter((text) => !text.includes("status of 503"))).toEqual([]);
});

it.skipIf(chromium === undefined)("the console shows the last backup and slow commands", async () => {
  const [cluster, browser] = await Promise.all([startProcessCluster({ replicas: 1 }), openBrowser(chromium!)]);
  const console = await ConsolePage.open(browser, `${cluster.httpUrl(0)}/`);
  const { page } = console;
  const client = await RespClient.connect(cluster.redisPort(0));
  await client.run("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await client.run("SET", "slow", "1");
  // The reads of the console would displace the entry.
  await client.run("CONFIG", "SET", "slowlog-log-slower-than", "-1");
  await console.go("#/administration");
  await page.getByRole("region", { name: "Slow commands" }).getByText("SET slow 1").waitFor();
  await page.getByText("No member reports a scheduled backup.").waitFor();
  await cluster.stop(0);
  await cluster.start(0, ["--backup-directory", temporaryDirectory("backups")]);
  await page.getByText(/^Last scheduled backup: .* ago, by \w+\.$/).waitFor();
  await page.getByText(/^The archive of \w+ has all commits\.$/).waitFor();
});

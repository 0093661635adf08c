// The console of a cluster in signed-command mode, in Chromium.
import { join } from "node:path";
import { temporaryDirectory } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "./open-console.ts";

const chromium = findChromium();

it.skipIf(chromium === undefined)("a key user signs in with its file, and creates a user of one member", async () => {
  const directory = temporaryDirectory("signed");
  const [cluster, browser] = await Promise.all([
    LocalCluster.start(4, 1, ["--admin", "--in-process", "--dir", directory]),
    openBrowser(chromium!),
  ]);
  const console = await ConsolePage.open(browser, cluster.url(1));
  const { page } = console;
  await console.go("");
  await page.getByLabel("User").fill("admin");
  await page.getByLabel("Or a key file").setInputFiles(join(directory, "admin.key"));
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("heading", { name: "All 4 replicas are ready" }).waitFor();
  await page.getByRole("link", { name: "Administration" }).click();
  const token = "t".repeat(32);
  await page.getByLabel("New user").fill("shop");
  await page.getByLabel("Token").fill(token);
  await page.getByRole("textbox", { name: "Members" }).fill("r2");
  await page.getByRole("button", { name: "Create the user" }).click();
  await page.getByRole("row", { name: /^shop .* r2/ }).waitFor();
  await expect.poll(() => cluster.redis(2, "AUTH", token)).toBe("OK");
  expect(await cluster.redis(1, "AUTH", token)).toContain("not bound to r1");
  await page.getByRole("link", { name: "Command line" }).click();
  for (const line of ["INCRBY n 42", "MONITOR"]) {
    await page.getByRole("textbox", { name: "Command" }).fill(line);
    await page.keyboard.press("Enter");
  }
  await page.getByText("(integer) 42").waitFor();
  await page.getByText("accepts no key users").waitFor();
  await console.close();
  // The browser logs each refused request.
  expect(console.problems.filter((text) => !text.includes("status of 401"))).toEqual([]);
});

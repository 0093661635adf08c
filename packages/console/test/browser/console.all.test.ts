// The console in Chromium, against a real local cluster. Skipped if Chromium is not installed.
import { on, once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join } from "node:path";
import type { CommandList, MemberChanged } from "@quorate/client/api";
import { checkBackup } from "@quorate/replica";
import { atEnd, atScale, startProcess, temporaryDirectory } from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import type { Browser } from "playwright-core";
import { afterEach, beforeAll, describe, expect, it } from "vitest";
import { buildConsole } from "../../../../scripts/build/console.ts";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

describe.skipIf(chromium === undefined)("the console", () => {
  let cluster: LocalCluster;
  let browser: Browser;
  let open: ConsolePage | undefined;

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([LocalCluster.start(5), openBrowser(chromium!)]);
  }, 200_000);
  afterEach(async () => {
    const { problems } = open!;
    await open!.close();
    expect(problems).toEqual([]);
  });

  async function visit(hash: string, options?: Parameters<typeof ConsolePage.open>[2]): Promise<ConsolePage> {
    open = await ConsolePage.open(browser, cluster.url(1), options);
    await open.go(hash);
    return open;
  }

  it("shows the health and the figures of all replicas", async () => {
    const { page, row } = await visit("").then((console) => ({ page: console.page, row: console.row.bind(console) }));
    await page.getByRole("heading", { name: "All 5 replicas are ready" }).waitFor();
    await page.getByText("Any 2 of them may fail now").waitFor();
    for (const name of ["r1", "r5"]) await row(name).getByText("MiB").waitFor();
    expect(await page.locator(".chart").count()).toBe(7);
  });

  it("shows import mode, and a flush with its commit", async () => {
    const { page } = await visit("");
    const warning = page.getByText("The cluster is in import mode");
    await cluster.redis(2, "CONFIG", "SET", "import-mode", "yes");
    await warning.waitFor();
    // The replica reports only the flushes after its first sample as a ready replica, so the test repeats the flush.
    const flushes = async () => {
      await cluster.redis(2, "FLUSHALL");
      return await page.getByText(/FLUSHALL ran in commit \d+\./).count();
    };
    await expect.poll(flushes, { interval: 1000, timeout: 60_000 }).toBeGreaterThan(0);
    await cluster.redis(2, "CONFIG", "SET", "import-mode", "no");
    await warning.waitFor({ state: "detached" });
  });

  it("has a menu with groups, and explains the blocks without the word vote", async () => {
    const { page } = await visit("#/agreement");
    await page.getByText("Choose a block").waitFor();
    expect(await page.locator("nav p").allTextContents()).toEqual(["Use", "Decide", "Operate", "Learn"]);
    expect(await page.locator("main").innerText()).not.toMatch(/vote/i);
  });

  it("writes keys that other replicas read, and shows what others write", async () => {
    const { page } = await visit("#/data");
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByLabel("Name").fill("from:page");
    await page.getByLabel("Value").fill('{"a":[1,2]}');
    await page.getByRole("button", { name: "Create" }).click();
    const text = page.getByRole("textbox", { name: "Value" });
    await expect.poll(() => text.inputValue(), { timeout: 60_000 }).toContain('"a": [');
    expect(await cluster.redis(4, "GET", "from:page")).toBe(JSON.stringify('{"a":[1,2]}'));
    await text.fill('{"a": 7}');
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("button", { name: "Save" }).waitFor({ state: "detached" });
    expect(await cluster.redis(3, "GET", "from:page")).toBe(JSON.stringify('{"a":7}'));
    await cluster.redis(5, "HSET", "from:redis", "city", "Paris");
    await page.locator(".key-list").getByTitle("from:redis").click();
    await page.getByText("Paris").waitFor();
    await cluster.redis(2, "HSET", "from:redis", "city", "Rome");
    await page.getByText("Rome").waitFor();
  });

  it("edits the entries of each type of collection", async () => {
    await cluster.redis(1, "RPUSH", "all:list", "a", "b", "b");
    await cluster.redis(1, "SADD", "all:set", "red");
    await cluster.redis(1, "ZADD", "all:zset", "1", "ada");
    const { page } = await visit("#/data?key=all:list");
    const value = page.locator(".value");
    await value.locator("tr", { hasText: "2" }).getByText("Remove").click();
    await expect.poll(() => cluster.redis(2, "LRANGE", "all:list", "0", "-1"), { timeout: 60_000 }).toBe('["a" "b"]');
    await page.goto(page.url().replace("all:list", "all:set"));
    await value.getByLabel("Member").fill("blue");
    await value.getByRole("button", { name: "Add" }).click();
    await value.locator("td", { hasText: "blue" }).waitFor();
    await page.goto(page.url().replace("all:set", "all:zset"));
    await value.getByRole("button", { name: "Edit" }).click();
    await value.getByLabel("New value").fill("2.5");
    await value.getByRole("button", { name: "Save" }).click();
    await expect.poll(() => cluster.redis(2, "ZSCORE", "all:zset", "ada"), { timeout: 60_000 }).toBe('"2.5"');
  });

  it("shows a stream of another database, and marks a sample of its keys until all are loaded", async () => {
    const client = await cluster.connect(1);
    await client.run("SELECT", "3");
    await client.run("XADD", "orders", "1-1", "item", "green tea");
    await client.run("EXPIRE", "orders", "6000");
    for (let at = 0; at < 7; at++)
      await client.run("MSET", ...Array.from({ length: 1000 }, (_, nth) => [`user:${at}:${nth}`, "x"]).flat());
    client.close();
    const { page } = await visit("#/data?db=3&key=orders");
    await page.getByText('item "green tea"').waitFor();
    await page.getByRole("option", { name: /Database 3: 7\s001 keys/ }).waitFor({ state: "attached" });
    await page.getByText(/A sample of .* unsorted/).waitFor();
    await page.getByTitle("user:").getByText("≥").waitFor();
    await page.getByRole("button", { name: "Load all" }).click();
    await page.getByText(/All 7\s001 keys, sorted/).waitFor();
    await page.getByTitle("orders").getByText("min left").waitFor();
  });

  it("runs commands and transactions with completion and history", async () => {
    const { page } = await visit("#/commands");
    const log = page.getByRole("log");
    const type = async (text: string) => {
      await page.keyboard.type(text);
      await page.keyboard.press("Enter");
    };
    await page.getByRole("textbox", { name: "Command" }).focus();
    await type("SET n 41");
    await log.getByText("OK").waitFor();
    await page.keyboard.type("MUL");
    await page.keyboard.press("Tab");
    await type("");
    await type("INCR n");
    await type("EXEC");
    await log.getByText("1) (integer) 42").waitFor();
    await page.keyboard.press("ArrowUp");
    expect(await page.getByRole("textbox", { name: "Command" }).inputValue()).toBe("EXEC");
    await page.getByRole("textbox", { name: "Command" }).fill("");
    for (const line of ["INFO server", "SELECT 2", "SUBSCRIBE news", "MONITOR"]) await type(line);
    await log.getByText("redis_version:").waitFor();
    await page.getByText("r1[2]>").waitFor();
    await expect.poll(() => log.getByText("OK", { exact: true }).count(), { timeout: 60_000 }).toBe(4);
    await cluster.redis(1, "PUBLISH", "news", "hello");
    await log.getByText('3) "hello"').waitFor();
    await log.getByText('"PUBLISH" "news"').waitFor();
    await page.keyboard.press("Escape");
    await log.getByText("Disconnected.").waitFor();
    const { commands, tunnels } = (await (await fetch(`${cluster.url(1)}v1/commands`)).json()) as CommandList;
    const offered = new Set([...commands, ...tunnels["redis"]!].map(({ name }) => name.toLowerCase()));
    const ofPort = (await cluster.redis(1, "COMMAND", "LIST")).toLowerCase().match(/(?<=")[^" |]+(?=")/g);
    expect(offered).toEqual(new Set(ofPort));
  });

  it("kills a replica while writes go on, and cuts off a majority with an explanation", {
    timeout: 300_000,
  }, async () => {
    const console = await visit("#/break");
    const { page } = console;
    await console.row("r3").getByText("Kill").click();
    await page.getByRole("heading", { name: "Ready without r3" }).waitFor();
    await page.getByText("Any one of them may fail now").waitFor();
    expect(await page.locator(".members").evaluate((table) => table.scrollWidth - table.clientWidth)).toBe(0);
    const count = async () => Number.parseInt((await page.locator("output").innerText()).replaceAll(/\D/g, ""), 10);
    const before = await count();
    await expect.poll(count, { timeout: 60_000 }).toBeGreaterThan(before);
    await page.getByRole("heading", { name: "All 5 replicas are ready" }).waitFor();
    for (const name of ["r3", "r4", "r5"]) await console.row(name).getByText("Cut off").click();
    await page.getByRole("heading", { name: /No quorum/ }).waitFor();
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByText("Critical").first().waitFor();
    expect(await page.locator("main").innerText()).not.toMatch(/stake/i);
    await page.getByRole("button", { name: "中文" }).click();
    await page.getByText("没有法定多数：r1 只能联系到").waitFor();
    await page.getByRole("button", { name: "English" }).click();
    await page.reload();
    await page.getByText("r1 lost the quorum.").waitFor();
    await page.getByRole("link", { name: "Break it" }).click();
    for (const name of ["r3", "r4", "r5"]) await console.row(name).getByText("Heal").click();
    await page.getByRole("heading", { name: "All 5 replicas are ready" }).waitFor();
    // Refused writes are errors in the browser's log.
    console.problems.splice(
      0,
      Number.POSITIVE_INFINITY,
      ...console.problems.filter((text) => !/status of 50[34]/.test(text)),
    );
  });

  it("lists locks, sessions, timers and users with their actions, and downloads a backup", async () => {
    await cluster.redis(1, "LOCK.TRY", "printer", "ann", "600000");
    await cluster.redis(1, "SESSION.OPEN");
    await cluster.redis(1, "TIMER.SET", "tonight", "3600000", "DEL", "cache");
    const { page } = await visit("#/administration");
    const list = (name: string) => page.getByRole("region", { name });
    await list("Locks, elections and semaphores").locator("tr", { hasText: "printer" }).getByText("ann").waitFor();
    await list("Timers").locator("tr", { hasText: "tonight" }).getByText("Cancel").click();
    await list("Timers").getByText("None").waitFor();
    const sessions = list("Client sessions").getByRole("button", { name: "End" });
    await sessions.first().waitFor();
    const before = await sessions.count();
    await sessions.first().click();
    await expect.poll(() => sessions.count(), { timeout: 60_000 }).toBeLessThan(before);
    const [file] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Download a backup" }).click(),
    ]);
    expect((await checkBackup(await file.path())).facts.index).toBeGreaterThan(0);
  });

  it("adds and removes a replica with one click, and asks before it lowers the tolerance", async () => {
    const { page } = await visit("#/members");
    const row = (name: string) => page.getByRole("listitem", { name });
    await page.getByRole("button", { name: "Add a replica" }).click();
    await row("r6").getByText("runs").waitFor();
    await row("r6").getByRole("button", { name: "Remove" }).click();
    await row("r6").waitFor({ state: "detached" });
    // Until the members have started the new epoch, they can count as failed, and the plan then names another risk.
    const readPlan = async (): Promise<string> => {
      const back = page.getByRole("button", { name: "Back" });
      await row("r5").getByRole("button", { name: "Remove" }).click();
      await back.waitFor();
      const text = await page.locator("main").innerText();
      await back.click();
      return text;
    };
    await expect.poll(readPlan).toContain("may fail from 2 to 1");
    await page.getByText("Epoch 2. A quorum is 3 of 5.").waitFor();
  });

  it("lists and removes an observer", async () => {
    const body = JSON.stringify({ kind: "observe", name: "edge" });
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${cluster.url(1)}v1/members`, { method: "POST", headers, body });
    const { page } = await visit("#/members");
    await page.getByText("invited as an observer").waitFor();
    const { token } = ((await response.json()) as MemberChanged).invitation!;
    const command = [...(await quorateCommand()), "join", token, "--dir", temporaryDirectory("edge")];
    const observer = startProcess(command, { stdio: ["ignore", "ignore", "ignore", "ipc"] });
    const exited = once(observer, "exit");
    // An observer without a state cannot learn of its removal.
    for await (const [{ kind }] of on(observer, "message")) if (kind === "ready") break;
    const row = page.getByRole("listitem", { name: "edge" });
    await row.getByText("runs").waitFor();
    page.once("dialog", (dialog) => void dialog.accept());
    await row.getByRole("button", { name: "Remove" }).click();
    await row.waitFor({ state: "detached" });
    expect((await exited)[0]).toBe(0);
  });

  it("replays a run of the playground from its URL", async () => {
    const link =
      "#/playground?seed=4&stakes=1-1-1-1-1&crash=2&delay=20&clients=4&do=600.crash.1~800.write.2.SET%20a%20b~1500.start.1";
    const states: string[] = [];
    for (let time = 0; time < 2; time++) {
      const { page } = await visit(link);
      await page.getByRole("button", { name: "Pause" }).click();
      await page.getByRole("slider", { name: /Time/ }).fill("3000");
      await page.getByText("3.000 s").waitFor();
      await page.locator(".sent-commands").getByText("OK").waitFor();
      states.push(
        await page
          .locator("canvas")
          .nth(2)
          .evaluate((canvas) => (canvas as { toDataURL(): string }).toDataURL()),
      );
      if (time === 0) await page.context().close();
    }
    expect(states[0]).toBe(states[1]);
  });

  it.each(["en-GB", "zh-CN"])("has a tour that runs to its end in %s, also on a phone", async (locale) => {
    const { page } = await visit("#/tour", { locale, viewport: { width: 390, height: 800 } });
    for (let step = 1; step < 12; step++) await page.locator(".steps .next").click();
    await page.locator('.steps a[aria-current="step"]', { hasText: "12" }).waitFor();
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    await page.locator(".steps .next").click();
    await page.locator(".stage canvas").first().waitFor();
  });

  it("asks for credentials when the cluster has users", async () => {
    const token = "t".repeat(32);
    await cluster.redis(1, "USER.SET", "root", "TOKEN", token, "PASSWORD", "open sesame", "+@all");
    const console = await visit("");
    const { page } = console;
    await page.getByLabel("User").fill("root");
    await page.getByLabel("Password or token").fill("wrong");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("alert").waitFor();
    await page.getByLabel("Password or token").fill("open sesame");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("heading", { name: "All 5 replicas are ready" }).waitFor();
    await page.reload();
    await page.getByRole("heading", { name: "All 5 replicas are ready" }).waitFor();
    await page.getByRole("link", { name: "Command line" }).click();
    for (const line of ["ACL WHOAMI", "RESET", "CLIENT LIST"]) {
      await page.getByRole("textbox", { name: "Command" }).fill(line);
      await page.keyboard.press("Enter");
    }
    await page.getByRole("log").getByText('"root"').waitFor();
    await page.getByRole("log").getByText("NOAUTH").waitFor();
    // The browser logs each refused request.
    console.problems.splice(
      0,
      Number.POSITIVE_INFINITY,
      ...console.problems.filter((text) => !text.includes("status of 401")),
    );
  });
});

it.skipIf(chromium === undefined)("shows evidence against a member that equivocates, while writes go on", async () => {
  const [cluster, browser] = await Promise.all([LocalCluster.start(4, 1), openBrowser(chromium!)]);
  const console = await ConsolePage.open(browser, cluster.url(1));
  await console.go("#/break");
  const { page } = console;
  await page.getByRole("heading", { name: "All 4 replicas are ready" }).waitFor();
  await console.row("r3").getByText("Equivocate").click();
  await console.row("r3").getByText("two blocks in one round").waitFor();
  const count = async () => Number.parseInt((await page.locator("output").innerText()).replaceAll(/\D/g, ""), 10);
  const before = await count();
  await expect.poll(count, { timeout: 60_000 }).toBeGreaterThan(before + 5);
  await console.row("r3").getByText("Heal").click();
  await console.close();
  expect(console.problems).toEqual([]);
});

it.skipIf(chromium === undefined)("shows the tour and the playground on a website without a replica", async () => {
  const folder = await buildConsole(join(import.meta.dirname, "../../../.."));
  const types: Readonly<Record<string, string>> = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
  };
  const site = createServer(({ url = "/" }, response) => {
    const file = join(folder, url === "/" ? "index.html" : url.replace("/console/", ""));
    if (!existsSync(file)) response.writeHead(404).end();
    else response.setHeader("Content-Type", types[extname(file)] ?? "image/svg+xml").end(readFileSync(file));
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  atEnd(() => void site.close());
  const page = await (await openBrowser(chromium!)).newPage();
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`);
  await page.locator(".steps .next").waitFor();
  expect(await page.getByRole("link", { name: "Overview" }).count()).toBe(0);
  await page.getByRole("link", { name: "Playground" }).click();
  await page.getByRole("heading", { name: "Playground" }).waitFor();
});

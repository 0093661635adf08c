// The etcd page in Chromium, against real replicas. Skipped if Chromium is not installed.
import { atScale, RespClient } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, openBrowser } from "./open-console.ts";

const chromium = atScale("all") ? findChromium() : undefined;

it.skipIf(chromium === undefined)(
  "the console shows the etcd keys, leases and watchers that its user may read",
  async () => {
    const [cluster, withoutEtcd, browser] = await Promise.all([
      startProcessCluster({ replicas: 1, etcd: true }),
      startProcessCluster({ replicas: 1 }),
      openBrowser(chromium!),
    ]);
    const empty = await ConsolePage.open(browser, `${withoutEtcd.httpUrl(0)}/`);
    await empty.go("#/etcd?view=watchers");
    await empty.page.getByText("The store is empty").waitFor();
    await empty.page.getByText("This replica has no etcd server").waitFor();
    expect(await empty.page.getByRole("link", { name: /^(etcd|Ledger)$/ }).count()).toBe(0);
    await empty.close();

    const client = await RespClient.connect(cluster.redisPort(0));
    const run = async (line: string) => expect(await client.run(...line.split(" "))).not.toMatch(/^-/);
    const post = (path: string, body: object) =>
      fetch(`${cluster.etcdUrl(0)}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
    const pods = Array.from({ length: 120 }, (_, at) => `pod-${100 + at}`);
    await run(`ETCD.TXN ${pods.map((name) => `THEN 3 PUT /registry/pods/${name} up`).join(" ")}`);
    await run("ETCD.GRANT 86400 ID 255");
    await run("ETCD.PUT /registry/web/leader first");
    await run("ETCD.DELETE /registry/web/leader");
    await run("ETCD.PUT /registry/web/leader second LEASE 255");
    await post("kv/put", { key: btoa("/registry/web/\xff\\"), value: btoa("k8s\0\n") });
    const watch = await post("watch", {
      create_request: { key: btoa("/registry/pods/"), range_end: btoa("/registry/pods0") },
    });

    const console = await ConsolePage.open(browser, `${cluster.httpUrl(0)}/`);
    const { page } = console;
    const follow = (name: string) => page.getByRole("link", { name }).click();
    const listed = () => page.locator(".keys li code").allTextContents();
    await console.go("#/etcd");
    await page.getByRole("navigation").getByRole("link", { name: "etcd" }).waitFor();
    await follow("/registry/");
    await page.getByText("web/").waitFor();
    expect(await listed()).toEqual(["..", "pods/", "web/"]);
    await follow("pods/");
    await page.getByText("pod-100").waitFor();
    expect(await listed()).toEqual(["..", ...pods.slice(0, 100)]);
    await follow("Next page");
    await page.getByText("pod-219").waitFor();
    expect(await listed()).toEqual(["..", ...pods.slice(100)]);

    await console.go("#/etcd?prefix=/registry/web/");
    await follow("\\xff\\x5c");
    await page.getByText("6b 38 73 00 0a").waitFor();
    await follow("leader");
    await follow("Revision 3");
    await page.locator("pre", { hasText: "first" }).waitFor();
    await follow("Revision 4");
    await page.getByText("Revision 4 deleted the key").waitFor();
    await follow("Revision 5 version 1");
    await follow("00000000000000ff");
    await page.locator(".keys").getByText("of 24 h left").waitFor();
    await page.getByRole("link", { name: "/registry/web/leader" }).waitFor();
    await page.getByRole("button", { name: "Watchers" }).click();
    await page.getByText("/registry/pods/*").waitFor();
    await watch.body!.cancel();

    // A read of the page that overlaps the creation of the first user would get the status 503.
    await page.goto("about:blank");
    const root = "a".repeat(32);
    const web = "b".repeat(32);
    await run(`USER.SET root TOKEN ${root} +@all`);
    await run(`AUTH ${root}`);
    await run(`USER.SET web TOKEN ${web} +@etcd resetkeys ~/registry/web/*`);
    await console.go("#/etcd?view=watchers");
    await page.getByLabel("Password or token").fill(web);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("only administrators").waitFor();
    await page.getByRole("button", { name: "Keys" }).click();
    await page.getByText("You may not read all keys here").waitFor();
    await page.getByLabel("Prefix of the keys").fill("/registry/web/");
    await page.keyboard.press("Enter");
    await follow("leader");
    await page.locator("pre", { hasText: "second" }).waitFor();
    await page.setViewportSize({ width: 390, height: 800 });
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    await console.close();
    expect([...empty.problems, ...console.problems].filter((text) => !/status of 40[13]/.test(text))).toEqual([]);
  },
);

// Makes the pictures of the documentation: three screenshots of the console, and three rounds of the block graph. It saves
// none of them unless the cluster is healthy and fast, so run it on an idle machine.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { ExplainReport, FiguresReport } from "@quorate/client/api";
import { endScope } from "@quorate/test-kit";
import { findChromium } from "../packages/client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "../packages/console/test/browser/open-console.ts";
import { flawsOf } from "./picture-health.ts";

const PICTURES = fileURLToPath(new URL("../docs/pictures", import.meta.url));
/** Time in which clients fill the charts. */
const LOAD_MS = 60_000;
const REPLICAS = 5;
const CLIENTS_PER_REPLICA = 4;
/** Each client sends so many writes and reads at once. */
const BATCH = 5;

const chromium = findChromium();
if (chromium === undefined) throw new Error("install Chromium, for example with apt-get install chromium");
// The console shows the name of its other language.
if (spawnSync("fc-list", [":lang=zh"], { encoding: "utf8" }).stdout === "")
  throw new Error("install a font for Chinese, for example with apt-get install fonts-wqy-microhei");
const pictures = new Map<string, Buffer>();
try {
  const [cluster, browser] = await Promise.all([LocalCluster.start(REPLICAS), openBrowser(chromium)]);
  await writeExamples(cluster);
  // The browser starts before the load, because its start would slow the replicas down.
  const console = await ConsolePage.open(browser, cluster.url(1), { deviceScaleFactor: 1.5 });
  const { page } = console;
  const shoot = async (name: string): Promise<void> => void pictures.set(name, await page.screenshot());
  await console.go("");
  const stop = new AbortController();
  const loading = load(cluster, stop.signal);
  try {
    await pause(LOAD_MS);
    await page.locator(".chart canvas").first().waitFor();
    await checkHealth(cluster);
    await shoot("overview");
    await checkHealth(cluster);
    await console.go("#/data?key=user:1001");
    await page.getByText("Format JSON").waitFor();
    await shoot("data");
  } finally {
    stop.abort();
    await loading;
  }
  await console.go("#/playground?seed=3&stakes=1-1-1-1-1&crash=2&delay=25&clients=4&do=900.crash.2");
  await page.getByRole("button", { name: "Pause" }).click();
  await page.getByRole("slider", { name: /Time/ }).fill("2600");
  await shoot("playground");

  await console.go("#/playground?seed=2&stakes=1-1-1-1&crash=1&delay=25&clients=4");
  await page.getByRole("button", { name: "Pause" }).click();
  await page.getByRole("slider", { name: /Time/ }).fill("200");
  const graph = page.locator(".stage canvas").nth(1);
  await graph.click({ position: { x: 137, y: 95 } });
  const box = (await graph.boundingBox())!;
  const text = (await page.locator(".explain-slot").boundingBox())!;
  const clip = { x: box.x - 8, y: box.y - 4, width: 560, height: text.y - box.y + 34 };
  pictures.set("three-rounds", await page.screenshot({ clip }));
  await page.context().close();
} finally {
  await endScope();
}
for (const [name, bytes] of pictures) writeFileSync(join(PICTURES, `${name}.png`), bytes);

async function checkHealth(cluster: LocalCluster): Promise<void> {
  const flaws: string[] = [];
  for (let replica = 1; replica <= REPLICAS; replica++) {
    const get = async (path: string): Promise<unknown> => await (await fetch(cluster.url(replica) + path)).json();
    flaws.push(...flawsOf((await get("v1/explain")) as ExplainReport, (await get("v1/figures")) as FiguresReport));
  }
  if (flaws.length > 0)
    throw new Error(
      `no picture was saved; stop other programs, and try again. The cluster is not healthy:\n${flaws.join("\n")}`,
    );
}

async function writeExamples(cluster: LocalCluster): Promise<void> {
  const user = { name: "Ada Lovelace", email: "ada@example.com", roles: ["admin", "author"], active: true };
  await cluster.redis(1, "SET", "user:1001", JSON.stringify(user));
  await cluster.redis(2, "HSET", "user:1002", "name", "Grace Hopper", "city", "New York");
  await cluster.redis(3, "ZADD", "board", "120", "ada", "95", "grace", "80", "linus");
  await cluster.redis(4, "RPUSH", "queue:mail", "welcome 1001", "invoice 1002");
  await cluster.redis(5, "LOCK.TRY", "job:report", "worker-3", "3600000");
  for (let session = 1; session <= 30; session++) await cluster.redis(1, "SET", `session:${session}`, "open");
}

/** Clients at all replicas that write and read. */
async function load(cluster: LocalCluster, stop: AbortSignal): Promise<void> {
  const client = async (replica: number): Promise<void> => {
    const connection = await cluster.connect(replica);
    const send = async (words: readonly string[]): Promise<void> => {
      connection.send(...Array.from({ length: BATCH }, () => words));
      await connection.replies(BATCH);
    };
    while (!stop.aborted) {
      await send(["INCR", `visits:${replica}`]);
      await send(["GET", "user:1001"]);
      await pause(20 + 60 * Math.random());
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: CLIENTS_PER_REPLICA * REPLICAS }, (_, at) => client(1 + (at % REPLICAS))));
}

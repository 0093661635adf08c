// Makes the pictures of the documentation in English and Chinese: three screenshots of the console, and three rounds of the block
// graph. It saves none of them unless the cluster is healthy and fast, so run it on an idle machine.
//
// With `--all FOLDER`, it writes every page there instead: in both languages, light and dark, at desktop and phone width. It then
// fails if a page has a script error, shows a problem or scrolls sideways. `--only PATTERN` selects pages by their names.
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { ExplainReport, FiguresReport } from "@quorate/client/api";
import { endScope } from "@quorate/test-kit";
import { findChromium } from "../../packages/client/test/browser/chromium.ts";
import { ConsolePage, LocalCluster, openBrowser } from "../../packages/console/test/browser/open-console.ts";
import { rpc } from "../../services/ledger/test/rpc.ts";
import { Wallet } from "../../services/ledger/test/wallet.ts";
import { flawsOf } from "./picture-health.ts";

const PICTURES = join(import.meta.dirname, "../../docs/pictures");
/** How long the clients run before the screenshots are taken, so that the charts have data. */
const LOAD_MS = 60_000;
const REPLICAS = 5;
/**
 * The number of writes, and then of reads, that the client of each replica sends in one pipeline. Few large pipelines need few
 * rounds, so five replicas and the browser fit on two cores.
 */
const BATCH = 40;

const LANGUAGES = [
  { locale: "en-GB", folder: "" },
  { locale: "zh-CN", folder: "zh" },
] as const;
const TOUR_STEPS = 12;
/** The route of each page of the web console, that is, the part of its URL after `#/`, keyed by the name of its screenshot. */
const PAGES: Readonly<Record<string, string>> = {
  overview: "",
  data: "data?key=user:1001",
  stream: "data?key=orders",
  search: "search?q=machine",
  feeds: "feeds?feed=users",
  etcd: "etcd?prefix=/service/shop/&key=/service/shop/leader",
  leases: "etcd?view=leases&lease=7",
  votes: "votes?id=1",
  ...Object.fromEntries(
    "commands members ledger administration audit agreement break playground calculator"
      .split(" ")
      .map((name) => [name, name]),
  ),
  ...Object.fromEntries(Array.from({ length: TOUR_STEPS }, (_, at) => [`tour${at + 1}`, `tour?step=${at + 1}`])),
  joined: "tour?step=7",
};
/** The actions to perform on a page before its screenshot, keyed by the name of the page. */
const PREPARE: Readonly<Record<string, (page: ConsolePage["page"]) => Promise<void>>> = {
  overview: (page) => page.locator(".diagnostics").waitFor({ state: "detached" }),
  feeds: (page) => page.getByRole("button", { name: /New feed|新建变更流/ }).click(),
  votes: (page) => page.getByRole("button", { name: /New vote|新建表决/ }).click(),
  async commands(page) {
    for (const line of ["HGETALL user:1002", "INFO keyspace"]) {
      await page.locator(".prompt input").fill(line);
      await page.keyboard.press("Enter");
    }
    await page.getByText("db0:keys").waitFor();
    await page.locator(".prompt input").fill("ZRA");
  },
  async joined(page) {
    await page.getByRole("button", { name: /Add E|添加 E/ }).click();
    await page.getByText(/Epoch 1|纪元 1/).waitFor();
  },
};
/** How long to wait before a screenshot, so that the page can load its data. */
const SETTLE_MS = 700;

type Browser = Awaited<ReturnType<typeof openBrowser>>;

const { all, only = "" } = parseArgs({ options: { all: { type: "string" }, only: { type: "string" } } }).values;
const chromium = findChromium();
if (chromium === undefined) throw new Error("install Chromium, for example with apt-get install chromium");
if (spawnSync("fc-list", [":lang=zh"], { encoding: "utf8" }).stdout === "")
  throw new Error("install a font for Chinese, for example with apt-get install fonts-noto-cjk");
try {
  const flags = all === undefined ? [] : ["--ledger", "--byzantine", "0"];
  const [cluster, browser] = await Promise.all([LocalCluster.start(REPLICAS, 0, flags), openBrowser(chromium)]);
  await writeExamples(cluster);
  if (all === undefined) await shootForDocs(cluster, browser);
  else {
    await fillOtherPages(cluster);
    await shootAll(cluster, browser, resolve(process.env["INIT_CWD"] ?? "", all));
  }
} finally {
  await endScope();
}

function save(path: string, bytes: Buffer): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, bytes);
}

async function shootForDocs(cluster: LocalCluster, browser: Browser): Promise<void> {
  const pictures = new Map<string, Buffer>();
  // The pages open before the load, because their start would slow the replicas down.
  const consoles = await Promise.all(
    LANGUAGES.map(async ({ folder, locale }) => {
      const console = await ConsolePage.open(browser, cluster.url(1), { deviceScaleFactor: 1.5, locale });
      await console.go("");
      const shoot = async (name: string, options = {}): Promise<void> =>
        void pictures.set(join(PICTURES, folder, `${name}.png`), await console.page.screenshot(options));
      return { console, page: console.page, shoot };
    }),
  );
  const stop = new AbortController();
  const loading = load(cluster, stop.signal);
  try {
    await pause(LOAD_MS);
    await checkHealth(cluster);
    for (const { page, shoot } of consoles) {
      await page.locator(".chart canvas").first().waitFor();
      await shoot("overview");
    }
    await checkHealth(cluster);
    for (const { console, page, shoot } of consoles) {
      await console.go("#/data?key=user:1001");
      await page.locator(".string input[type=checkbox]").waitFor();
      await page.locator(".tree .size").first().waitFor();
      await pause(SETTLE_MS);
      await shoot("data");
    }
  } finally {
    stop.abort();
    await loading;
  }
  for (const { console, page, shoot } of consoles) {
    const play = async (run: string, untilMs: number): Promise<void> => {
      await console.go(`#/playground?${run}&delay=25&clients=4`);
      await page.getByRole("button", { name: /Pause|暂停/ }).click();
      await page.locator(".controls input[type=range]").first().fill(String(untilMs));
    };
    await play("seed=3&stakes=1-1-1-1-1&crash=2&do=900.crash.2", 2600);
    await shoot("playground");
    await play("seed=2&stakes=1-1-1-1&crash=1", 200);
    const graph = page.locator(".stage canvas").nth(1);
    await graph.click({ position: { x: 137, y: 95 } });
    const box = (await graph.boundingBox())!;
    const text = (await page.locator(".explain-slot").boundingBox())!;
    await shoot("three-rounds", { clip: { x: box.x - 8, y: box.y - 4, width: 560, height: text.y - box.y + 34 } });
    await console.close();
  }
  for (const [path, bytes] of pictures) save(path, bytes);
}

async function shootAll(cluster: LocalCluster, browser: Browser, folder: string): Promise<void> {
  const problems: string[] = [];
  const pages = Object.entries(PAGES).filter(([name]) => new RegExp(only).test(name));
  if (pages.length === 0) throw new Error(`no page matches ${only}; the pages are ${Object.keys(PAGES).join(", ")}`);
  if (pages.some(([name]) => name === "overview")) await load(cluster, AbortSignal.timeout(LOAD_MS / 3));
  // One page at a time: several simulations would slow the replicas down.
  for (const { locale, width } of LANGUAGES.flatMap(({ locale }) => [1280, 390].map((width) => ({ locale, width })))) {
    const console = await ConsolePage.open(browser, cluster.url(1), { locale, viewport: { width, height: 860 } });
    const { page } = console;
    for (const [title, path] of pages) {
      const name = `${title}-${locale.slice(0, 2)}-${width}`;
      await console.go(`#/${path}`);
      await page.locator("main h1").first().waitFor();
      await PREPARE[title]?.(page);
      await pause(SETTLE_MS);
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        save(join(folder, `${name}-${colorScheme}.png`), await page.screenshot({ fullPage: true }));
      }
      if (Number(await page.evaluate("document.documentElement.scrollWidth")) > width)
        problems.push(`${name}: it scrolls sideways`);
      if ((await page.locator("main :is(.diagnostics, .problem, .banner)").count()) > 0)
        problems.push(`${name}: it shows a problem`);
      problems.push(...console.problems.splice(0).map((problem) => `${name}: ${problem}`));
    }
    await console.close();
  }
  if (problems.length > 0) throw new Error(`pages have defects:\n${problems.join("\n")}`);
}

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
  await cluster.redis(1, "XADD", "orders", "*", "item", "tea", "count", "2");
  for (let session = 1; session <= 30; session++) await cluster.redis(1, "SET", `session:${session}`, "open");
}

async function fillOtherPages(cluster: LocalCluster): Promise<void> {
  const commands = [
    "XADD orders * item rice count 5",
    "XGROUP CREATE orders shipping 0",
    "XGROUP CREATE orders billing 0",
    "XREADGROUP GROUP shipping worker-1 COUNT 1 STREAMS orders >",
    "FEED.CREATE sessions PREFIX session: MAXLEN 100 WHENFULL REFUSE",
    "FEED.CREATE users PREFIX user:",
    "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT year NUMERIC",
    "PANEL.SET release VOTERS ann bob cy",
    "VOTE.OPEN release ship-1.4 86400000 THEN 3 SET version 1.4",
    "VOTE.OPEN release temperature 86400000 MEDIAN 0",
    "VOTE.CAST 1 ann yes",
    "TIMER.SET reminder 86400000 RPUSH queue:mail reminder",
    "TENANT.SET shop KEYS 100000",
    "AUDIT.RULE ADD price:*",
    "ETCD.GRANT 86400 ID 7",
    "ETCD.PUT /service/shop/members/db1 running",
    "ETCD.PUT /service/shop/leader db2",
    "ETCD.PUT /service/shop/leader db1 LEASE 7",
  ].map((line) => line.split(" "));
  commands.push(["HSET", "book:1", "title", "The Time Machine", "year", "1895"]);
  commands.push(["HSET", "book:2", "title", "The Machine Stops", "year", "1909"]);
  for (const words of commands) {
    const reply = await cluster.redis(1, ...words);
    if (reply.startsWith("-")) throw new Error(`${words.join(" ")}: ${reply}`);
  }
  const wallet = new Wallet(1);
  for (let block = 0; block < 3; block++)
    await rpc(cluster.url(1).slice(0, -1), "eth_sendRawTransaction", wallet.sign({ to: wallet.address }).raw);
}

/** Runs clients that write and read on all replicas, until `stop` is aborted. */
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
      await pause(150 + 100 * Math.random());
    }
    connection.close();
  };
  await Promise.all(Array.from({ length: REPLICAS }, (_, at) => client(1 + at)));
}

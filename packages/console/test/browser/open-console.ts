// A local cluster, and its console in Chromium. Remembers console errors and requests that leave the page's origin.
import { execFileSync } from "node:child_process";
import {
  atEnd,
  endProcess,
  freeOffset,
  RespClient,
  startProcess,
  temporaryDirectory,
  waitUntil,
} from "@quorate/test-kit";
import { quorateCommand } from "@quorate/test-kit/process-cluster";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";

const START_MS = 120_000;
export const WAIT_MS = 60_000;

export class LocalCluster {
  readonly #offset: number;

  private constructor(offset: number) {
    this.#offset = offset;
  }

  static async start(replicas: number, byzantine = 0, more: readonly string[] = []): Promise<LocalCluster> {
    const offset = await freeOffset(replicas + 1);
    const flags = ["--replicas", String(replicas), "--port-offset", String(offset), "--json", ...more];
    if (byzantine > 0) flags.push("--byzantine", String(byzantine));
    const child = startProcess([...(await quorateCommand()), "local", ...flags], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    // Killed, it could not stop its replicas in order.
    atEnd(() => endProcess(child));
    let output = "";
    child.stdout!.on("data", (text) => (output += text));
    await waitUntil(
      () => output.endsWith("}\n"),
      () => `the cluster: ${output}`,
      START_MS,
    );
    return new LocalCluster(offset);
  }

  url(replica: number): string {
    return `http://127.0.0.1:${8000 + this.#offset + replica}/`;
  }

  connect(replica: number): Promise<RespClient> {
    return RespClient.connect(7000 + this.#offset + replica);
  }

  /** Runs a Redis command on a replica. Returns the reply as text. */
  async redis(replica: number, ...words: readonly string[]): Promise<string> {
    const client = await this.connect(replica);
    const reply = await client.run(...words);
    client.close();
    return reply;
  }
}

/** Launches Chromium. `program` is the name of its executable on the PATH. */
export async function openBrowser(program: string): Promise<Browser> {
  const executablePath = execFileSync("which", [program], { encoding: "utf8" }).trim();
  // Chromium refuses to run as root with its sandbox.
  const args = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
  const browser = await chromium.launch({
    executablePath,
    args,
    env: { ...(process.env as Record<string, string>), TMPDIR: temporaryDirectory("chromium") },
  });
  atEnd(() => browser.close());
  return browser;
}

export class ConsolePage {
  readonly page: Page;
  /**
   * The errors that occurred in the console's browser page, and its requests to other origins. The tests require this list to
   * stay empty.
   */
  readonly problems: string[] = [];
  readonly #url: string;

  private constructor(page: Page, url: string) {
    this.page = page;
    this.#url = url;
    page.setDefaultTimeout(WAIT_MS);
    page.on("pageerror", (error) => this.problems.push(String(error.stack)));
    page.on("console", (message) => {
      if (message.type() === "error" || message.type() === "warning") this.problems.push(message.text());
    });
    page.on("request", (request) => {
      if (!request.url().startsWith(url)) this.problems.push(`request to ${request.url()}`);
    });
  }

  static async open(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<ConsolePage> {
    const context = await browser.newContext({ viewport: { width: 1280, height: 860 }, locale: "en-GB", ...options });
    return new ConsolePage(await context.newPage(), url);
  }

  async go(hash: string): Promise<void> {
    await this.page.goto(`${this.#url}${hash}`);
  }

  /** Returns the locator of the table row whose header cell begins with this name. */
  row(name: string): Locator {
    return this.page.locator("tr", { has: this.page.locator("th", { hasText: new RegExp(`^${name}\\b`) }) });
  }

  async close(): Promise<void> {
    await this.page.context().close();
  }
}

// Opens a page in Chromium. The page reports its results to the server that served it. Each visit has its own browser
// process and profile, and the browser can only connect to this machine.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Returns the name of the installed Chromium program, or undefined if there is none. */
export function findChromium(): string | undefined {
  return ["chromium", "chromium-browser", "google-chrome"].find(
    (program) => spawnSync(program, ["--version"]).status === 0,
  );
}

const FLAGS = [
  "--headless=new",
  "--disable-gpu",
  "--no-first-run",
  "--no-proxy-server",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-quic",
  "--disable-sync",
  "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1",
  // Writes the console of the page to standard error.
  "--enable-logging=stderr",
  "--log-level=0",
];
const LOG_CHARS_MAX = 4_000;

export interface Visit<T> {
  readonly url: string;
  /** The results of the page. The promise resolves when the page has reported them. */
  readonly report: Promise<T>;
  readonly timeoutMs: number;
}

export async function visit<T>(program: string, { url, report, timeoutMs }: Visit<T>): Promise<T> {
  const profile = mkdtempSync(join(tmpdir(), "quorate-chromium-"));
  // Chromium refuses to run as root with its sandbox.
  const flags = process.getuid?.() === 0 ? [...FLAGS, "--no-sandbox"] : FLAGS;
  // `detached` creates a process group, so that all processes of the browser can be killed together.
  const browser = spawn(program, [...flags, `--user-data-dir=${profile}`, url], {
    detached: true,
    // Chromium leaves files there when it is killed.
    env: { ...process.env, TMPDIR: profile },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  browser.stderr!.setEncoding("utf8").on("data", (text: string) => {
    log = (log + text).slice(-LOG_CHARS_MAX);
  });
  let timer: NodeJS.Timeout | undefined;
  const failed = new Promise<never>((_, reject) => {
    const fail = (problem: string): void =>
      reject(new Error(`${program} ${problem} at ${url}; the end of its log:\n${log}`));
    timer = setTimeout(() => fail(`sent no report within ${timeoutMs} ms`), timeoutMs);
    browser.once("error", ({ message }) => fail(`did not start (${message})`));
    browser.once("exit", (code, signal) => fail(`ended with ${code ?? signal}`));
  });
  try {
    return await Promise.race([report, failed]);
  } finally {
    clearTimeout(timer);
    failed.catch(() => {});
    if (browser.pid !== undefined && browser.exitCode === null && browser.signalCode === null) {
      const exit = once(browser, "exit");
      process.kill(-browser.pid, "SIGKILL");
      await exit;
    }
    rmSync(profile, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }
}

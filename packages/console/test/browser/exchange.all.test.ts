// The page of the example `exchange` in Chromium. With EXCHANGE_PICTURE=FILE, the test also saves a picture of the page.
import { join } from "node:path";
import { atEnd, endProcess, startProcess, WITH_LARGE_PROGRAMS, waitUntil } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { rpc } from "../../../../services/ledger/test/rpc.ts";
import { Wallet } from "../../../../services/ledger/test/wallet.ts";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, openBrowser } from "./open-console.ts";

const chromium = findChromium();
const ENSURE = join(import.meta.dirname, "../../../../scripts/ensure.mjs");

it.runIf(WITH_LARGE_PROGRAMS && chromium !== undefined)(
  "a visitor swaps and borrows while a validator is killed, also with a wallet",
  async () => {
    const words = [process.execPath, ENSURE, "example", "exchange", "--serve", "--port", "0"];
    const child = startProcess(words, { stdio: ["ignore", "pipe", "inherit"] });
    atEnd(() => endProcess(child));
    let output = "";
    child.stdout!.on("data", (text) => (output += text));
    await waitUntil(
      () => output.includes("Ctrl-C"),
      () => `the page: ${output}`,
      600_000,
    );
    const [url] = /http:\/\/[\d.:]+/.exec(output)!;
    const open = await ConsolePage.open(await openBrowser(chromium!), `${url}/`, {
      viewport: { width: 1160, height: 760 },
      deviceScaleFactor: 1.5,
    });
    const { page } = open;
    const wallet = new Wallet(7);
    await page.exposeFunction(
      "askWallet",
      ({ method, params = [] }: { method: string; params?: { to: string; data: string }[] }) => {
        if (method === "eth_requestAccounts") return [wallet.address];
        if (method === "wallet_switchEthereumChain") return null;
        if (method !== "eth_sendTransaction") return rpc(url, method, ...params);
        return rpc(
          url,
          "eth_sendRawTransaction",
          wallet.sign({ to: params[0]!.to, data: params[0]!.data, gas: 1e6 }).raw,
        );
      },
    );
    await page.addInitScript("window.ethereum = { request: (call) => window.askWallet(call) }");
    await open.go("");
    const press = async (name: string, result: RegExp): Promise<void> => {
      await page.getByRole("button", { name, exact: true }).click();
      await page.getByText(result).first().waitFor();
    };
    const price = async () => Number((await page.locator("#price").innerText()).replace(",", ""));
    await page.getByText(/^100 GOLD/).waitFor();
    await waitUntil(async () => (await price()) > 0, "a price");
    const before = await price();
    await press("Borrow", /^Debt 10,000 USD/);
    await press("Kill r1", /^killed$/);
    await press("Swap", /^The swap is final/);
    await page.getByText(/^80 GOLD/).waitFor();
    expect(await price()).toBeLessThan(before);
    if (process.env["EXCHANGE_PICTURE"]) await page.screenshot({ path: process.env["EXCHANGE_PICTURE"] });
    await press("Repay all", /^No loan/);
    await press("Connect a wallet", /^100 GOLD/);
    await press("Swap", /^90 GOLD/);
    expect(wallet.nonce).toBe(2);
    await press("Start r1", /^Kill r1$/);
    await waitUntil(async () => (await page.locator("li .running").count()) === 4, "r1 to run", 60_000);
    expect(
      (await fetch(`${url}/kill`, { method: "POST", body: "r2", headers: { origin: "https://other.example" } })).status,
    ).toBe(403);
    expect(open.problems).toEqual([]);
  },
  900_000,
);

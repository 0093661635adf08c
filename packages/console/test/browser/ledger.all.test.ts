// The explorer in Chromium, against a real replica. Skipped if Chromium is not installed.
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { rpc } from "../../../../services/ledger/test/rpc.ts";
import { COUNTER, ledgerOf, RELAY, REVERTER, Wallet, word } from "../../../../services/ledger/test/wallet.ts";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, openBrowser } from "./open-console.ts";

const chromium = findChromium();

it.skipIf(chromium === undefined)(
  "the explorer shows new blocks, events, revert reasons, calls and addresses",
  async () => {
    const alice = new Wallet(1);
    const [cluster, browser] = await Promise.all([
      startProcessCluster({ replicas: 1, ledger: ledgerOf([alice]) }),
      openBrowser(chromium!),
    ]);
    const url = cluster.httpUrl(0);
    const open = await ConsolePage.open(browser, `${url}/`);
    const { page } = open;
    await open.go("#/ledger");
    await open.row("0").waitFor();
    await page.getByRole("navigation").getByRole("link", { name: "Ledger" }).waitFor();
    const reason = `0x08c379a0${word(32).slice(2)}${word(8).slice(2)}${Buffer.from("sold out").toString("hex").padEnd(64, "0")}`;
    const paid = alice.sign({ to: COUNTER, value: 10n ** 17n, data: word(7) });
    const failed = alice.sign({ to: RELAY, data: word(RELAY) + word(REVERTER).slice(2) + reason.slice(2) });
    for (const { raw } of [paid, failed]) await rpc(url, "eth_sendRawTransaction", raw);
    await open.row("1").getByRole("link", { name: "1", exact: true }).click();
    await page.getByRole("link", { name: paid.hash.slice(0, 10) }).click();
    await page.locator("section", { hasText: "Events" }).getByText(word(7)).waitFor();
    await page.getByRole("link", { name: COUNTER, exact: true }).click();
    await page.getByRole("heading", { name: "Contract" }).waitFor();
    await open.row("Ether").getByText("0.1", { exact: true }).waitFor();
    await page.getByRole("searchbox").fill(failed.hash);
    await page.getByRole("button", { name: "Search" }).click();
    await page.getByText("failed: revert sold out").waitFor();
    const origin = page.getByRole("row").filter({ hasText: "failed here: execution reverted sold out" });
    await origin.getByRole("link", { name: REVERTER.slice(0, 10) }).waitFor();
    await open.go("#/ledger?find=99");
    await page.getByText("no such block").waitFor();
    expect(open.problems).toEqual([]);
  },
);

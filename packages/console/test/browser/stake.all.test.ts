// The validators in Chromium, against a real replica. Skipped if Chromium is not installed.
import { decodeAbi, encodeAbi, encodeCall, fromHex, toHex } from "@quorate/evm";
import { VALIDATORS } from "@quorate/ledger/stake";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { artifactOf } from "../../../../services/ledger/contracts/compile.ts";
import { rpc } from "../../../../services/ledger/test/rpc.ts";
import { ledgerOf, Wallet } from "../../../../services/ledger/test/wallet.ts";
import { findChromium } from "../../../client/test/browser/chromium.ts";
import { ConsolePage, openBrowser } from "./open-console.ts";

const chromium = findChromium();

it.skipIf(chromium === undefined)("the page of the ledger shows the validators and the proposals", async () => {
  const alice = new Wallet(1);
  const candidates = [
    { name: "r1", account: alice.address, amount: `${1500n * 10n ** 18n}`, lockSeconds: 45 * 24 * 3600 },
  ];
  const [cluster, browser] = await Promise.all([
    startProcessCluster({ replicas: 1, ledger: ledgerOf([alice], { stake: { owner: alice.address, candidates } }) }),
    openBrowser(chromium!),
  ]);
  const url = cluster.httpUrl(0);
  const send = (to: string, data: string) =>
    rpc(url, "eth_sendRawTransactionSync", alice.sign({ to, data, gas: 12_000_000 }).raw);
  const values = toHex(encodeAbi("(address,uint48,uint32,uint256,uint256,uint256)", [VALIDATORS, 0, 3600, 1, 0, 33]));
  const governor = (await send("0x", artifactOf("Governance").bytecode + values.slice(2))).contractAddress;
  const timelock = decodeAbi<string>(
    "address",
    fromHex(await rpc(url, "eth_call", { to: governor, data: toHex(encodeCall("timelock()")) })),
  );
  await send(VALIDATORS, toHex(encodeCall("transferOwnership(address)", [timelock])));
  await send(
    governor,
    toHex(encodeCall("propose(address[],uint256[],bytes[],string)", [[VALIDATORS], [0], ["0x"], "席位 to 5\nmore"])),
  );
  const open = await ConsolePage.open(browser, `${url}/`);
  await open.go("#/ledger");
  await open.row("r1").getByText("2,250").waitFor();
  await open.page.getByText("r1 alone can stop the cluster and certify any header").waitFor();
  await open.row("席位 to 5").getByText("active").waitFor();
  expect(open.problems).toEqual([]);
});

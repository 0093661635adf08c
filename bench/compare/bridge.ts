// The time of a message between two ledgers of four replicas each: from its transaction until the other ledger shows the delivery.
import { execFileSync } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { encodeCall, toHex } from "@quorate/evm";
import { endProcess, startProcess } from "@quorate/test-kit";
import { rpcWithRetries as rpc } from "../../services/ledger/test/rpc.ts";
import { CHAIN_ID, Wallet, word } from "../../services/ledger/test/wallet.ts";
import { copyBundle } from "../cluster/bundle.ts";
import { medianOf } from "../cluster/median.ts";
import { type Members, startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";

const MEMBERS = 4;
const MESSAGES = 30;
const POLL_MS = 5;
const WAIT_MS = 60_000;
const RECIPIENT = `0x${"c1".repeat(20)}`;
/** The EVM bytecode of a recipient contract that accepts every message, by returning the selector of the call. */
const ACCEPTS = "0x5f3560e01c60e01b5f5260205ff3";

export async function benchBridge(): Promise<object[]> {
  const bundle = await copyBundle();
  const wallet = new Wallet(1);
  const env = { QUORATE_ACCOUNT_KEY: word(2) };
  const clusters: Members[] = [];
  const urls: string[][] = [];
  try {
    for (const chainId of [CHAIN_ID, CHAIN_ID + 1]) {
      const network = await onLoopback(MEMBERS);
      const ledger = { chainId, allocations: { [RECIPIENT]: { code: ACCEPTS } }, stake: { owner: wallet.address } };
      clusters.push(await startReplicas(network, bundle, 1, undefined, { ledger }));
      urls.push(network.members.map(({ http }) => `http://${http.host}:${http.port}`));
    }
    const words = (verb: string, ...flags: string[]) => [bundle.entry, "bridge", verb, ...urls.map(String), ...flags];
    const { ends } = JSON.parse(execFileSync(process.execPath, words("deploy", "--json"), { env, encoding: "utf8" }));
    const from = ends[0].gateway;
    const to = ends[1].gateway;
    const relay = [process.execPath, ...words("relay", "--gateways", `${from},${to}`)];
    const relayer = startProcess(relay, { env, stdio: ["ignore", "ignore", "inherit"] });
    const recipient = `0x0001000002${word(CHAIN_ID + 1).slice(-4)}14${RECIPIENT.slice(2)}`;
    const data = toHex(encodeCall("sendMessage(bytes,bytes,bytes[])", [recipient, word(0), []]));
    const count = { to, data: toHex(encodeCall("deliveredCount()")) };
    const latencies: number[] = [];
    try {
      for (let sent = 1; sent <= MESSAGES; sent++) {
        // The relayer polls, so a random pause keeps the messages from arriving in sync with its polls.
        await pause(100 * Math.random());
        const start = performance.now();
        await rpc(urls[0]![0]!, "eth_sendRawTransaction", wallet.sign({ to: from, data }).raw);
        for (; Number(await rpc(urls[1]![0]!, "eth_call", count)) < sent; await pause(POLL_MS))
          if (performance.now() > start + WAIT_MS) throw new Error(`message ${sent} has not arrived`);
        latencies.push(performance.now() - start);
      }
    } finally {
      await endProcess(relayer);
    }
    return [{ messages: MESSAGES, "median ms": Math.round(medianOf(latencies)) }];
  } finally {
    await Promise.all(clusters.map((members) => members.close()));
    bundle.remove();
  }
}

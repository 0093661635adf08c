// The ledger through the command line, with real processes.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freeOffset, RespClient, SEED, startProcess, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";
import { Chance } from "../../../packages/evm/test/chance.ts";
import { DEVELOPMENT_LEDGER } from "../src/genesis.ts";
import { rpc, rpcWithRetries } from "./rpc.ts";
import { COUNTER, type Fields, FUNDS, LOGGER, ledgerOf, STORE, Wallet, word } from "./wallet.ts";

const ACCOUNTS = Object.keys(DEVELOPMENT_LEDGER.allocations);

async function quorate(...args: readonly string[]) {
  const [node = "", command = ""] = await quorateCommand();
  return await promisify(execFile)(node, [command, ...args]);
}

it("local --ledger starts four Byzantine-tolerant replicas, and shows their URLs and the funded accounts", async () => {
  const offset = await freeOffset(4);
  const flags = ["--ledger", "--in-process", "--dir", temporaryDirectory("ledger"), "--port-offset", String(offset)];
  const child = startProcess([...(await quorateCommand()), "local", ...flags], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let text = "";
  child.stdout!.on("data", (more) => (text += more));
  await waitUntil(
    () => text.includes("Ctrl-C"),
    () => text,
    120_000,
  );
  const url = `http://127.0.0.1:${8004 + offset}`;
  for (const words of ["4 replicas; 1 may be Byzantine", "chain id 1337", `${url}/eth`, ...ACCOUNTS])
    expect(text).toContain(words);
  await waitUntil(() => rpc(url, "eth_chainId").then(Boolean, () => false), "the server");
  expect(BigInt(await rpc(url, "eth_getBalance", ACCOUNTS[9]))).toBe(10n ** 22n);
  const deployer = await rpc(url, "eth_getCode", "0x4e59b44847b379578588920cA78FbF26c0B4956C");
  expect(await rpc(url, "web3_sha3", deployer)).toBe(
    "0x2fa86add0aed31f33a762c9d88e807c475bd51d0f52bd0955754b2608f7e4989",
  );
  const getChainId = { to: "0xcA11bde05977b3631167028862bE2a173976CA11", data: "0x3408e470" };
  expect(await rpc(url, "eth_call", getChainId)).toBe(word(1337));
});

it("init refuses invalid settings of a ledger, and names the field", async () => {
  const folder = temporaryDirectory("ledger");
  writeFileSync(join(folder, "ledger.json"), JSON.stringify({ chainId: 1, senders: ["alice"] }));
  const init = quorate(
    "init",
    "--members",
    "a=127.0.0.1:1",
    "--dir",
    join(folder, "new"),
    "--ledger",
    join(folder, "ledger.json"),
  );
  await expect(init).rejects.toThrow("ledger.senders.0: give an address");
});

it("a restored cluster and its new member continue the chain of the backup, and fund no test account", async () => {
  const alice = new Wallet(1);
  // The settings are larger than the first line of other backups, and than one answer to a joining replica.
  const senders = Array.from({ length: 8000 }, () => alice.address);
  const before = await startProcessCluster({ replicas: 1, ledger: ledgerOf([alice], { senders }) });
  const first = await rpc(before.httpUrl(0), "eth_sendRawTransactionSync", alice.sign({ to: COUNTER, value: 5 }).raw);
  const backup = join(temporaryDirectory("backup"), "ledger.backup");
  await quorate("backup", backup, "--url", before.httpUrl(0));
  await before.stop(0);
  await quorate("backup", `${backup}.stopped`, "--config", join(before.directoryOf(0), "quorate.yaml"));
  const [running, stopped] = [backup, `${backup}.stopped`].map((path) => readFileSync(path, "utf8").split("\n", 1)[0]!);
  expect(JSON.parse(stopped!).services).toEqual(JSON.parse(running!).services);
  const restored = await startProcessCluster({ replicas: 1, backup });
  const url = restored.httpUrl(await restored.add());
  expect(await rpc(url, "eth_getTransactionReceipt", first.transactionHash)).toEqual(first);
  const second = await rpc(url, "eth_sendRawTransactionSync", alice.sign({ to: COUNTER }).raw);
  expect(second.logs[0].data).toBe(word(2));
  expect((await rpc(url, "eth_getBlockByHash", second.blockHash)).parentHash).toBe(first.blockHash);
  expect(BigInt(await rpc(url, "eth_getBalance", alice.address))).toBe(FUNDS - 5n);
  expect(await rpc(url, "eth_getBalance", ACCOUNTS[0])).toBe("0x0");
  for (const block of [0, 1, 2]) expect(await rpc(url, "eth_getStorageAt", COUNTER, "0x0", block)).toBe(word(block));
  expect((await rpc(url, "trace_transaction", first.transactionHash))[0].result.output).toBe(word(1));
});

it("a member that joins a restored cluster has 1,000 old values, and returns a block that takes several queries", async () => {
  const alice = new Wallet(1);
  const chance = new Chance(`${SEED}`);
  const before = await startProcessCluster({ replicas: 1, ledger: ledgerOf([alice]) });
  const send = (fields: Fields) =>
    rpcWithRetries(before.httpUrl(0), "eth_sendRawTransactionSync", alice.sign(fields).raw);
  const places = [0, 1, 2, 3].flatMap((at) => [
    ["eth_getBalance", new Wallet(2 + at).address],
    ["eth_getStorageAt", STORE, word(at)],
  ]) as [string, ...string[]][];
  const recorded = new Map<string, readonly string[]>();
  while (recorded.size < 125) {
    const at = chance.below(4);
    const value = chance.below(3);
    const changes = [
      { to: new Wallet(2 + at).address, value },
      { to: STORE, data: word(at) + word(value).slice(2) },
    ];
    const { blockNumber } = await send(chance.pick(changes));
    recorded.set(blockNumber, await Promise.all(places.map((call) => rpc(before.httpUrl(0), ...call, "latest"))));
  }
  // The transactions of one EXEC share a block.
  const sender = await RespClient.connect(before.redisPort(0));
  await sender.run("MULTI");
  for (const count of [20_000, 1])
    await sender.run("ETH.SEND", alice.sign({ to: LOGGER, data: word(count), gas: 16_000_000 }).raw);
  await sender.run("EXEC");
  const last = await rpc(before.httpUrl(0), "eth_blockNumber");
  const backup = join(temporaryDirectory("backup"), "ledger.backup");
  await quorate("backup", backup, "--url", before.httpUrl(0));
  await before.stop(0);
  const restored = await startProcessCluster({ replicas: 1, backup });
  const url = restored.httpUrl(await restored.add());
  for (const [block, values] of recorded)
    expect(await Promise.all(places.map((call) => rpcWithRetries(url, ...call, block)))).toEqual(values);
  const client = await RespClient.connect(restored.redisPort(0));
  const firstPart = await client.run("ETH.QUERY", "eth_getBlockReceipts", `["${last}"]`);
  expect(firstPart.slice(-20)).toContain(`${Number(last)}-1-1`);
  const receipts: { logs: unknown[] }[] = await rpcWithRetries(url, "eth_getBlockReceipts", last);
  expect(receipts.map(({ logs }) => logs.length)).toEqual([20_000, 1]);
});

it("the command of docs/ledger.md blocks a sender when the operator approves", async () => {
  const alice = new Wallet(1);
  const key = join(temporaryDirectory("operator"), "operator.pem");
  const operators = [(await quorate("key", "make", key)).stdout.trim()];
  const url = (await startProcessCluster({ replicas: 1, ledger: ledgerOf([alice]), operators })).httpUrl(0);
  const page = readFileSync(new URL("../../../docs/ledger.md", import.meta.url), "utf8");
  const line = /^quorate (ledger block .*)/m
    .exec(page)![1]!
    .replace(/0x\w+/, alice.address)
    .replace(/http\S+/, url);
  expect((await quorate(...line.split(" "))).stdout).toContain("vote cast 1 yes");
  await rpc(url, "eth_sendRawTransaction", alice.sign({ to: COUNTER }).raw);
  await quorate("vote", "cast", "1", "yes", "--key", key, "--url", url);
  await expect(rpc(url, "eth_sendRawTransaction", alice.sign({ to: COUNTER }).raw)).rejects.toThrow("not authorized");
});

it("the commands of docs/step-rate.md change the rate on all members, and the batch of docs/ledger.md runs", async () => {
  const alice = new Wallet(1);
  const key = join(temporaryDirectory("operator"), "operator.pem");
  const operators = [(await quorate("key", "make", key)).stdout.trim()];
  const cluster = await startProcessCluster({ replicas: 4, byzantine: 1, ledger: ledgerOf([alice]), operators });
  const urls = [0, 1, 2, 3].map((at) => cluster.httpUrl(at));
  const blockOf = (page: string, start: string): string => {
    const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8");
    return text.slice(text.indexOf(start)).split("\n```")[0]!;
  };
  const names: Readonly<Record<string, string>> = { ID: "1", "operator.key": key };
  for (const line of blockOf("step-rate.md", "quorate vote open").split("\n")) {
    const [, ...words] = line.match(/"[^"]*"|\S+/g)!.map((word) => names[word] ?? word.replaceAll('"', ""));
    const [verb = "", ...rest] = words;
    const all = verb === "call" ? [verb, "--url", urls[0]!, ...rest] : [...words, "--url", urls.join(",")];
    await quorate(...all);
  }
  for (const url of urls)
    expect((await quorate("call", "--url", url, "SETTING.GET", "step-rate")).stdout).toContain("4000000");

  const source = blockOf("ledger.md", "const batch").replace("http://127.0.0.1:8001", urls[0]!);
  const send = new Function("signedTransactions", `return (async () => { ${source}; return response.json(); })()`);
  const answers = await send([0, 1, 2].map(() => alice.sign({ to: COUNTER }).raw));
  expect(answers).toMatchObject([0, 1, 2].map((id) => ({ id, result: { status: "0x1" } })));
});

// JSON-RPC against real replicas in this process.
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { type RunningReplica, spaceRefusal } from "@quorate/server";
import { atEnd, SEED, scaled, waitUntil } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { call } from "quorate";
import { expect, it, vi } from "vitest";
import { WebSocket } from "ws";
import { Chance } from "../../../packages/evm/test/chance.ts";
import { post, request, rpc, rpcWithRetries } from "./rpc.ts";
import { CLOCK, COUNTER, ledgerOf, REVERTER, SLOWEST, Wallet, word } from "./wallet.ts";

async function start(replicas = 1): Promise<{ cluster: Cluster; alice: Wallet; url: string }> {
  const alice = new Wallet(1);
  const services = { ledger: ledgerOf([alice]) };
  const cluster = await startCluster({
    replicas,
    byzantine: replicas > 1 ? 1 : 0,
    durability: "memory",
    http: {},
    services,
  });
  return { cluster, alice, url: cluster.httpUrl(0) };
}

async function openSocket(url: string) {
  const socket = new WebSocket(`${url.replace("http", "ws")}/eth`);
  atEnd(() => socket.terminate());
  // biome-ignore lint/suspicious/noExplicitAny: JSON
  const messages: any[] = [];
  socket.on("message", (data) => messages.push(JSON.parse(String(data))));
  await once(socket, "open");
  return { socket, messages };
}

it("shuffled transactions of one sender, each sent to all four replicas, run once", async () => {
  const { cluster, alice } = await start(4);
  const chance = new Chance(`${SEED}`);
  const sent = Array.from({ length: scaled({ small: 200, all: 200, long: 1000 }) }, () => alice.sign({ to: COUNTER }));
  const urls = [0, 1, 2, 3].map((index) => cluster.httpUrl(index));
  await Promise.all(
    urls.map(async (url) => {
      for (const waiting = [...sent]; waiting.length > 0;) {
        const batch = Array.from({ length: 20 }, () => waiting.splice(chance.below(waiting.length), 1)[0]!);
        const hashes = await Promise.all(batch.map(({ raw }) => rpcWithRetries(url, "eth_sendRawTransaction", raw)));
        expect(hashes).toEqual(batch.map(({ hash }) => hash));
      }
    }),
  );
  await rpcWithRetries(urls[0]!, "eth_sendRawTransactionSync", sent.at(-1)!.raw);
  for (const url of urls) {
    const logs: { transactionHash: string }[] = await rpc(url, "eth_getLogs", { fromBlock: "0x0" });
    expect(logs.map((log) => log.transactionHash)).toEqual(sent.map(({ hash }) => hash));
  }
  // Log time must not lag after an idle period, or a timelock would open for the estimate but not for the transaction.
  await pause(2100);
  const estimated = BigInt((await rpc(urls[1]!, "eth_call", { to: CLOCK })).slice(0, 66));
  await rpc(urls[1]!, "eth_sendRawTransaction", alice.sign({ to: COUNTER }).raw);
  expect(BigInt((await rpc(urls[2]!, "eth_getBlockByNumber", "latest")).timestamp)).toBeGreaterThanOrEqual(estimated);
});

it("a read asks no quorum only if a ready replica has the block or receipt that the client names", async () => {
  const { cluster, alice, url } = await start();
  const { blockHash, blockNumber, transactionHash } = await rpc(
    url,
    "eth_sendRawTransactionSync",
    alice.sign({ to: COUNTER }).raw,
  );
  const barriers = vi.spyOn(cluster.replica(0), "read");
  const barriersOf = async (method: string, parameter: string): Promise<number> => {
    barriers.mockClear();
    await rpc(url, method, parameter);
    return barriers.mock.calls.length;
  };
  await waitUntil(() => cluster.replica(0).ready().ready, "readiness");
  expect(await barriersOf("eth_getBlockByNumber", blockNumber)).toBe(0);
  expect(await barriersOf("eth_getBlockByHash", blockHash)).toBe(0);
  expect(await barriersOf("eth_getTransactionReceipt", transactionHash)).toBe(0);
  expect(await barriersOf("eth_getBlockByNumber", "latest")).toBe(1);
  expect(await barriersOf("eth_getBlockByNumber", "0x99")).toBe(1);
  expect(await barriersOf("eth_getTransactionReceipt", word(1))).toBe(1);
  vi.spyOn(cluster.replica(0), "ready").mockReturnValue({ ready: false, why: "it reaches no quorum" });
  expect(await barriersOf("eth_getBlockByNumber", blockNumber)).toBe(1);
});

it("errors have the codes and words of geth", async () => {
  const { alice, url } = await start();
  const reason = `0x08c379a0${word(32).slice(2)}${word(2).slice(2)}${"6e6f".padEnd(64, "0")}`;
  const early = alice.sign({ nonce: 3, to: COUNTER });
  const cases: readonly (readonly [unknown, object])[] = [
    ["{", { code: -32700 }],
    [[], { code: -32600 }],
    [null, { code: -32600 }],
    [new Array(1001).fill(1), { code: -32600 }],
    [request("eth_getProof"), { code: -32601, message: "the method eth_getProof does not exist/is not available" }],
    [request("eth_subscribe", ["newHeads"]), { code: -32601 }],
    [request("eth_newFilter", [{ fromBlock: Array(5000).fill({}) }]), { code: -32602 }],
    [request("eth_getBalance", ["0x1"]), { code: -32602 }],
    [`{"id":1,"method":"eth_call","params":${"[".repeat(50_000)}${"]".repeat(50_000)}}`, { code: -32602 }],
    [request("eth_sendRawTransaction", ["0xzz"]), { code: -32602 }],
    [request("eth_sendRawTransaction", ["0x"]), { code: -32000 }],
    [
      request("eth_sendRawTransaction", [alice.sign({ gas: 1 }).raw]),
      { code: -32000, message: expect.stringMatching(/^intrinsic gas too low/) },
    ],
    [request("eth_sendRawTransactionSync", [early.raw, 10]), { code: 4, data: early.hash }],
    [
      request("eth_estimateGas", [{ to: REVERTER, data: reason }]),
      { code: 3, message: "execution reverted: no", data: reason },
    ],
    [request("eth_newBlockFilter", [{}]), { code: -32602, message: "too many arguments, want at most 0" }],
    [request("eth_getFilterChanges", ["0x1"]), { code: -32000, message: "filter not found" }],
  ];
  for (const [body, error] of cases) expect(await (await post(url, body)).json()).toMatchObject({ error });
  const mixed = [request("eth_chainId", [], "a"), { method: "eth_chainId" }, 5];
  expect(await (await post(url, mixed)).json()).toMatchObject([
    { id: "a", result: "0x539" },
    { id: null, error: { code: -32600 } },
  ]);
});

it("subscriptions and filters get each block and each matching log once", async () => {
  const { alice, url } = await start();
  const { socket, messages } = await openSocket(url);
  const filter = { address: COUNTER, topics: [word(1)] };
  for (const params of [["newHeads"], ["logs", filter]]) socket.send(JSON.stringify(request("eth_subscribe", params)));
  await waitUntil(() => messages.length === 2, "the subscriptions");
  const [heads, logs] = messages.map(({ result }) => result);
  const blockFilter = await rpc(url, "eth_newBlockFilter");
  const logFilter = await rpc(url, "eth_newFilter", filter);
  const pendingFilter = await rpc(url, "eth_newPendingTransactionFilter");
  const hashes = [];
  for (let at = 0; at < 6; at++)
    hashes.push(
      (await rpc(url, "eth_sendRawTransactionSync", alice.sign({ to: COUNTER, data: word(at % 2) }).raw)).blockHash,
    );
  await waitUntil(() => messages.length === 11, "the notifications");
  const resultsOf = (id: string) =>
    messages.filter(({ params }) => params?.subscription === id).map(({ params }) => params.result);
  expect(resultsOf(heads).map(({ hash }) => hash)).toEqual(hashes);
  expect(resultsOf(logs).map(({ data }) => Number(data))).toEqual([2, 4, 6]);
  expect(await rpc(url, "eth_getFilterChanges", blockFilter)).toEqual(hashes);
  expect(await rpc(url, "eth_getFilterChanges", logFilter)).toEqual(resultsOf(logs));
  expect(await rpc(url, "eth_getFilterChanges", logFilter)).toEqual([]);
  const { transactions } = await rpc(url, "eth_getBlockByHash", hashes[5]);
  expect((await rpc(url, "eth_getFilterChanges", pendingFilter)).slice(5)).toEqual(transactions);
  expect(await rpc(url, "eth_uninstallFilter", logFilter)).toBe(true);
  for (let id = 0; id < 1000; id++) socket.send(JSON.stringify(request("eth_blockNumber", [], id)));
  await waitUntil(() => messages.length === 1011, "the answers to more requests than the server reads at once");
});

it("beyond the memory for waiting requests, their client is closed and other clients get answers", async () => {
  const { cluster, url } = await start();
  cluster.replica(0).connections.gate.limitMemory(40 * 2 ** 20);
  const { socket } = await openSocket(url);
  // It waits for a nonce, and keeps its fields meanwhile.
  const { raw } = new Wallet(1).sign({ nonce: 1, to: COUNTER });
  const heavy = JSON.stringify([
    { ...request("eth_sendRawTransactionSync", [raw, 20_000]), padding: new Array(250_000).fill({}) },
  ]);
  for (let at = 0; at < 2; at++) socket.send(heavy);
  await once(socket, "close");
  const batch = new Array(1000).fill({ id: 1, method: "eth_accounts", params: new Array(16).fill(null) });
  expect(await (await post(url, new Array(300_000).fill({}))).json()).toMatchObject({ error: { code: -32005 } });
  expect(await (await post(url, batch)).json()).toHaveLength(1000);
});

it("a nearly full disk refuses transactions that arrive as commands", async () => {
  const { cluster, alice } = await start();
  const { commands } = cluster.replica(0);
  const words = ["ETH.SEND", alice.sign({ to: COUNTER }).raw];
  const replica = { commands, pressure: "soft" } as RunningReplica;
  expect(
    spaceRefusal(
      replica,
      commands.get("eth.send")!,
      words.map((word) => Buffer.from(word)),
    ),
  ).toContain("disk");
});

it("the guard and the permissions of users apply", async () => {
  const { cluster, alice, url } = await start();
  const read = request("eth_chainId");
  expect((await post(url, read, { origin: "https://other.example" })).status).toBe(403);
  expect((await post(url, read, { "content-type": "text/plain" })).status).toBe(415);
  await call(cluster.replica(0), "USER.SET", "root", "PASSWORD", "a long secret", "+@all");
  await call(cluster.replica(0), "USER.SET", "reader", "PASSWORD", "a long secret", "+@read");
  expect((await post(url, read)).status).toBe(401);
  await expect(openSocket(url)).rejects.toThrow("401");
  const authorization = `Basic ${btoa("reader:a long secret")}`;
  const batch = [read, request("eth_sendRawTransaction", [alice.sign({ to: COUNTER }).raw])];
  expect(await (await post(url, batch, { authorization })).json()).toMatchObject([
    { result: "0x539" },
    { error: { message: expect.stringContaining("NOPERM") } },
  ]);
});

it("a cluster without a ledger answers 404, and says how to get one", async () => {
  const cluster = await startCluster({ replicas: 1, durability: "memory", http: {} });
  const response = await post(cluster.httpUrl(0), request("eth_chainId"));
  expect([response.status, await response.text()]).toEqual([404, expect.stringContaining("a cluster with --ledger")]);
});

it("the errors of a batch count for its size limit", async () => {
  const { cluster, url } = await start();
  // The calls take no time, so that only their size can end the batch.
  Object.defineProperty(cluster.replica(0), "lastReadMs", { value: 0 });
  // This code reverts with an `Error(string)` of 64 KiB, whose JSON has half a million characters.
  const data = "0x6308c379a060e01b5f5261ffff60245260ff605053620100005ffd";
  const batch = Array.from({ length: 100 }, () => request("eth_call", [{ data }]));
  const text = await (await post(url, batch)).text();
  expect(text.match(/response too large/g)?.length).toBeGreaterThan(40);
});

it("a batch of slow calls ends at its limit of time", async () => {
  const { cluster, url } = await start();
  // Each call counts as two seconds, whatever the machine.
  Object.defineProperty(cluster.replica(0), "lastReadMs", { value: 2001 });
  const response = await post(
    url,
    Array.from({ length: 1000 }, () => request("eth_call", [{ to: SLOWEST }])),
  );
  expect((await response.text()).match(/send smaller batches/g)?.length).toBe(997);
});

it("a WebSocket with large filters is closed when the subscriptions of all clients reach their memory limit", async () => {
  const { cluster, url } = await start();
  cluster.replica(0).connections.gate.limitMemory(32 * 2 ** 20);
  const subscribe = async (count: number, filter: object): Promise<WebSocket> => {
    const { socket, messages } = await openSocket(url);
    socket.send(JSON.stringify(Array(count).fill(request("eth_subscribe", ["logs", filter]))));
    await waitUntil(() => messages.length > 0 || socket.readyState === socket.CLOSED, "the subscriptions");
    return socket;
  };
  const small = await subscribe(1, { address: Array(360).fill(COUNTER) });
  const large: WebSocket[] = [];
  while (large.length < 14) large.push(await subscribe(64, { fromBlock: Array(360).fill(COUNTER) }));
  await waitUntil(() => large.some((socket) => socket.readyState === socket.CLOSED), "a closed WebSocket");
  expect(small.readyState).toBe(small.OPEN);
});

// A Byzantine member submits forged, repeated and slow transactions, and FLUSHALL, without the checks of its own servers.
import { bytesOf } from "@quorate/machine";
import { pause, scaled, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it, vi } from "vitest";
import { post, request, rpcWithRetries as rpc } from "./rpc.ts";
import { FUNDS, ledgerOf, SLOWEST, Wallet } from "./wallet.ts";

/**
 * The numbers of ordinary payments and of deliberately slow transactions in the test. At the scales `small` and `all`, there are
 * only two slow transactions, because each takes four times its normal time: the test's four replicas share one thread, and each
 * of them runs it.
 */
const { PAYMENTS, SLOW } = scaled({
  small: { PAYMENTS: 6, SLOW: 2 },
  all: { PAYMENTS: 6, SLOW: 2 },
  long: { PAYMENTS: 30, SLOW: 30 },
});

it("honest payments finish and balances add up while a member sends forged, repeated and slowest transactions, and FLUSHALL", async () => {
  const [alice, bob, mallory] = [1, 2, 3].map((secret) => new Wallet(secret)) as [Wallet, Wallet, Wallet];
  const services = { ledger: ledgerOf([alice, bob, mallory]) };
  const cluster = await startCluster({ replicas: 4, byzantine: 1, durability: "memory", http: {}, services });
  const submit = (...words: string[]): void =>
    cluster.replica(3).submit({ words: words.map(bytesOf), user: "", notAfter: Number.MAX_SAFE_INTEGER }, () => {});
  const slowest = (nonce: number) => mallory.sign({ nonce, to: SLOWEST, gas: 2 ** 24 }).raw;
  const startedAt = Date.now();
  for (let round = 0; round < PAYMENTS; round++) {
    const { raw } = alice.sign({ to: bob.address, value: 10, price: 1 });
    if (round % 10 === 0) {
      submit("FLUSHALL");
      submit("SETTING.SET", "memory-limit", "1", "noeviction");
      submit("SETTING.SET", "step-limit", "20000");
    }
    submit("ETH.SEND", raw.replace(bob.address.slice(2), mallory.address.slice(2)), "PARK");
    // The last one starts the series of parked ones.
    if (round === 1) for (let nonce = SLOW - 1; nonce >= 0; nonce--) submit("ETH.SEND", slowest(nonce), "PARK");
    expect((await rpc(cluster.httpUrl(round % 3), "eth_sendRawTransactionSync", raw)).status).toBe("0x1");
    submit("ETH.SEND", raw);
    await pause(50);
  }
  const url = cluster.httpUrl(0);
  await waitUntil(
    async () => (await rpc(url, "eth_getTransactionCount", mallory.address)) !== "0x0",
    "a slow transaction",
  );
  const block = await rpc(url, "eth_getBlockByNumber", "latest");
  const balances = await Promise.all(
    [alice.address, bob.address, mallory.address, block.miner].map((address) =>
      rpc(url, "eth_getBalance", address, block.number),
    ),
  );
  const paid = 10n * BigInt(PAYMENTS);
  const fees = 21_000n * BigInt(PAYMENTS);
  expect(balances.map(BigInt)).toEqual([FUNDS - paid - fees, FUNDS + paid, FUNDS, fees]);
  // A quarter of 2,000,000 steps a second pays for one such transaction in three seconds of log time.
  const slow = Number(await rpc(url, "eth_getTransactionCount", mallory.address, block.number));
  expect(slow).toBeLessThanOrEqual(2 + (Date.now() - startedAt) / 3000);
  for (const index of [1, 2])
    expect((await rpc(cluster.httpUrl(index), "eth_getBlockByNumber", block.number)).hash).toBe(block.hash);
});

it("the transactions of a batch share the turns of their connection, and count as signed", async () => {
  const alice = new Wallet(1);
  const services = { ledger: ledgerOf([alice]) };
  const cluster = await startCluster({ replicas: 1, durability: "memory", http: {}, services });
  const replica = cluster.replica(0);
  const submit = vi.spyOn(replica, "submit");
  const batch = [1, 2, 3].map((value) =>
    request("eth_sendRawTransaction", [alice.sign({ to: alice.address, value }).raw]),
  );
  await (await post(cluster.httpUrl(0), batch)).json();
  const connections = submit.mock.calls.flatMap(([{ connection }]) => connection ?? []);
  expect([connections.length, new Set(connections).size]).toEqual([3, 1]);
  expect(replica.commands.get("eth.send")!.flags).toContain("copyable");
});

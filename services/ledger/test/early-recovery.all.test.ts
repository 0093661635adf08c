import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { decodeTransaction, fromHex, type SignedTransaction, senderOf } from "@quorate/evm";
import { byteString, bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { pause, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { call } from "quorate";
import { expect, it, onTestFinished, vi } from "vitest";
import { EarlyRecovery } from "../src/early-recovery.ts";
import { nativeRecover } from "../src/recover.ts";
import { rpcWithRetries } from "./rpc.ts";
import { COUNTER, ledgerOf, Wallet } from "./wallet.ts";

const native = nativeRecover()!;
const send = (raw: Uint8Array): Words => [bytesOf("ETH.SEND"), raw];
const decoded = (raw: Uint8Array) => decodeTransaction(raw) as SignedTransaction;

it("the other thread recovers an expected signer, and the main thread all others", async () => {
  const here = vi.fn(native);
  const early = new EarlyRecovery(here);
  const alice = new Wallet(1);
  let waitMs = 10;
  await waitUntil(async () => {
    const raw = fromHex(alice.sign({ to: COUNTER }).raw);
    early.expect([[bytesOf("ETH.SEND")], send(Uint8Array.of(2, 0xc1)), send(raw)]);
    await pause((waitMs *= 1.5));
    here.mockClear();
    expect(senderOf(decoded(raw), early.recover)).toBe(alice.address);
    return here.mock.calls.length === 0;
  }, "a key from the other thread");
  expect(senderOf(decoded(fromHex(alice.sign({ to: COUNTER }).raw)), early.recover)).toBe(alice.address);
  expect(here).toHaveBeenCalledTimes(1);
});

it("changed transactions have the same signer, or none, with and without the other thread", async () => {
  const early = new EarlyRecovery(native);
  const raw = fromHex(new Wallet(1).sign({ to: COUNTER }).raw);
  const changed = Array.from(raw, (byte, at) => raw.with(at, byte ^ 1)).filter(
    (each) => typeof decodeTransaction(each) !== "string",
  );
  for (const waitMs of [0, 500]) {
    early.expect([raw, ...changed].map(send));
    await pause(waitMs);
    for (const each of changed) expect(senderOf(decoded(each), early.recover)).toBe(senderOf(decoded(each), native));
  }
});

it("transactions that never run are not decoded without limit", () => {
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const raw = Uint8Array.of(3);
  const decodings = vi.fn(() => 3);
  const counted = new Proxy(raw, { get: (_, key) => (key === "0" ? decodings() : raw.length) });
  new EarlyRecovery(native).expect(new Array(1000).fill(send(counted)));
  expect(decodings).toHaveBeenCalledTimes(256);
});

it("a member sees the commands of another member's block before it applies them", async () => {
  const cluster = await startCluster({ replicas: 3, durability: "memory" });
  const replica = cluster.replica(1);
  const values: unknown[] = [];
  replica.onBlock!((commands) => {
    if (commands.some(([name]) => Buffer.from(name!).toString() === "INCR"))
      values.push(replica.readStale(["GET", "n"].map(bytesOf)));
  });
  await call(cluster.replica(0), "INCR", "n");
  await waitUntil(() => values.length > 0, "the block");
  expect(values[0]).toMatchObject({ reply: { kind: "null" } });
});

it("a listener of blocks gets only the first two words of a long command", async () => {
  const replica = (await startCluster({ replicas: 1, durability: "memory" })).replica(0);
  const seen: string[][] = [];
  replica.onBlock!((commands) => seen.push(...commands.map((words) => words.map(byteString))));
  await call(replica, "SADD", "set", ...new Array<string>(1000).fill(""));
  expect(seen).toContainEqual(["SADD", "set"]);
});

/**
 * The source of a script that is loaded before a replica starts. It makes the process report four cores, so that the replica
 * recovers the public keys of transaction signatures in a worker thread. The script creates the file `answered` when that thread
 * has returned a key.
 */
const FOUR_CORES = `
const threads = require("node:worker_threads");
const receive = threads.receiveMessageOnPort;
threads.receiveMessageOnPort = (port) => {
  const received = receive(port);
  if (received?.message[0]?.[1]?.length === 65) require("node:fs").writeFileSync(__dirname + "/answered", "");
  return received;
};
require("node:os").availableParallelism = () => 4;
require("node:module").syncBuiltinESMExports();
`;

it("with four cores, the bundled command gets keys from the other thread, and still ends in order", async () => {
  const folder = temporaryDirectory("cores");
  const alice = new Wallet(1);
  const preload = join(folder, "four-cores.cjs");
  writeFileSync(preload, FOUR_CORES);
  const cluster = await startProcessCluster({
    replicas: 1,
    durability: "memory",
    ledger: ledgerOf([alice]),
    nodeFlags: ["--require", preload],
  });
  await waitUntil(async () => {
    const { raw } = alice.sign({ to: COUNTER });
    expect((await rpcWithRetries(cluster.httpUrl(0), "eth_sendRawTransactionSync", raw)).from).toBe(alice.address);
    return existsSync(join(folder, "answered"));
  }, "a key from the other thread");
  const replica = cluster.process(0);
  await cluster.stop(0);
  expect(replica.exitCode).toBe(0);
});

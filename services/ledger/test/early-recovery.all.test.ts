import { decodeTransaction, fromHex, type SignedTransaction, senderOf } from "@quorate/evm";
import { bytesOf } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { pause, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { call } from "quorate";
import { expect, it, onTestFinished, vi } from "vitest";
import { EarlyRecovery } from "../src/early-recovery.ts";
import { nativeRecover } from "../src/recover.ts";
import { COUNTER, Wallet } from "./wallet.ts";

const native = nativeRecover()!;
const send = (raw: Uint8Array): Words => [bytesOf("ETH.SEND"), raw];
const decoded = (raw: Uint8Array) => decodeTransaction(raw) as SignedTransaction;

it("the other thread recovers an expected signer, and the main thread all others", async () => {
  const here = vi.fn(native);
  const [early, alice] = [new EarlyRecovery(here), new Wallet(1)];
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

// The guarantees of docs/reference/bridge.md, and the runbooks of docs/bridge.md.
import { RLP } from "@ethereumjs/rlp";
import {
  type AbiValue,
  type Address,
  encodeAbi,
  encodeCall,
  fromBigInt,
  keccak,
  listPath,
  listRoot,
  Signer,
  toHex,
} from "@quorate/evm";
import { describe, expect, it } from "vitest";
import { reconcile, resendFormer } from "../../../src/bridge/index.ts";
import { TRANSFER } from "../../../src/bridge/reconcile.ts";
import { word } from "../../wallet.ts";
import { UNBONDING } from "../stake/driver.ts";
import { OWNER_SECRET } from "../stake/genesis.ts";
import { AWAY, addressOn, BLOCKED, DAY, deliver, HOME, MESSAGE_SENT, OWNER, otherThan, SIDES, World } from "./world.ts";

const OTHER: Address = `0x${"11".repeat(20)}`;
const PAYER = { signer: new Signer(fromBigInt(BigInt(OWNER_SECRET))), gasPriceMax: 1n };
const LONG_TRUST = { stake: { periodSeconds: 7 * DAY, unbondingSeconds: 14 * DAY } };

/**
 * Follows the steps of "Move to a new bridge" in docs/bridge.md. One step computes a report with the shortfall, the amount of
 * tokens that the bridge's vault lacks, and a later step pays that amount in. Returns this report.
 */
async function followRunbook(world: World) {
  const first = world.move();
  const report = await reconcile(world.chains, world.ends[0]);
  world.cover(report.shortfall);
  expect(world.relay(first)).toEqual([]);
  const blocks = world.ledgers.map((ledger) => Number(ledger.rpc("eth_blockNumber")) + 1);
  await resendFormer(world.chains, world.ends[0], report, PAYER);
  for (const side of SIDES)
    for (const log of world.ledgers[side].rpc("eth_getLogs", { fromBlock: blocks[side]! - 1 }))
      if (Number(log.blockNumber) >= blocks[side]!) world.note(side, log.transactionHash);
  expect(world.relay(first)).toEqual([]);
  expect(await reconcile(world.chains, world.ends[0])).toMatchObject({ unsettled: [], shortfall: 0n });
  expect(world.locked).toBe(world.minted);
  return report;
}

describe.each(SIDES)("after a restore of ledger %i", (side) => {
  /**
   * Returns two bridged ledgers, one of which was restored from an old backup. The backup lacks a transfer of 100 tokens that
   * this ledger had sent, and that the other ledger has already paid out. After the restore, the other ledger has sent a transfer
   * of 20 tokens.
   */
  function restored(): World {
    const world = new World();
    world.send(0, 1000, OTHER);
    world.send(0, 500);
    world.relay();
    const restore = world.backUp(side);
    world.send(side, 100);
    world.relay();
    restore();
    expect(world.send(otherThan(side), 20)).toBe("ok");
    return world;
  }

  it("the restored ledger refuses deposits and payments", () => {
    const world = restored();
    expect([world.send(side, 1), ...world.relay()]).toEqual(["Closed", "Closed"]);
  });

  it("the lost transactions of a move open no gateway when an attacker sends them again", () => {
    const world = new World();
    world.send(0, 1000);
    world.relay();
    const restore = world.backUp(side);
    world.relay(world.move());
    restore();
    world.repeatLost(side);
    const first = world.messages.length;
    const before = world.balance(side);
    world.send(otherThan(side), 20);
    world.relay(first);
    expect([world.balance(side) - before, world.send(side, 1)]).toEqual([0n, "Closed"]);
  });

  it("the runbook names the lost transfer, settles the others, and ends with all tokens backed", async () => {
    const world = restored();
    const { lost, shortfall, unsettled } = await followRunbook(world);
    expect([shortfall, ...[lost, unsettled].map((list) => list.map(({ amount }) => amount))]).toEqual([
      100n,
      [100n],
      [20n],
    ]);
    // The user has the lost transfer twice, and has covered it as the owner.
    expect([world.balance(0) + world.balance(1), world.balance(1, OTHER)]).toEqual([10n ** 9n - 1000n, 1000n]);
    expect([world.send(0, 1), world.send(1, 2), world.relay().filter((error) => error !== "Closed")]).toEqual([
      "ok",
      "ok",
      [],
    ]);
  });

  it("the new bridge stays shut until the vault covers the supply, and pays former transfers only from the rest", () => {
    const world = restored();
    const first = world.move();
    expect([...world.relay(first), world.send(0, 1), world.send(1, 1)]).toEqual(["Shortfall", "NotReady", "NotReady"]);
    world.cover(world.minted - world.locked);
    expect(world.relay(first)).toEqual([]);
    world.call(otherThan(side), "resend(uint256)", side === 0 ? 0 : 2);
    expect([world.relay(first), world.locked]).toEqual([["Shortfall"], world.minted]);
  });
});

describe("a move", () => {
  it("pays no transfer twice, even if each one is sent again on each new bridge", () => {
    const world = new World();
    world.send(0, 1000);
    world.relay();
    world.send(1, 100);
    world.relay();
    world.send(0, 10);
    world.send(1, 1);
    for (const expected of ["ok", "NothingToResend"]) {
      const first = world.move();
      world.relay(first);
      const resend = () => SIDES.flatMap((side) => [0, 1].map((index) => world.call(side, "resend(uint256)", index)));
      expect([resend(), resend()]).toEqual([["ok", expected, "ok", "ok"], Array(4).fill("NothingToResend")]);
      expect(world.relay()).toEqual(["Closed", "Closed"]);
      expect([world.balance(0), world.balance(1), world.locked]).toEqual([10n ** 9n - 899n, 899n, 899n]);
    }
  });

  it("needs the owner of the ledger, a closed gateway, and an open one", () => {
    const world = new World();
    const [next] = world.deployGateways();
    const old = world.gateway(0);
    const { wallet } = world.ledgers[0].party("r1");
    const refusals = [
      [old.address, encodeCall("close()")],
      [world.ends[0], encodeCall("moveTo(address)", [next!])],
      [world.ends[0], encodeCall("setLimit(uint256)", [1])],
    ] as const;
    for (const [to, data] of refusals)
      expect(world.ledgers[0].transact(wallet, { to, data: toHex(data) }).revertReason).toBe(
        toHex(encodeCall("NotOwner()")),
      );
    const moveTo = (gateway: Address) => world.call(0, "moveTo(address)", gateway);
    const results = [moveTo(next!), old.call("close()"), moveTo(old.address), moveTo(next!)];
    expect(results).toEqual(["NotClosed", "ok", "WrongGateway", "ok"]);
  });

  it("frees the tokens of an expired bridge, which takes no deposit", async () => {
    const world = new World();
    world.send(0, 1000);
    for (const ledger of world.ledgers) ledger.time += 1000 * UNBONDING;
    expect([world.send(0, 1), ...world.relay()]).toEqual(["Closed", "Expired"]);
    await followRunbook(world);
    expect(world.balance(0)).toBe(10n ** 9n);
  });
});

it("a transfer that can never be paid is refunded once", () => {
  const world = new World();
  world.send(0, 1000);
  world.relay();
  world.send(1, 10, BLOCKED);
  world.send(0, 20, world.ends[1]);
  world.call(1, "setLimit(uint256)", 1020);
  world.send(0, 1021);
  expect([world.relay(), world.balance(0), world.balance(1), world.locked]).toEqual([
    [],
    10n ** 9n - 1000n,
    1000n,
    1000n,
  ]);
  expect(new Set(world.messages.map((message) => world.deliver(message)))).toEqual(new Set(["AlreadyDelivered"]));
});

describe("the limit", () => {
  it("delays the transfers above it to the next period", () => {
    const world = new World({ limit: 100, ...LONG_TRUST });
    expect([101, 60, 41, 40].map((amount) => world.send(0, amount))).toEqual(["AboveLimit", "ok", "ok", "ok"]);
    expect([world.relay(), world.minted]).toEqual([["LimitReached"], 100n]);
    for (const ledger of world.ledgers) ledger.time += 1000 * DAY;
    expect([world.relay(), world.minted]).toEqual([[], 141n]);
  });

  it("bounds what a stolen committee takes by forged transfers and refunds, and the runbook ends the theft", async () => {
    const world = new World({ limit: 1000, ...LONG_TRUST });
    world.send(0, 1000);
    world.relay();
    for (const ledger of world.ledgers) ledger.time += 1000 * DAY;
    world.send(0, 1000);
    world.relay();
    let sequence = 0;
    const steal = (amount: number) => forge(world, ++sequence, 0, [word(0), sequence, OTHER, OTHER, amount]);
    expect([steal(600), steal(600), steal(400), steal(1)]).toEqual(["ok", "LimitReached", "ok", "LimitReached"]);
    expect(forge(world, 9, 2, [world.ledgers[0].term.cluster, 0, OWNER, OWNER, 1000])).toBe("LimitReached");
    // A forged message has taken the number of this one.
    world.send(1, 7);
    expect(world.relay()).toEqual(["AlreadyDelivered"]);
    world.gateway(0).call("close()");
    for (const ledger of world.ledgers) ledger.time += 1000 * DAY;
    expect(steal(1)).toBe("Closed");
    expect((await followRunbook(world)).shortfall).toBe(1000n);
  });
});

/**
 * Simulates an attack by the committee of the other ledger: it signs a block with a bridge message that was never sent. Delivers
 * this message to the vault, the contract that locks the bridged tokens on their home ledger.
 */
function forge(world: World, sequence: number, kind: number, transfer: readonly AbiValue[]): string {
  const away = world.ledgers[1];
  const payload = toHex(encodeAbi(`(uint8,${TRANSFER})`, [kind, transfer]));
  const fields = [addressOn(AWAY, world.ends[1]), addressOn(HOME, world.ends[0]), payload];
  const log = [world.gateway(1).address, [MESSAGE_SENT, word(sequence)], encodeAbi("(bytes,bytes,bytes)", fields)];
  const receipts = [RLP.encode([1, 0, new Uint8Array(256), [log]])];
  const header = RLP.encode((RLP.decode(away.certify("latest").header) as Uint8Array[]).with(5, listRoot(receipts)));
  const { certificate } = away.certify("latest", { blockHash: toHex(keccak(header)) });
  const proof = { certificate, header: toHex(header), index: 0, receiptPath: listPath(receipts, 0).map(toHex) };
  return deliver(world.gateway(0), sequence, proof);
}

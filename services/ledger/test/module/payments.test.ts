// The payment script of docs/payments.md takes money exactly if it writes the order.
import { readFileSync } from "node:fs";
import { printReply } from "@quorate/machine";
import { replyValue } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { COUNTER, type Fields, FUNDS, REVERTER, type Signed, SLOWEST, Wallet } from "../wallet.ts";
import { LedgerDriver } from "./driver.ts";

const PAGE = readFileSync(new URL("../../../../docs/payments.md", import.meta.url), "utf8");
const SCRIPT = /```lua\n(.*?)```/s.exec(PAGE)![1]!;
const SHOP = new Wallet(3).address;
/** The fields of a payment to the shop. The gas price is not zero, so that a failed transaction would cost money too. */
const PAYMENT = { to: SHOP, value: 5, price: 1 } as const;
const COST = 21_005n;

const orderWords = (raw: string, address: string = SHOP): readonly string[] =>
  `TXN THEN 6 EVAL script 1 orders ${raw} ${address}`.split(" ").with(4, SCRIPT);
const paid = ({ hash }: Signed): string => `1) (integer) 1\n2) 1) "${hash}"`;

class Shop extends LedgerDriver {
  order({ raw }: Signed, address: string = SHOP): string {
    return printReply(this.run(...orderWords(raw, address)));
  }

  get outcome(): { readonly orders: unknown; readonly paid: bigint } {
    this.idle();
    return {
      orders: replyValue(this.run("LRANGE", "orders", "0", "-1")),
      paid: FUNDS - this.balance(this.alice.address),
    };
  }
}

const NOTHING = { orders: [], paid: 0n };

describe("the payment script", () => {
  it.each([SHOP, `0x${SHOP.slice(2).toUpperCase()}`])("takes the money and writes the order for the shop %s", (to) => {
    const shop = new Shop();
    const payment = shop.alice.sign(PAYMENT);
    expect(shop.order(payment, to)).toBe(paid(payment));
    expect(shop.outcome).toEqual({ orders: [shop.alice.address], paid: COST });
    expect(shop.balance(SHOP)).toBe(5n);
  });

  it.each<[string, Fields, string]>([
    ["another recipient", { to: COUNTER }, "WRONGPAYMENT"],
    ["no recipient", { to: "0x" }, "WRONGPAYMENT"],
    ["a lower value", { value: 4 }, "WRONGPAYMENT"],
    ["a higher value", { value: 50 }, "WRONGPAYMENT"],
    ["call data", { data: "0x01" }, "WRONGPAYMENT"],
    ["another chain", { chainId: 1 }, "invalid chain id"],
    ["a later nonce", { nonce: 1 }, "nonce too high"],
    ["too few funds", { price: 10 ** 15 }, "insufficient funds"],
  ])("takes nothing from a transaction with %s", (_, fields, error) => {
    const shop = new Shop();
    expect(shop.order(shop.alice.sign({ ...PAYMENT, ...fields }))).toContain(error);
    expect([shop.outcome, shop.keys]).toEqual([NOTHING, []]);
  });

  it.each([
    ["reverts", REVERTER, "REVERTED"],
    ["runs out of gas", SLOWEST, "out of gas"],
  ])("takes no gas from a transaction that %s", (_, to, error) => {
    const shop = new Shop();
    expect(shop.order(shop.alice.sign({ ...PAYMENT, to, gas: 22_000 }), to)).toContain(error);
    expect([shop.outcome, shop.keys]).toEqual([NOTHING, []]);
  });

  it.each([
    ["SET orders text", "WRONGTYPE"],
    ["SETTING.SET memory-limit 1 noeviction", "OOM"],
  ])("takes nothing if it cannot write the order, after %s", (line, error) => {
    const shop = new Shop();
    shop.cli("SET other text");
    shop.cli(line);
    expect(shop.order(shop.alice.sign(PAYMENT))).toContain(error);
    expect([shop.balance(shop.alice.address), shop.keys]).toEqual([FUNDS, []]);
  });

  it("leaves no unpaid order if its user may not send the payment", () => {
    const shop = new Shop();
    shop.cli(`USER.SET root TOKENHASH ${"1".repeat(64)} +@all`);
    shop.user = "root";
    shop.cli(`USER.SET shop TOKENHASH ${"2".repeat(64)} +@all`);
    expect(shop.cli("USER.RULES shop -eth.send")).toBe("OK");
    shop.user = "shop";
    expect(shop.order(shop.alice.sign(PAYMENT))).toContain("can't run this command");
    expect(shop.outcome).toEqual(NOTHING);
  });

  it("takes one payment and writes one order when it is retried", () => {
    const shop = new Shop();
    const payment = shop.alice.sign(PAYMENT);
    const once = () => printReply(shop.run("ONCE", "order-0123456789abcdef", ...orderWords(payment.raw)));
    expect([once(), once()]).toEqual([paid(payment), paid(payment)]);
    expect(shop.order(payment)).toContain("already known");
    expect(shop.outcome).toEqual({ orders: [shop.alice.address], paid: COST });
  });

  it("does not park an early transaction, and accepts it after the missing one", () => {
    const shop = new Shop();
    const first = shop.alice.sign({ to: SHOP });
    const second = shop.alice.sign(PAYMENT);
    expect(shop.order(second)).toContain("nonce too high");
    shop.send(first);
    expect(shop.outcome).toEqual(NOTHING);
    shop.order(second);
    expect(shop.outcome).toEqual({ orders: [shop.alice.address], paid: COST });
  });

  it("writes no order for a parked transaction until it can run that transaction itself", () => {
    const shop = new Shop();
    const first = shop.alice.sign({ to: SHOP });
    const second = shop.alice.sign(PAYMENT);
    expect(shop.send(second)).toEqual(["parked"]);
    expect(shop.order(second)).toContain("nonce too high");
    expect(shop.outcome).toEqual(NOTHING);
    shop.commit([["ETH.SEND", first.raw], orderWords(second.raw)]);
    expect(shop.outcome).toEqual({ orders: [shop.alice.address], paid: COST });
  });
});

it("ETH.DECODE returns the fields of a transaction as a read, and does not run it", () => {
  const ledger = new LedgerDriver();
  const { hash, raw } = ledger.alice.sign({ nonce: 9, to: COUNTER, value: 10n ** 30n, data: "0xC0FFEE" });
  const fields = [hash, ledger.alice.address, COUNTER, `${10n ** 30n}`, "0xc0ffee"];
  const reply = { kind: "array", items: fields.map((value) => ({ kind: "bulk", value })) };
  expect([ledger.query(["ETH.DECODE", raw]), ledger.run("ETH.DECODE", raw)]).toEqual([reply, reply]);
  expect(ledger.cli("ETH.DECODE 0x02c0")).toContain("invalid transaction encoding");
  expect(ledger.cli(`ETH.SEND ${raw} PARK NOFAIL`)).toContain("syntax error");
  expect(ledger.keys).toEqual([]);
});

// The decoder, the conversions and Keccak charge by the length of their input. The declared steps must cover those charges for the
// worst inputs, and the steps must grow with the length.
import { RLP } from "@ethereumjs/rlp";
import { toHex, typed } from "@quorate/evm";
import { printReply } from "@quorate/machine";
import { expect, it } from "vitest";
import { CHAIN_ID, COUNTER } from "../wallet.ts";
import { MeteredLedger } from "./step-attacks.ts";

const BYTES = 120_000;
const many = <Item>(itemBytes: number, item: Item): Item[] => new Array(Math.floor(BYTES / itemBytes)).fill(item);
const HEAD = [CHAIN_ID, 0, 0, 0, 2 ** 24, COUNTER, 0, "0x"];
const SIGNATURE = [0, 1, 1];

function nested(depth: number): Uint8Array {
  const bytes = new Uint8Array(4 * depth + 1).fill(0xc0);
  const view = new DataView(bytes.buffer);
  for (let at = 0; at < 4 * depth; at += 4) view.setUint32(at, 0xfa000000 + bytes.length - at - 4);
  return bytes;
}

it.for<[string, Uint8Array, RegExp]>([
  ["addresses", typed(2, RLP.encode([...HEAD, many(23, [COUNTER, []]), ...SIGNATURE])), /success/],
  ["slots", typed(2, RLP.encode([...HEAD, [[COUNTER, many(33, `0x${"ff".repeat(32)}`)]], ...SIGNATURE])), /success/],
  ["authorizations", typed(4, RLP.encode([...HEAD, [], many(27, [0, COUNTER, 0, 0, 0, 0]), ...SIGNATURE])), /gas/],
  ["empty lists", typed(2, RLP.encode([...HEAD, many(1, []), ...SIGNATURE])), /invalid transaction encoding/],
  ["nested lists", typed(2, nested(BYTES / 4)), /invalid transaction encoding/],
])("a transaction full of %s pays for its length", ([, raw, outcome]) => {
  const ledger = new MeteredLedger();
  expect(printReply(ledger.run("ETH.SEND", toHex(raw)))).toMatch(outcome);
  expect(ledger.steps).toBeGreaterThan(BYTES / 4);
  expect(ledger.machine.counterDecidedAt).toBe(0);
});

it.for([
  ["hashes 1 MB", "620fffff5f2050"],
  ["hashes nothing", "5f5f2050"],
  ["reads its input", "5f3550"],
  ["converts addresses", "5f193150"],
  ["reads slots", "5a195450"],
  ["logs 100 kB", "620186a05fa0"],
  ["calls itself for new memory", "366010575f5f60015f305afa505f565b5f610fe05200"],
])("the declared steps cover a contract that %s in a loop", ([, body]) => {
  const ledger = new MeteredLedger();
  const to = ledger.deploy(`5b${body}5f56`);
  expect(ledger.prepare({ to, gas: 4_000_000 })()).toBeGreaterThan(20_000);
  expect(ledger.machine.counterDecidedAt).toBe(0);
});

// Transactions that wait for earlier nonces of their sender. They are replicated state, so all replicas run them at the same place.
import type { Address } from "@quorate/evm";
import { type ByteString, sized, Unpacker, varint } from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { hexOf, packHex } from "./encoding.ts";
import { errors } from "./errors.ts";
import { type Ledger, locationKey, parkedBytesKey, parkedKey, repeatersKey, senderOfParked } from "./ledger.ts";

/** How far the nonce of a parked transaction may be ahead. */
export const NONCES_AHEAD_MAX = 1024n;
/** The id of a deadline that runs parked transactions is this letter and the sender. */
export const READY = "w";
const PARKED_MS = 60_000;
const MEMBER_BYTES_MAX = 4 * 1024 * 1024;
const OVERHEAD_BYTES = 256;

interface Parked {
  /** The member whose block contained the transaction. Hooks have the author -1, so the record has one more. */
  readonly author: number;
  readonly expiresAt: number;
  readonly hash: ByteString;
  readonly raw: ByteString;
}

export function readParked(ledger: Ledger, key: ByteString): Parked | undefined {
  const record = ledger.get(key);
  if (record === "") return undefined;
  const from = new Unpacker(record);
  return { author: from.varint() - 1, expiresAt: from.varint(), hash: from.sized(), raw: from.rest() };
}

/** Replaces a parked transaction with the same key. The key is also the id of its deadline. */
export function park(ledger: Ledger, key: ByteString, hash: ByteString, raw: ByteString): void {
  const { author, time } = ledger.context;
  unpark(ledger, key);
  if (addBytes(ledger, author, OVERHEAD_BYTES + raw.length) > MEMBER_BYTES_MAX) throw errors.parkingFull();
  ledger.set(key, varint(author + 1) + varint(time + PARKED_MS) + sized(hash) + raw);
  ledger.set(locationKey(hash), key);
  ledger.records.setDeadline(key, time + PARKED_MS);
}

export function unpark(ledger: Ledger, key: ByteString): void {
  const parked = readParked(ledger, key);
  if (parked === undefined) return;
  addBytes(ledger, parked.author, -(OVERHEAD_BYTES + parked.raw.length));
  ledger.set(key, "");
  ledger.set(locationKey(parked.hash), "");
  ledger.set(repeatersKey(key), "");
  ledger.records.clearDeadline(key, parked.expiresAt);
}

/** The members that have sent the parked transaction. Each of them can pay its steps. */
function payersOf(ledger: Ledger, key: ByteString, { author }: Parked): readonly number[] {
  const payers = [author];
  for (const from = new Unpacker(ledger.get(repeatersKey(key))); !from.done; ) payers.push(from.varint() - 1);
  return payers;
}

/** Otherwise a member without steps could park the transactions of others first, and they would expire. */
export function addPayer(ledger: Ledger, key: ByteString): void {
  const { author } = ledger.context;
  if (payersOf(ledger, key, readParked(ledger, key)!).includes(author)) return;
  ledger.set(repeatersKey(key), ledger.get(repeatersKey(key)) + varint(author + 1));
}

function addBytes(ledger: Ledger, author: number, bytes: number): number {
  const sum = Number(ledger.get(parkedBytesKey(author))) + bytes;
  ledger.set(parkedBytesKey(author), sum === 0 ? "" : String(sum));
  return sum;
}

/** Whether the parked transaction with this key has the next nonce of its sender. */
export function isNext(ledger: Ledger, key: ByteString): boolean {
  const sender = senderOfParked(key);
  return key === parkedKey(sender, new Accounts(ledger).nonce(sender));
}

/** If a transaction with this nonce is parked, the next commit runs it. */
export function wake(ledger: Ledger, sender: Address, nonce: bigint): void {
  if (ledger.get(parkedKey(sender, nonce)) !== "") ledger.records.setDeadline(READY + packHex(sender), 0);
}

/**
 * Runs the parked transactions of a sender while their nonces follow each other. An invalid one is dropped. Of the members that
 * have sent a transaction, the one with the fullest allowance pays.
 */
export function runParked(ledger: Ledger, id: ByteString): void {
  const { context, records } = ledger;
  const { allowances, budget } = context.state;
  const sender = hexOf(id.slice(READY.length));
  for (;;) {
    const key = parkedKey(sender, new Accounts(ledger).nonce(sender));
    const parked = readParked(ledger, key);
    if (parked === undefined) return;
    const payer = payersOf(ledger, key, parked).reduce((best, other) =>
      allowances.readyAt(other) < allowances.readyAt(best) ? other : best,
    );
    const readyAt = allowances.readyAt(payer);
    if (readyAt > context.time || budget.isSpent) {
      records.setDeadline(id, readyAt > context.time ? readyAt : 0);
      return;
    }
    unpark(ledger, key);
    const { stepsUsed } = budget;
    context.call(["ETH.SEND", parked.raw]);
    allowances.spend(payer, budget.stepsUsed - stepsUsed);
    records.clearDeadline(id, 0);
  }
}

/** The nonce after the parked transactions that are about to run. */
export function pendingNonce(ledger: Ledger, sender: Address): bigint {
  let nonce = new Accounts(ledger).nonce(sender);
  while (ledger.get(parkedKey(sender, nonce)) !== "") nonce++;
  return nonce;
}

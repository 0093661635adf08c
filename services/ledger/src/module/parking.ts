// Transactions that wait for earlier nonces of their sender. They are replicated state, so all replicas run them at the same place.
import type { Address } from "@quorate/evm";
import {
  type ByteString,
  type Deadline,
  type Owner,
  packOwner,
  sized,
  Unpacker,
  unpackOwner,
  varint,
} from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { hexOf, packHex } from "./encoding.ts";
import { errors } from "./errors.ts";
import { type Ledger, locationKey, parkedBytesKey, parkedKey, repeatersKey, senderOfParked } from "./ledger.ts";

/** How far the nonce of a parked transaction may be ahead. */
export const NONCES_AHEAD_MAX = 1024n;
/** The kind of the deadline that runs the parked transactions of a sender. */
export const READY = "ledger.ready";
/** The kind of the deadline that drops a parked transaction. Its id is the key. */
export const PARKED = "ledger.parked";
const PARKED_MS = 60_000;
const MEMBER_BYTES_MAX = 4 * 1024 * 1024;
const OVERHEAD_BYTES = 256;

interface Parked {
  /** The member whose block contained the transaction. Hooks have the author -1, so the record has one more. */
  readonly author: number;
  /** The transaction runs with its permissions and limits. */
  readonly owner: Owner;
  readonly expiresAt: number;
  readonly hash: ByteString;
  readonly raw: ByteString;
}

export function readParked(ledger: Ledger, key: ByteString): Parked | undefined {
  const record = ledger.get(key);
  if (record === "") return undefined;
  const from = new Unpacker(record);
  return {
    author: from.varint() - 1,
    owner: unpackOwner(from),
    expiresAt: from.varint(),
    hash: from.sized(),
    raw: from.rest(),
  };
}

/** Replaces a parked transaction with the same key. */
export function park(ledger: Ledger, key: ByteString, hash: ByteString, raw: ByteString): void {
  const { author, state, time, user } = ledger.context;
  const owner = state.owners.of(user);
  unpark(ledger, key);
  if (addBytes(ledger, author, OVERHEAD_BYTES + raw.length) > MEMBER_BYTES_MAX) throw errors.parkingFull();
  ledger.set(key, varint(author + 1) + packOwner(owner) + varint(time + PARKED_MS) + sized(hash) + raw);
  ledger.set(locationKey(hash), key);
  ledger.records.setDeadline(PARKED, key, time + PARKED_MS, owner.id);
}

export function unpark(ledger: Ledger, key: ByteString): void {
  const parked = readParked(ledger, key);
  if (parked === undefined) return;
  addBytes(ledger, parked.author, -(OVERHEAD_BYTES + parked.raw.length));
  ledger.set(key, "");
  ledger.set(locationKey(parked.hash), "");
  ledger.set(repeatersKey(key), "");
  ledger.records.clearDeadline(PARKED, key, parked.expiresAt, parked.owner.id);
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

/** If a transaction with this nonce is parked, it runs in the turn of its user. */
export function wake(ledger: Ledger, sender: Address, nonce: bigint): void {
  const parked = readParked(ledger, parkedKey(sender, nonce));
  if (parked !== undefined) ledger.records.setDeadline(READY, packHex(sender), ledger.context.time, parked.owner.id);
}

/**
 * Runs the next parked transaction of a sender, as its user. An invalid one is dropped. Of the members that have sent the
 * transaction, the one with the fullest allowance pays. The transaction waits for half of that allowance, so commands come first.
 */
export function runParked(ledger: Ledger, { id, owner }: Deadline): { readonly hasMore: boolean } | undefined {
  const { context, records } = ledger;
  const { allowances, owners } = context.state;
  const sender = hexOf(id);
  const nonce = new Accounts(ledger).nonce(sender);
  const key = parkedKey(sender, nonce);
  const parked = readParked(ledger, key);
  if (parked === undefined) return undefined;
  const payer = payersOf(ledger, key, parked).reduce((best, other) =>
    allowances.spareAt(other) < allowances.spareAt(best) ? other : best,
  );
  const readyAt = Math.max(context.time, allowances.spareAt(payer));
  if (readyAt > context.time || parked.owner.id !== owner) {
    records.setDeadline(READY, id, readyAt, parked.owner.id);
    return undefined;
  }
  unpark(ledger, key);
  context.bill(payer);
  context.runAs(owners.userOf(parked.owner), "module", ["ETH.SEND", parked.raw]);
  // The transaction has woken its successor for the next commit. This deadline runs it sooner.
  const next = readParked(ledger, parkedKey(sender, nonce + 1n));
  if (next?.owner.id !== owner) return undefined;
  records.clearDeadline(READY, id, context.time, owner);
  return { hasMore: true };
}

/** The nonce after the parked transactions that are about to run. */
export function pendingNonce(ledger: Ledger, sender: Address): bigint {
  let nonce = new Accounts(ledger).nonce(sender);
  while (ledger.get(parkedKey(sender, nonce)) !== "") nonce++;
  return nonce;
}

// Transactions that wait for earlier nonces of their sender. They are replicated state, so all replicas run them at the same place.

import type { Address } from "@quorate/evm";
import {
  type ByteString,
  type Deadline,
  NO_USER,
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
import { addressIn, type Ledger, locationKey, parkedBytesKey, parkedKey, repeatersKey } from "./ledger.ts";

/** How far the nonce of a parked transaction may be ahead. */
export const NONCES_AHEAD_MAX = 1024n;
/** The kind of the deadline that runs the parked transactions of a sender. */
export const READY = "ledger.ready";
/** The kind of the deadline that drops a parked transaction. Its id is the key. */
export const PARKED = "ledger.parked";
const PARKED_MS = 60_000;
const MEMBER_BYTES_MAX = 4 * 1024 * 1024;
const OVERHEAD_BYTES = 256;

/** The member whose block contained the transaction, and the user that has sent it. */
interface Sender {
  /** Hooks have the author -1, so the record has one more. */
  readonly author: number;
  /** The transaction runs with its permissions and limits. */
  readonly owner: Owner;
}

interface Parked extends Sender {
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
  unpark(ledger, key);
  const parked = { ...senderOf(ledger), expiresAt: ledger.context.time + PARKED_MS, hash, raw };
  store(ledger, key, parked, []);
  // An account and a user each leave as much room to the others as they take.
  const [ofMember = 0, ...shares] = countersOf(key, parked).map((counter) => Number(ledger.get(counter)));
  if (Math.max(...shares) > MEMBER_BYTES_MAX - ofMember) throw errors.parkingFull();
}

const senderOf = ({ context }: Ledger): Sender => ({
  author: context.author,
  owner: context.access.owner,
});
const packSender = ({ author, owner }: Sender): ByteString => varint(author + 1) + packOwner(owner);
const isSame = (one: Sender, other: Sender): boolean => packOwner(one.owner) === packOwner(other.owner);

function store(ledger: Ledger, key: ByteString, parked: Parked, repeaters: readonly Sender[]): void {
  const { expiresAt, hash, owner, raw } = parked;
  addBytes(ledger, key, parked, 1);
  ledger.set(key, packSender(parked) + varint(expiresAt) + sized(hash) + raw);
  ledger.set(locationKey(hash), key);
  if (repeaters.length > 0) ledger.set(repeatersKey(key), repeaters.map(packSender).join(""));
  ledger.records.setDeadline(PARKED, key, expiresAt, owner.id);
}

export function unpark(ledger: Ledger, key: ByteString): void {
  const parked = readParked(ledger, key);
  if (parked === undefined) return;
  addBytes(ledger, key, parked, -1);
  ledger.set(key, "");
  ledger.set(locationKey(parked.hash), "");
  ledger.set(repeatersKey(key), "");
  ledger.records.clearDeadline(PARKED, key, parked.expiresAt, parked.owner.id);
}

/** The later senders of a parked transaction. */
function repeatersOf(ledger: Ledger, key: ByteString): readonly Sender[] {
  const repeaters: Sender[] = [];
  for (const from = new Unpacker(ledger.get(repeatersKey(key))); !from.done; )
    repeaters.push({ author: from.varint() - 1, owner: unpackOwner(from) });
  return repeaters;
}

/** Otherwise a member or a user without steps could park the transactions of others first, and they would never run. */
export function addRepeater(ledger: Ledger, key: ByteString): void {
  const [sender, known] = [senderOf(ledger), [readParked(ledger, key)!, ...repeatersOf(ledger, key)]];
  if (known.some(({ author }) => author === sender.author) && known.some((each) => isSame(each, sender))) return;
  ledger.set(repeatersKey(key), ledger.get(repeatersKey(key)) + packSender(sender));
}

/** Parks a transaction again for the next user that has sent it. It keeps its place in the bytes of its member. */
function passOn(ledger: Ledger, key: ByteString, parked: Parked, repeaters: readonly Sender[]): void {
  const next = repeaters.find((each) => !isSame(each, parked));
  if (next === undefined) return;
  const { owner } = next;
  store(
    ledger,
    key,
    { ...parked, owner },
    repeaters.map((each) => (isSame(each, parked) ? { ...each, owner } : each)),
  );
  const sender = addressIn(key);
  if (isNext(ledger, key)) wake(ledger, sender, new Accounts(ledger).nonce(sender));
}

/** The user of the parked transaction was dropped. */
export function withdraw(ledger: Ledger, key: ByteString): void {
  const [parked, repeaters] = [readParked(ledger, key), repeatersOf(ledger, key)];
  unpark(ledger, key);
  if (parked !== undefined) passOn(ledger, key, parked, repeaters);
}

/** The keys of the bytes that are parked at the member: all of them, those of the account, and those of the user. */
function countersOf(key: ByteString, { author, owner }: Sender): readonly ByteString[] {
  const holders = ["", addressIn(key), ...(owner.id === NO_USER ? [] : [String(owner.id)])];
  return holders.map((holder) => parkedBytesKey(author, holder));
}

function addBytes(ledger: Ledger, key: ByteString, parked: Parked, sign: 1 | -1): void {
  for (const counter of countersOf(key, parked)) {
    const sum = Number(ledger.get(counter)) + sign * (OVERHEAD_BYTES + parked.raw.length);
    ledger.set(counter, sum === 0 ? "" : String(sum));
  }
}

/** Whether the parked transaction with this key has the next nonce of its sender. */
export function isNext(ledger: Ledger, key: ByteString): boolean {
  const sender = addressIn(key);
  return key === parkedKey(sender, new Accounts(ledger).nonce(sender));
}

/** If a transaction with this nonce is parked, it runs in the turn of its user. */
export function wake(ledger: Ledger, sender: Address, nonce: bigint): void {
  const parked = readParked(ledger, parkedKey(sender, nonce));
  if (parked !== undefined) ledger.records.setDeadline(READY, packHex(sender), ledger.context.time, parked.owner.id);
}

/**
 * The members that have sent the next parked transaction of a sender. None if the deadline belongs to another user than the
 * transaction.
 */
export function payersOfParked(ledger: Ledger, { id, owner }: Deadline): readonly number[] {
  const sender = hexOf(id);
  const key = parkedKey(sender, new Accounts(ledger).nonce(sender));
  const parked = readParked(ledger, key);
  return parked?.owner.id === owner ? [parked, ...repeatersOf(ledger, key)].map(({ author }) => author) : [];
}

/** Runs the next parked transaction of a sender, as its user. If that fails, the next user that has sent it gets a turn. */
export function runParked(ledger: Ledger, { id, owner }: Deadline): { readonly hasMore: boolean } | undefined {
  const { context, records } = ledger;
  const sender = hexOf(id);
  const nonce = new Accounts(ledger).nonce(sender);
  const key = parkedKey(sender, nonce);
  const parked = readParked(ledger, key);
  if (parked === undefined) return undefined;
  if (parked.owner.id !== owner) {
    records.setDeadline(READY, id, context.time, parked.owner.id);
    return undefined;
  }
  const repeaters = repeatersOf(ledger, key);
  unpark(ledger, key);
  if (context.callAs(parked.owner, ["ETH.SEND", parked.raw]).kind === "error") {
    passOn(ledger, key, parked, repeaters);
    return undefined;
  }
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

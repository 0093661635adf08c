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

/** The maximum distance between the nonce of a parked transaction and the next nonce of its sender. */
export const NONCES_AHEAD_MAX = 1024n;
/** The name of the kind of deadline with which the ledger schedules the running of a sender's parked transactions. */
export const READY = "ledger.ready";
/** The kind of the deadline that drops a parked transaction. The deadline's id is the key of the transaction. */
export const PARKED = "ledger.parked";
const PARKED_MS = 60_000;
const MEMBER_BYTES_MAX = 4 * 1024 * 1024;
const OVERHEAD_BYTES = 256;

/** The origin of a parked transaction: the member that proposed its command, and the Quorate user that submitted it. */
interface Sender {
  /**
   * The member whose block contained the command that submitted the transaction, or -1 if a hook submitted it. It is stored as
   * this number plus 1, so that the stored number is not negative.
   */
  readonly author: number;
  /** The user that submitted the parked transaction. The transaction later runs with this user's permissions and limits. */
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

/**
 * Parks a transaction until its sender's earlier nonces have run. It replaces a parked transaction with the same key, that is,
 * the same sender and nonce. The parked bytes count against a limit of the member that proposed the command, and the function
 * throws if too little of that limit is left.
 */
export function park(ledger: Ledger, key: ByteString, hash: ByteString, raw: ByteString): void {
  unpark(ledger, key);
  const parked = { ...senderOf(ledger), expiresAt: ledger.context.time + PARKED_MS, hash, raw };
  store(ledger, key, parked, []);
  // An account or a user must leave at least as many of the member's bytes free as it uses.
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

/** Returns the members and users that have sent a parked transaction again after it was parked. */
function repeatersOf(ledger: Ledger, key: ByteString): readonly Sender[] {
  const repeaters: Sender[] = [];
  for (const from = new Unpacker(ledger.get(repeatersKey(key))); !from.done;)
    repeaters.push({ author: from.varint() - 1, owner: unpackOwner(from) });
  return repeaters;
}

/**
 * Records the current member and user as further submitters of a transaction that is already parked. When a parked transaction
 * runs, it is charged to a member and a user that submitted it. If only the first submitters could be charged, a member or a user
 * that has used up its steps could block other people's transactions by submitting them first.
 */
export function addRepeater(ledger: Ledger, key: ByteString): void {
  const sender = senderOf(ledger);
  const known = [readParked(ledger, key)!, ...repeatersOf(ledger, key)];
  if (known.some(({ author }) => author === sender.author) && known.some((each) => isSame(each, sender))) return;
  ledger.set(repeatersKey(key), ledger.get(repeatersKey(key)) + packSender(sender));
}

/**
 * Parks a transaction under another user, when it can no longer stay parked under its current one. `repeaters` are the members
 * and users that have submitted the same transaction again, and the first other user among them takes it over. If there is none,
 * nothing happens. The transaction's bytes still count against the parking limit of the member that first submitted it.
 */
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

/**
 * Removes a parked transaction because the user that submitted it was deleted. If another user has also submitted the
 * transaction, it is parked again for that user.
 */
export function withdraw(ledger: Ledger, key: ByteString): void {
  const parked = readParked(ledger, key);
  const repeaters = repeatersOf(ledger, key);
  unpark(ledger, key);
  if (parked !== undefined) passOn(ledger, key, parked, repeaters);
}

/**
 * Returns the keys of the counters to which a parked transaction adds its size. All belong to the member that proposed the
 * transaction: one counts all its parked bytes, one those of the sending account, and one those of the user, if there is a user.
 */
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

/**
 * Schedules the sender's parked transaction with this nonce to run, if there is one. It runs as a deadline that belongs to the
 * user that submitted it.
 */
export function wake(ledger: Ledger, sender: Address, nonce: bigint): void {
  const parked = readParked(ledger, parkedKey(sender, nonce));
  if (parked !== undefined) ledger.records.setDeadline(READY, packHex(sender), ledger.context.time, parked.owner.id);
}

/**
 * Returns the members whose rate limits may be charged for a deadline that runs a sender's next parked transaction. These are the
 * members that have submitted the transaction. The list is empty if the deadline and the transaction belong to different users.
 */
export function payersOfParked(ledger: Ledger, { id, owner }: Deadline): readonly number[] {
  const sender = hexOf(id);
  const key = parkedKey(sender, new Accounts(ledger).nonce(sender));
  const parked = readParked(ledger, key);
  return parked?.owner.id === owner ? [parked, ...repeatersOf(ledger, key)].map(({ author }) => author) : [];
}

/**
 * Runs the next parked transaction of a sender, with the permissions of the Quorate user that submitted it. If the command fails,
 * and another user has submitted the same transaction, the transaction is parked again under that other user.
 */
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
  // The transaction has scheduled its successor for the next commit. This deadline runs the successor sooner.
  const next = readParked(ledger, parkedKey(sender, nonce + 1n));
  if (next?.owner.id !== owner) return undefined;
  records.clearDeadline(READY, id, context.time, owner);
  return { hasMore: true };
}

/** Returns the next nonce of a sender, counting the parked transactions that are about to run. */
export function pendingNonce(ledger: Ledger, sender: Address): bigint {
  let nonce = new Accounts(ledger).nonce(sender);
  while (ledger.get(parkedKey(sender, nonce)) !== "") nonce++;
  return nonce;
}

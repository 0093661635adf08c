// The records of panels and votes. The keys of the kinds `ENTRIES` and `DETAILS`:
//
//   w roster voter    weight of a voter, and the id of its user
//   d id b voter      ballot
//
//   c name            counter
//   r roster          number of the panels and votes that use a roster
//   d id a value      weight of the ballots with a value
//   d id q            the account that pays for a vote of a panel of the cluster
//   d id r            result and failure
import type { ByteString } from "../../base/byte-string.ts";
import { Unpacker, u48, varint } from "../../base/packing.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

const owned = (name: string): RecordKind => ({ name, hasOwners: true, isForTenants: true });

/** The kind of records for panels, keyed by name. */
export const PANELS: RecordKind = owned("votes.panel");
/**
 * The kind of records that hold each vote's settings and tally, keyed by the vote's id. Two further kinds have the same keys:
 * `MOTIONS` holds each vote's subject and attached commands, and `OPEN_POLLS` marks the open votes.
 */
export const POLLS: RecordKind = owned("votes.poll");
export const MOTIONS: RecordKind = owned("votes.motion");
export const OPEN_POLLS: RecordKind = owned("votes.open");
/**
 * The kind of records that hold one voter of a panel, or one ballot, each. The user that has written such a record owns it. If
 * that user is dropped, the record stays without an owner, because the votes of other users may still need it.
 */
export const ENTRIES: RecordKind = {
  ...owned("votes.entry"),
  discard: (context, key) => context.records(ENTRIES).put(key, context.records(ENTRIES).get(key)!),
};
export const DETAILS: RecordKind = { name: "votes", isForTenants: true };

export const rosterKey = (roster: number): ByteString => `r${u48(roster)}`;
export const votersPrefix = (roster: number): ByteString => `w${u48(roster)}`;
/** Returns the key prefix of the records that hold a vote's ballots, its tallies for each value, and its result. */
export const detailsPrefix = (id: number): ByteString => `d${u48(id)}`;
export const ballotsPrefix = (id: number): ByteString => `${detailsPrefix(id)}b`;
export const agreementKey = (id: number, value: ByteString): ByteString => `${detailsPrefix(id)}a${value}`;
export const accountKey = (id: number): ByteString => `${detailsPrefix(id)}q`;
export const outcomeKey = (id: number): ByteString => `${detailsPrefix(id)}r`;
export const counterKey = (name: string): ByteString => `c${name}`;

/** Decodes a record that holds one number. Returns 0 if the record is missing. */
export const numberIn = (record: ByteString | undefined): number =>
  record === undefined ? 0 : new Unpacker(record).varint();

/** Adds `amount` to the counter that is stored under `key`, and returns the sum. A counter that reaches 0 is deleted. */
export function addTo(context: KernelContext, key: ByteString, amount: number): number {
  const details = context.records(DETAILS);
  const sum = numberIn(details.get(key)) + amount;
  if (sum > 0) details.put(key, varint(sum));
  else details.delete(key);
  return sum;
}

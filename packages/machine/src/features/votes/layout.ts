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

/** By name. */
export const PANELS: RecordKind = owned("votes.panel");
/** By id: a vote with its tally, its subject and commands, and the mark of an open one. */
export const POLLS: RecordKind = owned("votes.poll");
export const MOTIONS: RecordKind = owned("votes.motion");
export const OPEN_POLLS: RecordKind = owned("votes.open");
/** The user that has written an entry owns it. The votes of other users may still need it after that user is dropped. */
export const ENTRIES: RecordKind = {
  ...owned("votes.entry"),
  discard: (context, key) => context.records(ENTRIES).put(key, context.records(ENTRIES).get(key)!),
};
export const DETAILS: RecordKind = { name: "votes", isForTenants: true };

export const rosterKey = (roster: number): ByteString => `r${u48(roster)}`;
export const votersPrefix = (roster: number): ByteString => `w${u48(roster)}`;
/** The records that grow with the ballots. */
export const detailsPrefix = (id: number): ByteString => `d${u48(id)}`;
export const ballotsPrefix = (id: number): ByteString => `${detailsPrefix(id)}b`;
export const agreementKey = (id: number, value: ByteString): ByteString => `${detailsPrefix(id)}a${value}`;
export const accountKey = (id: number): ByteString => `${detailsPrefix(id)}q`;
export const outcomeKey = (id: number): ByteString => `${detailsPrefix(id)}r`;
export const counterKey = (name: string): ByteString => `c${name}`;

/** The number in a record; 0 if it is missing. */
export const numberIn = (record: ByteString | undefined): number =>
  record === undefined ? 0 : new Unpacker(record).varint();

/** Adds to the number in a record, and returns the sum. A record with 0 is deleted. */
export function addTo(context: KernelContext, key: ByteString, amount: number): number {
  const details = context.records(DETAILS);
  const sum = numberIn(details.get(key)) + amount;
  if (sum > 0) details.put(key, varint(sum));
  else details.delete(key);
  return sum;
}

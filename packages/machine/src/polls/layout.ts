// The records of panels and votes. All their keys begin with `v`:
//
//   v c name            counter
//   v p name            panel
//   v r roster          number of the panels and votes that use a roster
//   v w roster voter    weight of a voter, and the id of its user
//   v h id              vote, with its tally
//   v m id              subject and commands of a vote
//   v o id              mark of an open vote
//   v d id b voter      ballot
//   v d id a value      weight of the ballots with a value
//   v d id q            the account that pays for a vote of a panel of the cluster
//   v d id r            result and failure
import type { ByteString } from "../bytes/byte-string.ts";
import { Unpacker, u48, varint } from "../bytes/packing.ts";
import type { State } from "../state/state.ts";

export const PANELS = "vp";
export const POLLS = "vh";
export const OPEN_POLLS = "vo";

export const rosterKey = (roster: number): ByteString => `vr${u48(roster)}`;
export const votersPrefix = (roster: number): ByteString => `vw${u48(roster)}`;
export const motionKey = (id: number): ByteString => `vm${u48(id)}`;
/** The records that grow with the ballots. */
export const detailsPrefix = (id: number): ByteString => `vd${u48(id)}`;
export const ballotsPrefix = (id: number): ByteString => `${detailsPrefix(id)}b`;
export const agreementKey = (id: number, value: ByteString): ByteString => `${detailsPrefix(id)}a${value}`;
export const accountKey = (id: number): ByteString => `${detailsPrefix(id)}q`;
export const outcomeKey = (id: number): ByteString => `${detailsPrefix(id)}r`;
export const counterKey = (name: string): ByteString => `vc${name}`;

/** The number in a record; 0 if it is missing. */
export const numberIn = (record: ByteString | undefined): number =>
  record === undefined ? 0 : new Unpacker(record).varint();

/** Adds to the number in a record, and returns the sum. A record with 0 is deleted. */
export function addTo({ scoped }: State, key: ByteString, amount: number): number {
  const sum = numberIn(scoped.get(key)) + amount;
  if (sum > 0) scoped.put(key, varint(sum));
  else scoped.delete(key);
  return sum;
}

// Panels: voters with weights, and the rules for changing them.
//
// The voters are a roster that never changes. Other voters make a new roster, and each vote keeps the roster with which it started.
// Every change gives the panel a revision that no panel has had before.

import { fromHex, isWeakKey } from "@quorate/core";
import { type Owner, packOwner, unpackOwner } from "../../access/owners.ts";
import { OPERATOR } from "../../access/principals.ts";
import { USER_NAME } from "../../access/users.ts";
import { NO_USER, type OwnerId } from "../../accounts/usage.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { errors, shown } from "../../base/errors.ts";
import { endOf } from "../../base/layout.ts";
import { packList, sized, Unpacker, varint } from "../../base/packing.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { pollErrors } from "./errors.ts";
import { addTo, counterKey, ENTRIES, numberIn, PANELS, rosterKey, votersPrefix } from "./layout.ts";
import { type Threshold, weightOf } from "./threshold.ts";

export const VOTERS_MAX = 1024;
export const WEIGHT_MAX = 1_000_000_000;
/** The name that stands for all users in the list of users that may open a panel's votes. */
export const ANY_OPENER = "*";

export interface Voter {
  /** A user name, or `key:` and an Ed25519 public key in hexadecimal. */
  readonly name: ByteString;
  readonly weight: number;
}

/**
 * An entry in a panel's list of voters, or of users that may open votes: the name, and the id that the user of that name had when
 * the list was made.
 */
type Listed = Pick<Owner, "id" | "name">;

/**
 * Whether `user` is the one that a panel lists as a voter, or as allowed to open votes. A later user of the same name is not. If
 * no user had the name when the list was made, the name alone counts.
 */
export const isListed = ({ owners }: KernelContext, listed: Listed, user: string): boolean =>
  listed.id === NO_USER ? listed.name === user : owners.is(listed, user);

/**
 * The permissions with which a panel's approved commands run, and the conditions for its votes: the least threshold, and the
 * users that may open them.
 */
export interface Grant {
  readonly threshold: Threshold;
  readonly openers: readonly Listed[];
  /**
   * The ACL rules that say which commands the panel's approved votes may run, in the same syntax as the rules of a user. The
   * permitted commands may access all keys and channels.
   */
  readonly rules: readonly ByteString[];
}

export interface Roster {
  readonly roster: number;
  readonly voters: number;
  /** The sum of the voters' weights. */
  readonly total: number;
}

export interface Panel extends Roster {
  readonly name: ByteString;
  readonly revision: number;
  readonly owner: Owner;
  /**
   * If set, the panel can be changed only by its own vote, which must have at least this threshold. The option `SELF` of
   * PANEL.SET sets it.
   */
  readonly self: Threshold | undefined;
  readonly grant: Grant | undefined;
}

/**
 * Whether a panel belongs to the cluster itself, like that of the operators. Users cannot create such a panel, and administrators
 * cannot change it.
 */
export const isSystemPanel = (name: ByteString): boolean => name.startsWith("system:");

/**
 * Returns the lowest threshold, as a weight of voters, that a vote must have to act with the panel's authority. A panel can have
 * two such powers, each with its own threshold: permissions to run commands, and the right to change itself by a vote (the option
 * `SELF`). The result is the higher threshold, or 0 if the panel has neither power.
 */
export function requiredWeight({ grant, self, total }: Pick<Panel, "grant" | "self" | "total">): number {
  const weight = (threshold: Threshold | undefined): number =>
    threshold === undefined ? 0 : weightOf(threshold, total);
  return Math.max(weight(self), weight(grant?.threshold));
}

export function readPanel(context: KernelContext, name: ByteString): Panel | undefined {
  const record = context.records(PANELS).get(name);
  return record === undefined ? undefined : unpackPanel(context, name, record);
}

export function existingPanel(context: KernelContext, name: ByteString): Panel {
  const panel = readPanel(context, name);
  if (panel === undefined) throw pollErrors.noPanel(shown(name));
  return panel;
}

export function listPanels(context: KernelContext, after: ByteString, limit: number): readonly ByteString[] {
  const page = context.records(PANELS).range({ from: `${after}\0`, to: undefined, limit });
  return page.map(([key]) => key);
}

/**
 * Creates or replaces a panel, and returns its new version number. Throws if a threshold of the panel is higher than the total
 * weight of its voters.
 */
export function writePanel(context: KernelContext, panel: Omit<Panel, "revision">): number {
  requiredWeight(panel);
  holdRoster(context, panel.roster);
  const before = readPanel(context, panel.name);
  if (before !== undefined) removePanel(context, before);
  const revision = addTo(context, counterKey("revision"), 1);
  context.records(PANELS).put(panel.name, packPanel({ ...panel, revision }), panel.owner.id);
  addTo(context, counterKey("panels"), 1);
  if (isSystemPanel(panel.name)) setOperatorKeys(context, votersOf(context, panel.roster));
  return revision;
}

export function removePanel(context: KernelContext, { name, roster }: Panel): void {
  context.records(PANELS).delete(name);
  addTo(context, counterKey("panels"), -1);
  releaseRoster(context, roster);
  if (isSystemPanel(name)) setOperatorKeys(context, []);
}

function setOperatorKeys({ guard, users }: KernelContext, voters: readonly Voter[]): void {
  guard.setTrust(OPERATOR, { keys: voters.map(({ name }) => name.slice("key:".length)), bindings: [] });
  users.touch();
}

export function createRoster(context: KernelContext, voters: readonly Voter[], owner: OwnerId): Roster {
  if (voters.length === 0 || voters.length > VOTERS_MAX) throw pollErrors.voterCount(VOTERS_MAX);
  const roster = addTo(context, counterKey("roster"), 1);
  let total = 0;
  for (const { name, weight } of voters) {
    if (!USER_NAME.test(name) && !/^key:[0-9a-f]{64}$/.test(name)) throw pollErrors.voterName(shown(name));
    if (!USER_NAME.test(name) && isWeakKey(fromHex(name.slice("key:".length)))) throw errors.weakKey();
    if (!Number.isInteger(weight) || weight < 1 || weight > WEIGHT_MAX) throw pollErrors.voterWeight(WEIGHT_MAX);
    if (weightIn(context, roster, name) > 0) throw pollErrors.voterTwice(name);
    context
      .records(ENTRIES)
      .put(votersPrefix(roster) + name, varint(weight) + varint(context.owners.idOf(name)), owner);
    total += weight;
  }
  return { roster, voters: voters.length, total };
}

export function holdRoster(context: KernelContext, roster: number): void {
  addTo(context, rosterKey(roster), 1);
}

export function releaseRoster(context: KernelContext, roster: number): void {
  if (addTo(context, rosterKey(roster), -1) === 0) context.records(ENTRIES).drop(votersPrefix(roster));
}

export function voterIn(context: KernelContext, roster: number, name: ByteString): (Voter & Listed) | undefined {
  const record = context.records(ENTRIES).get(votersPrefix(roster) + name);
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return { name, weight: from.varint(), id: from.varint() };
}

/** Returns the weight of a voter in the list of voters with the id `roster`; 0 if the list has no such voter. */
export const weightIn = (context: KernelContext, roster: number, voter: ByteString): number =>
  voterIn(context, roster, voter)?.weight ?? 0;

/** Returns the voters in the list with the id `roster`, in the order of their names. */
export function votersOf(context: KernelContext, roster: number): readonly Voter[] {
  const prefix = votersPrefix(roster);
  return context
    .records(ENTRIES)
    .range({ from: prefix, to: endOf(prefix), limit: VOTERS_MAX })
    .map(([key, record]) => ({ name: key.slice(prefix.length), weight: numberIn(record) }));
}

function packPanel({ revision, roster, voters, total, owner, self = "", grant }: Panel): ByteString {
  const head = [revision, roster, voters, total].map(varint).join("") + packOwner(owner) + sized(self);
  if (grant === undefined) return head;
  const openers = grant.openers.map(({ name, id }) => varint(id) + name);
  return head + sized(grant.threshold) + [openers, grant.rules].map(packList).join("");
}

function unpackPanel(context: KernelContext, name: ByteString, record: ByteString): Panel {
  const from = new Unpacker(record);
  const list = (): ByteString[] => {
    const items = from.list();
    context.budget.unpack(items.length);
    return items;
  };
  return {
    name,
    revision: from.varint(),
    roster: from.varint(),
    voters: from.varint(),
    total: from.varint(),
    owner: unpackOwner(from),
    self: from.sized() || undefined,
    grant: from.done ? undefined : { threshold: from.sized(), openers: list().map(unpackOpener), rules: list() },
  };
}

function unpackOpener(packed: ByteString): Listed {
  const from = new Unpacker(packed);
  return { id: from.varint(), name: from.rest() };
}

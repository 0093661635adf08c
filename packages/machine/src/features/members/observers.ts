// The rules for observers, which the commands about members apply. An observer changes no committee, so it begins no epoch.

import { type MemberNumber, OBSERVERS_MAX, type Observer } from "@quorate/core";
import type { ByteString } from "../../base/byte-string.ts";
import { type DeclaredErrors, declareErrors } from "../../base/command-error.ts";
import { shown } from "../../base/errors.ts";
import { presentObservers, type Roster } from "../../cluster/members.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

const WORDS = {
  observerTaken: "ERR '{0}' is an observer already; choose another name, or remove that observer",
  observerTooMany: "ERR a cluster has at most {0} observers; remove one first",
  observerTooManyFeeders: "ERR an observer has at most {0} feeders",
  observerNoFeeder: "ERR '{0}' cannot feed an observer; name an observer that has joined, and that the members feed",
} as const;

const errors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);

const FEEDERS_MAX = 4;
/**
 * The number of removed observers that stay in the membership data, marked as removed, so that they can still learn of their
 * removal.
 */
const REMOVED_MAX = 32;

export function checkNoObserver(roster: Roster, name: ByteString): void {
  if (presentObservers(roster).some((observer) => observer.name === name)) throw errors.observerTaken(name);
}

/**
 * Returns the numbers of the observers from which a new observer will get its commits (its feeders). `names` lists them,
 * separated by commas. Throws unless each feeder gets its own commits directly from the members, so that there are at most two
 * tiers of observers, and no cycle.
 */
export function feedersOf(roster: Roster, invited: number, names: ByteString | undefined): readonly MemberNumber[] {
  const observers = presentObservers(roster);
  if (observers.length + invited >= OBSERVERS_MAX) throw errors.observerTooMany(OBSERVERS_MAX);
  const list = names?.split(",", FEEDERS_MAX + 1) ?? [];
  if (list.length > FEEDERS_MAX) throw errors.observerTooManyFeeders(FEEDERS_MAX);
  const numbers = list.map((name) => {
    const feeder = observers.find((observer) => observer.name === name);
    if (feeder === undefined || feeder.feeders.length > 0) throw errors.observerNoFeeder(shown(name));
    return feeder.number;
  });
  return numbers.filter((number, at) => numbers.indexOf(number) === at);
}

/**
 * Removes an observer. Returns false if there is no such observer. Other observers that got their commits only from this one get
 * them from the members from now on.
 */
export function removeObserver({ index, members }: KernelContext, name: ByteString): boolean {
  const { invitations, observers } = members.roster;
  const present = presentObservers(members.roster);
  const removed = present.find((observer) => observer.name === name);
  if (removed === undefined) return false;
  const others = (feeders: Observer["feeders"]) => feeders.filter((number) => number !== removed.number);
  members.update({
    invitations: invitations.map((each) => (each.feeders ? { ...each, feeders: others(each.feeders) } : each)),
    observers: [
      ...present.filter((each) => each !== removed).map((each) => ({ ...each, feeders: others(each.feeders) })),
      ...observers.filter(({ removedAt }) => removedAt > 0).slice(1 - REMOVED_MAX),
      { ...removed, removedAt: index },
    ],
  });
  return true;
}

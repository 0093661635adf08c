// The members, learners and invitations as this replica knows them. It needs no quorum.
import type { JoiningReport, ObserverReport, StatusReport } from "@quorate/client/api";
import { type EpochMember, fromHex } from "@quorate/core";
import type { Reply } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import type { Situation } from "./member-plan.ts";
import { commandWords } from "./run-commands.ts";

export interface Roster extends Situation {
  readonly epoch: number;
  readonly joining: readonly JoiningReport[];
  readonly observers: readonly ObserverReport[];
  /** The numbers of the replicas that are connected to this replica, and its own number. */
  readonly up: ReadonlySet<number>;
}

/** The reply of `MEMBER.LIST`. */
interface Listed {
  readonly epoch: number;
  readonly crash: number;
  readonly byzantine: number;
  readonly window: number;
  readonly members: readonly (Omit<EpochMember, "publicKey" | "directory"> & { readonly key: string })[];
  readonly learners: readonly Pending[];
  readonly invitations: readonly Pending[];
  readonly observers: readonly (Omit<ObserverReport, "up"> & { readonly number: number })[];
}

interface Pending extends Pick<EpochMember, "name" | "number"> {
  readonly replaces: string | null;
  readonly spare: number;
  readonly address?: string;
  readonly expires?: number;
  readonly feeders?: readonly string[];
}

export function readRoster(replica: RunningReplica, status: StatusReport = replica.status()): Roster {
  const up = new Set(
    [...status.members, ...status.learners, ...status.spares, ...status.observers, ...status.feeders]
      .filter((one) => one.self || one.up)
      .map(numberOf),
  );
  if (replica.number !== undefined) up.add(replica.number);
  const recovering = status.members.filter(({ recovers, self }) => recovers || (self && status.mode !== "normal"));
  const { joining, ...epoch } = newest(replica, up);
  const failed = [...epoch.members.filter(({ number }) => !up.has(number)), ...recovering];
  const withTransfer = (one: JoiningReport): JoiningReport => {
    const transfer = [...status.learners, ...status.spares].find(({ name }) => name === one.name)?.transfer;
    return transfer === undefined ? one : { ...one, transfer };
  };
  return { ...epoch, joining: joining.map(withTransfer), up, failed: new Set(failed.map(numberOf)) };
}

/**
 * Returns the current members from the newer of two sources: the replicated state, or the epoch that this replica runs. Either
 * can be ahead. A change of the members appears in the state a moment before the replica starts the new epoch. But while a
 * replica is catching up, its state is older than its epoch.
 */
function newest(replica: RunningReplica, up: Roster["up"]): Omit<Roster, "failed" | "up"> {
  const outcome = replica.readStale(commandWords("MEMBER.LIST"));
  const listed = outcome.kind === "reply" ? (plain(outcome.reply) as Listed | null) : null;
  if (listed === null || listed.epoch < replica.epoch.epoch) return { ...replica.epoch, joining: [], observers: [] };
  const { byzantine, crash, epoch, invitations, learners, window } = listed;
  const members =
    epoch === replica.epoch.epoch
      ? replica.epoch.members
      : listed.members.map(({ key, ...member }) => ({ ...member, publicKey: fromHex(key), directory: "" }));
  const joining = [...learners, ...invitations].map(
    ({ address, expires, feeders, name, number, replaces, spare }): JoiningReport => {
      const role = expires === undefined ? "learner" : "invited";
      return {
        name,
        role,
        isObserver: feeders !== undefined,
        replaces,
        spareAfterMs: spare || null,
        up: up.has(number),
        address: address ?? null,
        expiresAt: expires ?? null,
      };
    },
  );
  const observers = listed.observers.map(({ address, feeders, name, number }) => ({
    name,
    feeders,
    up: up.has(number),
    address,
  }));
  return { epoch, fault: { crash, byzantine }, window, observers, members, joining };
}

const numberOf = ({ number }: { readonly number: number }): number => number;

function plain(reply: Reply): unknown {
  if (reply.kind === "map") return Object.fromEntries(reply.entries.map((entry) => entry.map(plain)));
  if (reply.kind === "array") return reply.items.map(plain);
  if (reply.kind === "integer") return Number(reply.value);
  return reply.kind === "bulk" ? reply.value : null;
}

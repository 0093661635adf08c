// A replica's place in the cluster (its epoch, role and peers), and the part of it that the transport needs.
import { type CommitIndex, ConfigurationError, equalBytes, firstEpoch, type Genesis } from "@quorate/core";
import type { Supervisor } from "@quorate/engine";
import type { LinkPeer } from "../transport/transport.ts";

export type Place = Pick<Supervisor, "epoch" | "peers" | "role" | "self">;

/** Returns the epoch and role that a replica assumes from the genesis alone, before it has read its data. It has no peers yet. */
export function firstPlace(genesis: Genesis, publicKey: Uint8Array): Place {
  const epoch = firstEpoch(genesis);
  const self = epoch.members.find((member) => equalBytes(member.publicKey, publicKey));
  return { epoch, self, role: self === undefined ? "learner" : "member", peers: [] };
}

export function checkName(name: string, { self }: Place): void {
  if (self === undefined || self.name === name) return;
  throw new ConfigurationError(`the key belongs to ${self.name}, not to ${name}`, [
    `name the member ${self.name}`,
    `use the key of ${name}`,
  ]);
}

/**
 * Returns the peers for the transport, each with whether this replica should dial it. A removed member has usually shut down. It
 * is dialed only until this replica has applied all commits of the earlier epochs, because it may be needed as a source of these
 * commits. An observer is not dialed, because it dials its sources itself.
 */
export function linkPeers({ epoch, peers }: Place, applied: CommitIndex): readonly LinkPeer[] {
  return peers.map((peer) => ({
    ...peer,
    isDialed: peer.role === "leaving" ? applied < epoch.start : peer.role !== "observer",
  }));
}

// Where a replica stands among the members, and what its links need to know of that.
import { type CommitIndex, ConfigurationError, equalBytes, firstEpoch, type Genesis } from "@quorate/core";
import type { Supervisor } from "@quorate/engine";
import type { LinkPeer } from "../transport/transport.ts";

export type Place = Pick<Supervisor, "epoch" | "peers" | "role" | "self">;

/** What a replica knows before it has read its data. */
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

/** A removed member is usually gone. It is dialed only while this replica may need its state. An observer dials its sources. */
export function linkPeers({ epoch, peers }: Place, applied: CommitIndex): readonly LinkPeer[] {
  return peers.map((peer) => ({
    ...peer,
    isDialed: peer.role === "leaving" ? applied < epoch.start : peer.role !== "observer",
  }));
}

// Rosters for tests in which the numbers of the members are their positions.
import { type KeyPair, makeKeyPair } from "../../src/crypto/keys.ts";
import { createMemoryHub, type MemoryHub, type MemoryHubOptions } from "../../src/transport/memory-hub.ts";
import type { Roster } from "../../src/transport/transport.ts";

export function rosterOf(keys: readonly KeyPair[], self: number): Roster {
  const all = keys.map(({ publicKey }, number) => {
    return { number, name: `r${number + 1}`, publicKey, address: "", role: "member" as const, isDialed: true };
  });
  const peers = all.filter(({ number }) => number !== self);
  return { name: `r${self + 1}`, number: self, role: "member", privateKey: keys[self]!.privateKey, peers };
}

/**
 * Creates an in-memory network for transports (a hub), with a key pair for each member. Each transport that the hub creates
 * already has the other members as its peers.
 */
export function hubOf(members: number, options: MemoryHubOptions): MemoryHub & { readonly keys: readonly KeyPair[] } {
  const keys = Array.from({ length: members }, makeKeyPair);
  const hub = createMemoryHub(options);
  const create = hub.transport.bind(hub);
  return Object.assign(hub, {
    keys,
    transport(place: number) {
      const transport = create(place);
      transport.setPeers(rosterOf(keys, place));
      return transport;
    },
  });
}

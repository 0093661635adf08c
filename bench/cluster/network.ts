// The networks of a run: loopback, or a network namespace for each member, whose links can be cut.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import type { RegionName } from "@quorate/core";
import type { Address } from "@quorate/server";
import { freePorts } from "@quorate/test-kit";

export interface MemberAddresses {
  readonly redis: Address;
  readonly http: Address;
  readonly peer: Address;
}

/**
 * The directions in which a member's links are cut: both directions, only the traffic that it sends, or only the traffic that it
 * receives.
 */
export type Cut = "both ways" | "sending" | "receiving";

export interface Network {
  readonly members: readonly MemberAddresses[];
  /** The region of each member, if the links have the delays of regions. */
  readonly regions?: readonly RegionName[];
  /** The additional flags of `quorate start` that a replica needs in this network. */
  readonly flags: readonly string[];
  /**
   * Returns a command line that runs `command` in the network namespace of the member `index`, if it has one. `atClients` does
   * the same for the namespace of the clients.
   */
  atReplica(index: number, command: readonly string[]): readonly string[];
  atClients(command: readonly string[]): readonly string[];
  /** The functions that cut and restore a member's links. Undefined if this network cannot cut links. */
  readonly links?: {
    cut(index: number, direction: Cut): void;
    heal(index: number, direction: Cut): void;
    /** Cuts only the link between two members, in both directions. Returns the function that restores it. */
    cutBetween(one: number, other: number): () => void;
  };
  /** Removes the network. It is safe to call this twice. */
  remove(): void;
}

export async function onLoopback(replicas: number): Promise<Network> {
  const ports = await freePorts(3 * replicas);
  const at = (index: number): Address => ({ host: "127.0.0.1", port: ports[index]! });
  return {
    members: Array.from({ length: replicas }, (_, index) => {
      return { redis: at(3 * index), http: at(3 * index + 1), peer: at(3 * index + 2) };
    }),
    flags: [],
    atReplica: (_, command) => command,
    atClients: (command) => command,
    remove() {},
  };
}

const SUBNET = "10.213.77";
const UNUSED_MAC = "02:00:00:00:00:01";
const PREFIX = "quorate-";

/** Returns the name of the namespace of a member, or of another owner. */
export const namespaceOf = (owner: string | number): string => `${PREFIX}${process.pid}-${owner}`;

/** Returns the reason why network namespaces are unavailable on this machine, or undefined if they work. */
export function namespacesProblem(): string | undefined {
  if (process.platform !== "linux") return "network namespaces need Linux";
  if (process.getuid?.() !== 0) return "network namespaces need root";
  const probe = `${PREFIX}${process.pid}-probe`;
  try {
    ip("netns", "add", probe);
    ip("-n", probe, "link", "add", "cable", "type", "bridge");
    ip("netns", "del", probe);
    return undefined;
  } catch (error) {
    try {
      ip("netns", "del", probe);
    } catch {
      // The namespace was not created.
    }
    const reason = error instanceof Error ? error.message.split("\n")[0] : String(error);
    return `this machine cannot create network namespaces: ${reason}`;
  }
}

/**
 * Creates a Linux network namespace for each member, and one for the clients with a bridge that connects all namespaces. The
 * network of the host itself stays unchanged. A cut in one direction affects only the links between members, so clients still
 * reach the member. A cut in both directions also disconnects its clients.
 */
export function inNamespaces(replicas: number): Network {
  removeAbandoned();
  const hub = namespaceOf("hub");
  const created: string[] = [];
  const host = (index: number): string => `${SUBNET}.${index + 1}`;
  const all = Array.from({ length: replicas }, (_, index) => index);
  const remove = (): void => {
    for (const name of created.splice(0)) ip("netns", "del", name);
  };
  const create = (name: string): void => {
    ip("netns", "add", name);
    created.push(name);
    ip("-n", name, "link", "set", "lo", "up");
  };
  process.once("exit", remove);
  try {
    create(hub);
    ip("-n", hub, "link", "add", "bridge", "type", "bridge");
    ip("-n", hub, "addr", "add", `${SUBNET}.254/24`, "dev", "bridge");
    ip("-n", hub, "link", "set", "bridge", "up");
    for (const index of all) {
      const name = namespaceOf(index);
      create(name);
      ip("-n", hub, "link", "add", `port${index}`, "type", "veth", "peer", "name", "cable", "netns", name);
      ip("-n", hub, "link", "set", `port${index}`, "master", "bridge", "up");
      ip("-n", name, "addr", "add", `${host(index)}/24`, "dev", "cable");
      ip("-n", name, "link", "set", "cable", "up");
    }
  } catch (error) {
    remove();
    throw error;
  }
  const at = (index: number, port: number): Address => ({ host: host(index), port });
  /** Returns the pairs of sender and receiver whose traffic a one-way cut of this member drops. */
  const cutPairs = (index: number, direction: Cut): readonly (readonly [number, number])[] => {
    const others = all.filter((other) => other !== index);
    return direction === "sending" ? others.map((other) => [index, other]) : others.map((other) => [other, index]);
  };
  // A wrong hardware address cuts one direction only.
  const drop = (from: number, to: number): string =>
    ip("-n", namespaceOf(from), "neigh", "replace", host(to), "lladdr", UNUSED_MAC, "nud", "permanent", "dev", "cable");
  const deliver = (from: number, to: number): string =>
    ip("-n", namespaceOf(from), "neigh", "del", host(to), "dev", "cable");
  return {
    members: all.map((index) => ({ redis: at(index, 7_001), http: at(index, 8_001), peer: at(index, 9_001) })),
    flags: ["--insecure"],
    atReplica: (index, command) => ["ip", "netns", "exec", namespaceOf(index), ...command],
    atClients: (command) => ["ip", "netns", "exec", hub, ...command],
    links: {
      cut(index, direction) {
        if (direction === "both ways") ip("-n", hub, "link", "set", `port${index}`, "down");
        else for (const pair of cutPairs(index, direction)) drop(...pair);
      },
      heal(index, direction) {
        if (direction === "both ways") ip("-n", hub, "link", "set", `port${index}`, "up");
        else for (const pair of cutPairs(index, direction)) deliver(...pair);
      },
      cutBetween(one, other) {
        drop(one, other);
        drop(other, one);
        return () => {
          deliver(one, other);
          deliver(other, one);
        };
      },
    },
    remove() {
      process.off("exit", remove);
      remove();
    },
  };
}

/** Removes the network namespaces that were left behind by benchmark processes that were killed. */
function removeAbandoned(): void {
  for (const line of ip("netns", "list").split("\n")) {
    const [, name, pid] = /^(quorate-(\d+)-\w+)/.exec(line) ?? [];
    if (name !== undefined && !existsSync(`/proc/${pid}`)) ip("netns", "del", name);
  }
}

export function ip(...args: readonly string[]): string {
  return execFileSync("ip", args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
}

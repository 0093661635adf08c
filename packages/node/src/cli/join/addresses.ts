// Finds the addresses of a new member.
import { createSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { createServer, isIPv6, type Server } from "node:net";
import { type Address, isLoopback, printAddress } from "@quorate/server";
import { localServers } from "../../config/new-cluster.ts";
import { PEER_PORT, PortError } from "../local/cluster-files.ts";

const PLACES_TRIED = 200;
const PORT_MAX = 65_535;

/** Returns the local IP address from which this machine reaches the given address. No packet is sent to it. */
export async function localHostFor({ host, port }: Address): Promise<string> {
  const { address, family } = await lookup(host);
  const socket = createSocket(family === 6 ? "udp6" : "udp4");
  try {
    socket.connect(port, address);
    await once(socket, "connect");
    return socket.address().address;
  } finally {
    socket.close();
  }
}

/**
 * Returns the address on which a new replica listens for its peers, given the address at which they reach it. A loopback address
 * stays as it is. Any other host becomes all interfaces, because the replica's host name may not resolve on its own computer.
 * That is safe, because peers must authenticate with their keys.
 */
export function listenFor({ host, port }: Address): Address {
  return { host: isLoopback(host) ? host : isIPv6(host) ? "::" : "0.0.0.0", port };
}

/** Ports that this process occupies until its replica starts, so that a second `join` on the machine takes other ones. */
export class HeldPorts {
  readonly #servers: Server[] = [];

  /**
   * Finds free ports for a new replica, and keeps them bound. Each port of a replica is a fixed base port plus the replica's
   * offset, and the method returns that offset.
   *
   * It takes the first free offset above those of the members that run on this host; `members` has the addresses of all members.
   * Lower offsets are skipped even if their ports are free, because they may belong to a stopped member.
   */
  async holdPlace(host: string, members: readonly Address[]): Promise<number> {
    const isHere = (other: Address): boolean => other.host === host || (isLoopback(other.host) && isLoopback(host));
    const first = Math.max(0, ...members.filter(isHere).map(({ port }) => port - PEER_PORT)) + 1;
    for (let place = first; place < first + PLACES_TRIED && PEER_PORT + place <= PORT_MAX; place++) {
      const addresses = [listenFor({ host, port: PEER_PORT + place }), ...Object.values(localServers(place))];
      if ((await this.#tryToHold(addresses)) === undefined) return place;
    }
    return first;
  }

  /**
   * Releases the ports that this object keeps bound, and binds these addresses instead. Throws a `PortError` if one of them is
   * not available.
   */
  async hold(addresses: readonly Address[]): Promise<void> {
    const problem = await this.#tryToHold(addresses);
    if (problem !== undefined)
      throw new PortError(`cannot listen on ${problem}; free the address, or choose another one with a flag`);
  }

  async release(): Promise<void> {
    await Promise.all(this.#servers.splice(0).map((server) => once(server.close(), "close")));
  }

  async #tryToHold(addresses: readonly Address[]): Promise<string | undefined> {
    await this.release();
    for (const address of addresses) {
      const server = createServer((socket) => socket.destroy()).listen({ ...address, exclusive: true });
      try {
        await once(server, "listening");
        this.#servers.push(server);
      } catch (error) {
        return `${printAddress(address)} (${(error as NodeJS.ErrnoException).code})`;
      }
    }
    return undefined;
  }
}

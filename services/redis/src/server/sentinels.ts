// What a replica knows as a sentinel: the addresses of the other replicas, and the master of each client.
//
// Any replica can be a master. But Redisson asks a random sentinel every second, and moves its connections if the answer differs.
// So a replica names itself only if no other one is already the master for the client's host. A client has reached its master at
// the named address before, so that address needs no configuration.
//
// If members may be Byzantine, a replica never sends its clients to another one.
import { networkInterfaces } from "node:os";
import type { AuthorIndex } from "@quorate/core";
import { type ByteString, copyOf } from "@quorate/machine";
import { type Address, hostTestOf, parseAddress, type RunningReplica, type ServerTls } from "@quorate/server";
import { z } from "zod";
import { SERVICE } from "./name.ts";
import type { ClientView } from "./server-command.ts";

/**
 * How long a replica remembers which replica was named as the master to the Redis Sentinel clients on one host. Any replica can
 * be the master, but the clients of a host must keep getting the same answer. The time is counted from the last time that a
 * client on that host asked any replica for the master.
 */
const KEPT_MS = 60_000;
const HOSTS_MAX = 10_000;
/**
 * The maximum number of client hosts for which this replica at the same time asks the other replicas whether one of them already
 * acts as the Sentinel master for that host. For further hosts, the replica chooses the master without asking.
 */
const REQUESTS_MAX = 256;
const NAME_BYTES_MAX = 128;

const addressSchema = z.object({ host: z.string().regex(/^[!-~]{1,255}$/), port: z.int() });
const requestSchema = z.object({ masterOf: z.string() });
const answerSchema = z.object({ name: z.string(), address: addressSchema, asMaster: addressSchema.optional() });

interface Answer {
  readonly name: string;
  readonly address: Address;
  /**
   * The address under which the answering replica acts as the Sentinel master for the clients on the requested host. Undefined if
   * it is not their master.
   */
  readonly asMaster?: Address | undefined;
}

export interface Sentinel extends Answer {
  readonly member: AuthorIndex;
}

export class Sentinels {
  readonly #replica: RunningReplica;
  readonly #advertised: Address | undefined;
  /**
   * The clients for which this replica acts as the Sentinel master, grouped by host. Each key consists of the clients' host and
   * the master name that they have asked for. The value has the address that this replica has reported to them, and the time of
   * their last request. The entries are in the order of that time, oldest first.
   */
  readonly #hosts = new Map<string, { readonly address: Address; readonly askedAt: number }>();
  readonly #requests = new Map<string, Promise<readonly Sentinel[]>>();
  /** Tests whether the server's certificate covers a host name. Without TLS, every host passes, because clients accept any host. */
  #isCertified: (host: string) => boolean = () => true;
  /** The address on which the server listens. */
  listen: Address = { host: "", port: 0 };

  constructor(replica: RunningReplica, advertised: Address | undefined) {
    this.#replica = replica;
    this.#advertised = advertised;
  }

  /** Returns the address of this replica that is reported to a Sentinel client. */
  addressFor({ localAddress }: ClientView): Address {
    return this.#advertised ?? this.#certified(parseAddress(localAddress) ?? this.listen);
  }

  useCertificate(tls: ServerTls): void {
    this.#isCertified = hostTestOf(tls);
  }

  /**
   * Returns an address of this replica for clients. A client refuses a host that the server's TLS certificate does not cover. So
   * if the certificate does not cover the host of `address`, but covers the host by which the members know this replica, the
   * result has that host instead. Otherwise the result is `address`.
   */
  #certified(address: Address): Address {
    if (this.#isCertified(address.host)) return address;
    const replica = this.#replica;
    const self = replica.epoch.members.find(({ number }) => number === replica.number);
    const host = self && replica.addressOf(self)?.host;
    return host !== undefined && this.#isCertified(host) ? { host, port: address.port } : address;
  }

  /** Returns the other replicas that are currently connected and run a Redis server. */
  others(): Promise<readonly Sentinel[]> {
    return this.#ask("");
  }

  /**
   * Chooses the replica that a Sentinel client should use as its master. Returns its address, and whether it is this replica.
   * Returns undefined if this replica is not ready to serve clients.
   */
  async masterFor(client: ClientView, name: ByteString): Promise<{ address: Address; isOwn: boolean } | undefined> {
    const host = `${parseAddress(client.address)?.host} ${copyOf(name.slice(0, NAME_BYTES_MAX))}`;
    const other = (await this.#ask(host)).find(({ asMaster }) => asMaster !== undefined);
    if (!this.#replica.ready().ready) return undefined;
    const own = this.#renew(host);
    // If several replicas named themselves at the same time, the member with the lowest number stays the master.
    if (other !== undefined && (own === undefined || other.member < this.#replica.number!)) {
      this.#hosts.delete(host);
      return { address: other.asMaster!, isOwn: false };
    }
    const address = this.addressFor(client);
    this.#remember(host, address);
    return { address, isOwn: true };
  }

  /** Makes this replica stop acting as the Sentinel master for any client. */
  resign(): void {
    this.#hosts.clear();
  }

  /**
   * Answers another replica that asks for this replica's address, and whether it is the Sentinel master for a client host.
   * Returns undefined if the request is of another kind, or if members may be Byzantine.
   */
  answer(body: unknown): Answer | undefined {
    const request = this.#trustsMembers ? requestSchema.safeParse(body).data : undefined;
    if (request === undefined) return undefined;
    const asMaster = this.#replica.ready().ready ? this.#renew(request.masterOf) : undefined;
    return { name: this.#replica.name, address: this.#advertised ?? this.#certified(reachable(this.listen)), asMaster };
  }

  get #trustsMembers(): boolean {
    return this.#replica.epoch.fault.byzantine === 0;
  }

  #renew(host: string): Address | undefined {
    const known = this.#hosts.get(host);
    if (known === undefined || performance.now() - known.askedAt > KEPT_MS) return undefined;
    this.#remember(host, known.address);
    return known.address;
  }

  #remember(host: string, address: Address): void {
    this.#hosts.delete(host);
    this.#hosts.set(host, { address, askedAt: performance.now() });
    if (this.#hosts.size > HOSTS_MAX) this.#hosts.delete(this.#hosts.keys().next().value!);
  }

  /**
   * Asks the connected replicas for their addresses, and whether they act as the Sentinel master for the clients on `host`.
   * Concurrent calls for the same host share the requests.
   */
  #ask(host: string): Promise<readonly Sentinel[]> {
    let answers = this.#requests.get(host);
    if (answers !== undefined) return answers;
    if (!this.#trustsMembers || (host !== "" && this.#requests.size >= REQUESTS_MAX)) return Promise.resolve([]);
    answers = this.#askAll(host).finally(() => this.#requests.delete(host));
    this.#requests.set(host, answers);
    return answers;
  }

  async #askAll(masterOf: string): Promise<readonly Sentinel[]> {
    const { peers } = this.#replica;
    const answers = peers.linked.map(async (member) => {
      const answer = answerSchema.safeParse(await peers.request(SERVICE, member, { masterOf })).data;
      return answer === undefined ? [] : [{ ...answer, member }];
    });
    return (await Promise.all(answers)).flat();
  }
}

/**
 * Returns a listen address that other machines can reach. For a server that listens on all interfaces, that is the first external
 * IPv4 address.
 */
function reachable({ host, port }: Address): Address {
  if (host !== "0.0.0.0" && host !== "::") return { host, port };
  const external = Object.values(networkInterfaces())
    .flat()
    .find((each) => each?.family === "IPv4" && !each.internal);
  return { host: external?.address ?? "127.0.0.1", port };
}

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

/** A replica stays the master of a host until no sentinel was asked for so long. */
const KEPT_MS = 60_000;
const HOSTS_MAX = 10_000;
/** Above this number of open requests, a replica answers without the others. */
const REQUESTS_MAX = 256;
const NAME_BYTES_MAX = 128;

const addressSchema = z.object({ host: z.string().regex(/^[!-~]{1,255}$/), port: z.int() });
const requestSchema = z.object({ masterOf: z.string() });
const answerSchema = z.object({ name: z.string(), address: addressSchema, asMaster: addressSchema.optional() });

interface Answer {
  readonly name: string;
  readonly address: Address;
  /** Set if the replica is the master of the host in the request. */
  readonly asMaster?: Address | undefined;
}

export interface Sentinel extends Answer {
  readonly member: AuthorIndex;
}

export class Sentinels {
  readonly #replica: RunningReplica;
  readonly #advertised: Address | undefined;
  /** The hosts whose master this replica is, with the name that they asked for. The one that asked longest ago is first. */
  readonly #hosts = new Map<string, { readonly address: Address; readonly askedAt: number }>();
  readonly #requests = new Map<string, Promise<readonly Sentinel[]>>();
  /** Whether the certificate of the server has a host. Without TLS, clients accept each host. */
  #isCertified: (host: string) => boolean = () => true;
  /** Where the server listens. */
  listen: Address = { host: "", port: 0 };

  constructor(replica: RunningReplica, advertised: Address | undefined) {
    this.#replica = replica;
    this.#advertised = advertised;
  }

  /** The address of this replica for a client. */
  addressFor({ localAddress }: ClientView): Address {
    return this.#advertised ?? this.#certified(parseAddress(localAddress) ?? this.listen);
  }

  useCertificate(tls: ServerTls): void {
    this.#isCertified = hostTestOf(tls);
  }

  /** A client refuses an address that the certificate lacks. It then gets the host by which the members know this replica. */
  #certified(address: Address): Address {
    if (this.#isCertified(address.host)) return address;
    const replica = this.#replica;
    const self = replica.epoch.members.find(({ number }) => number === replica.number);
    const host = self && replica.addressOf(self)?.host;
    return host !== undefined && this.#isCertified(host) ? { host, port: address.port } : address;
  }

  /** The other replicas that have a link and a Redis server now. */
  others(): Promise<readonly Sentinel[]> {
    return this.#ask("");
  }

  /** Undefined if this replica cannot serve. */
  async masterFor(client: ClientView, name: ByteString): Promise<{ address: Address; isOwn: boolean } | undefined> {
    const host = `${parseAddress(client.address)?.host} ${copyOf(name.slice(0, NAME_BYTES_MAX))}`;
    const other = (await this.#ask(host)).find(({ asMaster }) => asMaster !== undefined);
    if (!this.#replica.ready().ready) return undefined;
    const own = this.#renew(host);
    // If several replicas named themselves at the same time, the first member stays.
    if (other !== undefined && (own === undefined || other.member < this.#replica.number!)) {
      this.#hosts.delete(host);
      return { address: other.asMaster!, isOwn: false };
    }
    const address = this.addressFor(client);
    this.#remember(host, address);
    return { address, isOwn: true };
  }

  /** This replica is no longer the master of any host. */
  resign(): void {
    this.#hosts.clear();
  }

  /** Undefined if the request of another replica is not for a sentinel, or not allowed. */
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

  /** Clients with the same question share the requests. */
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

/** A server that listens on all interfaces names the first IPv4 address that other machines can reach. */
function reachable({ host, port }: Address): Address {
  if (host !== "0.0.0.0" && host !== "::") return { host, port };
  const external = Object.values(networkInterfaces())
    .flat()
    .find((each) => each?.family === "IPv4" && !each.internal);
  return { host: external?.address ?? "127.0.0.1", port };
}

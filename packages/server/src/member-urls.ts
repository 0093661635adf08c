// The URLs of one server on all members. A replica asks each other member once for each link.
//
// Clients send their credentials to these URLs. So a URL must have the scheme of this server, and a user gets only the URLs of members
// that may learn its secret. If members may be Byzantine, a member may name only its own host.
import type { EpochMember, MemberNumber } from "@quorate/core";
import { z } from "zod";
import { trustedMembers } from "./access/signed-command-mode.ts";
import { type Address, isLoopback, parseAddress, printAddress } from "./address.ts";
import type { RunningReplica } from "./running-replica.ts";

const urlSchema = z.string().regex(/^https?:\/\/[\w.:[\]-]{1,300}$/);

export interface MemberUrlsOptions {
  readonly replica: RunningReplica;
  /** The name of the service whose server URLs are exchanged between the members. It identifies the requests for these URLs. */
  readonly service: string;
  readonly scheme: "http" | "https";
  /** The first name in the server's `hosts` setting, if any. */
  readonly hostName: string | undefined;
  readonly others: ReadonlyMap<string, Address>;
}

export class MemberUrls {
  readonly #options: MemberUrlsOptions;
  /**
   * The URL that each member has last reported. `isCurrent` becomes false when the link to that member goes down, so that the
   * member is asked again.
   */
  readonly #answers = new Map<MemberNumber, { readonly url: Promise<string | undefined>; isCurrent: boolean }>();
  #listen: Address | undefined;
  #close: (() => void) | undefined;

  constructor(options: MemberUrlsOptions) {
    this.#options = options;
  }

  open(listen: Address): void {
    this.#listen = listen;
    const { replica, service } = this.#options;
    this.#close = replica.peers.serve(service, {
      // Ask as soon as the link is up. Later, the member may hang, and a client would wait for its answer.
      up: (member) => void this.#ask(member),
      down: (member) => {
        const answer = this.#answers.get(member);
        if (replica.epoch.members.every(({ number }) => number !== member)) this.#answers.delete(member);
        else if (answer !== undefined) answer.isCurrent = false;
      },
      answer: () => this.#own(),
    });
  }

  close(): void {
    this.#close?.();
  }

  /**
   * Returns the URL at which `member` offers the same service as this server, so that a client of `user` can be sent there.
   * Returns undefined if the member has no such server that is reachable from here, or has not reported its URL. In
   * signed-command mode, it also returns undefined if `user` has no signing key and is not bound to that member, because the
   * client would reveal its password or token to the member.
   */
  async of(member: EpochMember, user: string): Promise<string | undefined> {
    const { others, replica, scheme } = this.#options;
    if (trustedMembers(replica, user)?.includes(member.name) === false) return undefined;
    const configured = others.get(member.name);
    if (configured !== undefined) return `${scheme}://${printAddress(configured)}`;
    if (member.number === replica.number) return this.#own();
    const url = await this.#ask(member.number);
    if (url?.startsWith(`${scheme}://`) !== true) return undefined;
    const host = parseAddress(url.split("//")[1]!)?.host ?? "";
    const peerHost = replica.addressOf(member)?.host ?? "localhost";
    // A server on the loopback interface of another machine is not reachable from here.
    if (isLoopback(host)) return isLoopback(peerHost) ? url : undefined;
    return replica.epoch.fault.byzantine === 0 || host === peerHost ? url : undefined;
  }

  #own(): string | undefined {
    const { hostName, replica, scheme } = this.#options;
    if (this.#listen === undefined) return undefined;
    const { host: bound, port } = this.#listen;
    const self = replica.epoch.members.find(({ number }) => number === replica.number);
    const address = bound === "0.0.0.0" || bound === "::" ? self && replica.addressOf(self)?.host : bound;
    const host = isLoopback(bound) ? bound : (hostName ?? address);
    return host && `${scheme}://${printAddress({ host, port })}`;
  }

  #ask(member: MemberNumber): Promise<string | undefined> | undefined {
    const { peers } = this.#options.replica;
    const known = this.#answers.get(member);
    if (known?.isCurrent === true || !peers.linked.includes(member)) return known?.url;
    const url = peers.request(this.#options.service, member, null).then((body) => {
      const { data } = urlSchema.safeParse(body);
      if (data === undefined) answer.isCurrent = false;
      return data;
    });
    const answer = { url, isCurrent: true };
    this.#answers.set(member, answer);
    return url;
  }
}

// Decides by its Host and Origin whether an HTTP request may use this replica.
//
// A browser runs pages of any site, and can reach a replica at 127.0.0.1. So a server checks, before it reads a request:
// - Host must be a name of this replica. Otherwise a site could let its own name resolve to 127.0.0.1.
// - Origin must be the replica's own or a configured one.
import type { IncomingHttpHeaders } from "node:http";
import { isIPv4 } from "node:net";

export interface SiteRefusal {
  readonly code: "MISDIRECTED" | "CROSSORIGIN";
  readonly message: string;
}

export interface SiteGuardOptions {
  /**
   * The name of the service. The error messages for refused requests use it to name the setting to change, such as `NAME.hosts`.
   */
  readonly service: string;
  /** The address on which the server listens. */
  readonly host: string;
  /** Further host names of this replica, such as `db.example.com`. */
  readonly hosts: readonly string[];
  /** The allowed origins of web pages, such as `https://app.example.com`. Undefined if the service has no such setting. */
  readonly origins?: readonly string[];
}

export class SiteGuard {
  readonly #options: SiteGuardOptions;
  readonly #hosts: ReadonlySet<string>;
  readonly #origins: ReadonlySet<string>;

  constructor(options: SiteGuardOptions) {
    const { host, hosts, origins = [] } = (this.#options = options);
    this.#hosts = new Set([host, ...hosts].map((name) => nameOf(name) ?? name.toLowerCase()));
    this.#origins = new Set(origins.map((origin) => origin.toLowerCase().replace(/\/$/, "")));
  }

  refusal(headers: IncomingHttpHeaders, localAddress: string | undefined): SiteRefusal | undefined {
    const { host, origin } = headers;
    const { origins, service } = this.#options;
    // Browsers always send Host. Load balancers may check the health with HTTP/1.0 and without it.
    if (host === undefined) return undefined;
    if (!this.#isOwnHost(host, localAddress)) {
      const message = `Host ${quoted(host)} is not a name of this replica; use 127.0.0.1 or localhost, or add the name to ${service}.hosts`;
      return { code: "MISDIRECTED", message };
    }
    if (origin !== undefined) {
      if (this.allows(origin) || isSame(origin, host)) return undefined;
      const todo =
        origins === undefined ? "use the HTTP server" : `to allow them, add the origin to ${service}.origins`;
      return { code: "CROSSORIGIN", message: `pages of ${quoted(origin)} may not use this replica; ${todo}` };
    }
    // Pages can fetch without an Origin header if they do not read the answer. Links from other sites are harmless.
    const site = headers["sec-fetch-site"];
    if ((site === "cross-site" || site === "same-site") && headers["sec-fetch-mode"] !== "navigate")
      return {
        code: "CROSSORIGIN",
        message: "pages of other sites may not use this replica; open this address directly",
      };
    return undefined;
  }

  /** Whether this web origin is one of the allowed origins in the configuration. */
  allows(origin: string): boolean {
    return this.#origins.has(origin.toLowerCase());
  }

  #isOwnHost(host: string, localAddress: string | undefined): boolean {
    const name = nameOf(host);
    if (name === undefined) return false;
    if (name === "localhost" || name.endsWith(".localhost") || name === "::1") return true;
    if (isIPv4(name) && name.startsWith("127.")) return true;
    return this.#hosts.has(name) || name === localAddress?.replace(/^::ffff:(?=\d+\.)/i, "").toLowerCase();
  }
}

/** The name or address in a Host header. The port is ignored, because ports may be forwarded. */
function nameOf(host: string): string | undefined {
  const [, address, name] = /^(?:\[([0-9a-f:.]+)\]|([^:[\]/\s]+))(?::\d{1,5})?$/i.exec(host) ?? [];
  return (address ?? name)?.toLowerCase().replace(/\.$/, "");
}

/**
 * Whether the page with this origin was loaded from this Host. The scheme is not compared, because behind a proxy the replica
 * does not know it.
 */
function isSame(origin: string, host: string): boolean {
  if (!/^https?:\/\/[^/]+$/i.test(origin)) return false;
  const port = /^https:/i.test(origin) ? ":443" : ":80";
  const authority = origin.replace(/^https?:\/\//i, "").toLowerCase();
  return withPort(authority, port) === withPort(host.toLowerCase(), port);
}

function withPort(authority: string, port: string): string {
  return /:\d+$/.test(authority) ? authority : authority + port;
}

const quoted = (text: string): string => JSON.stringify(text.slice(0, 100));

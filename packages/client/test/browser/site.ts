// The web server of the test page. The page calls it to inject faults (kill a replica, lose an answer) and to report.
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { atEnd } from "@quorate/test-kit";

export interface PageOptions {
  readonly scenario: string;
  readonly urls: readonly string[];
}

/** The functions of the test that the browser page can call by name, for example to kill a replica. */
export type Services = Readonly<Record<string, (url: string) => unknown>>;

interface Visitor {
  readonly options: PageOptions;
  readonly services: Services;
  readonly report: (report: { readonly result?: unknown; readonly error?: string }) => void;
}

const HTML = `<!doctype html>
<meta charset="utf-8">
<title>Client test</title>
<script src="/errors.js"></script>
<script type="module" src="/page.js"></script>
`;
const ERRORS = `
const report = (error) => fetch("/report", { method: "POST", body: JSON.stringify({ error: String(error) }) });
addEventListener("error", ({ message, error }) => report(error?.stack ?? message));
addEventListener("unhandledrejection", ({ reason }) => report(reason?.stack ?? reason));
addEventListener("securitypolicyviolation", ({ violatedDirective, blockedURI }) => report(violatedDirective + " forbids " + blockedURI));
`;

export class Site {
  readonly #server: Server;
  readonly #script: string;
  #visitor: Visitor | undefined;

  private constructor(script: string) {
    this.#script = script;
    this.#server = createServer((request, response) => {
      this.#serve(request).then(
        ([type, body]) => {
          // A strict policy: the page may only load its own files and connect to the replicas.
          const urls = this.#visitor?.options.urls ?? [];
          const sockets = urls.map((url) => url.replace("http:", "ws:"));
          const policy = `default-src 'self'; connect-src 'self' ${[...urls, ...sockets].join(" ")}`;
          response.writeHead(200, { "content-type": type, "content-security-policy": policy }).end(body);
        },
        (error: unknown) => response.writeHead(500).end(String(error)),
      );
    });
  }

  /** Starts the web server that serves a page with this script. The server closes after the test. */
  static async open(script: string): Promise<Site> {
    const site = new Site(script);
    await once(site.#server.listen(0, "127.0.0.1"), "listening");
    atEnd(() => {
      site.#server.closeAllConnections();
      site.#server.close();
    });
    return site;
  }

  get origin(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /**
   * Sets the options and the callable functions for the next time that a browser opens the test page. Resolves with the result
   * that the page then reports.
   */
  report<Result>(options: PageOptions, services: Services = {}): Promise<Result> {
    return new Promise((resolve, reject) => {
      const report: Visitor["report"] = ({ result, error }) =>
        error === undefined ? resolve(result as Result) : reject(new Error(`error in the page: ${error}`));
      this.#visitor = { options, services, report };
    });
  }

  async #serve(request: IncomingMessage): Promise<readonly [type: string, body: string]> {
    const { options, services, report } = this.#visitor!;
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const body: unknown = chunks.length === 0 ? undefined : JSON.parse(Buffer.concat(chunks).toString());
    switch (request.url) {
      case "/":
        return ["text/html", HTML];
      case "/errors.js":
        return ["text/javascript", ERRORS];
      case "/page.js":
        return ["text/javascript", this.#script];
      case "/options":
        return ["application/json", JSON.stringify(options)];
      case "/call": {
        const { service, url } = body as { readonly service: string; readonly url: string };
        return ["application/json", JSON.stringify((await services[service]!(url)) ?? null)];
      }
      case "/report":
        report(body as Parameters<Visitor["report"]>[0]);
        return ["text/plain", ""];
      default:
        return ["text/plain", ""];
    }
  }
}

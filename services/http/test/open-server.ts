// Opens an HTTP server over a cluster of one replica, with a client that uses real sockets.

import { request } from "node:http";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { createMetrics } from "@quorate/replica/open";
import type { Access, ClientServer, Listen, Logger } from "@quorate/server";
import { createTestAccess } from "@quorate/test-kit/access";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica, type SoloOptions, type SoloReplica } from "@quorate/test-kit/solo-replica";
import { expect, onTestFinished } from "vitest";
import { type HttpServerOptions, startHttpServer } from "../src/http-server.ts";
import type { HttpLimits } from "../src/limits.ts";

/** The folder with the static files of the web console, which is built before the first test. */
const CONSOLE_DIRECTORY = join(import.meta.dirname, "../../../packages/node/console");

export interface OpenServer {
  readonly server: ClientServer;
  readonly replica: SoloReplica;
  readonly access: Access;
  readonly port: number;
  readonly url: string;
  /** The lines that the server has logged, each as JSON. */
  readonly lines: readonly string[];
  fetch(path: string, init?: FetchInit): Promise<Response>;
  /** Posts one command to `/v1/commands`. */
  command(...words: readonly (string | number)[]): Promise<Response>;
  /** Opens a TCP connection. */
  connect(): Socket;
}

export interface FetchInit {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** A value to send as the JSON body of the request. */
  readonly json?: unknown;
}

export interface Response {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  readonly bytes: Buffer;
  // biome-ignore lint/suspicious/noExplicitAny: tests compare the parsed JSON.
  readonly json: any;
}

export interface OpenOptions
  extends SoloOptions,
    Partial<Pick<HttpServerOptions, "faults" | "hosts" | "origins" | "others" | "servers" | "tls">> {
  readonly clientMemoryBytes?: number;
  readonly limits?: Partial<HttpLimits>;
  readonly listen?: Listen;
}

export async function openServer({
  limits,
  hosts,
  origins,
  others,
  faults,
  servers = [],
  tls,
  listen = { host: "127.0.0.1", port: 0 },
  clientMemoryBytes,
  ...solo
}: OpenOptions = {}): Promise<OpenServer> {
  const replica = createSoloReplica(solo);
  replica.connections.gate.limitMemory(clientMemoryBytes);
  const access = createTestAccess(replica);
  const metrics = createMetrics();
  metrics.watch({ status: () => replica.status(), stats: () => undefined, transport: () => undefined });
  const lines: string[] = [];
  const server = await startHttpServer({
    ...testHost(replica, { access, instruments: metrics.instruments, listen, logger: logTo(lines), servers, tls }),
    limits,
    hosts,
    origins,
    others,
    faults,
    consoleDirectory: CONSOLE_DIRECTORY,
  });
  const port = Number(server.address.split(":").at(-1));
  onTestFinished(async () => {
    await server.close();
    metrics.stop();
    await replica.close();
  });
  // A replica that has reported its users once still knows them when a test lets it recover.
  expect(access.open).toBe(true);
  const fetch = (path: string, init?: FetchInit): Promise<Response> => send(port, path, init);
  return {
    server,
    replica,
    access,
    port,
    url: `http://127.0.0.1:${port}`,
    lines,
    fetch,
    command: (...words) => fetch("/v1/commands", { method: "POST", json: { words } }),
    connect: () => {
      const socket = connect(port, "127.0.0.1");
      socket.on("error", () => {});
      onTestFinished(() => void socket.destroy());
      return socket;
    },
  };
}

/** Sends one request on a new connection. */
export function send(
  port: number,
  path: string,
  { method = "GET", headers = {}, body, json }: FetchInit = {},
): Promise<Response> {
  const payload = json === undefined ? body : JSON.stringify(json);
  const type = json === undefined ? {} : { "content-type": "application/json" };
  const length = payload === undefined ? {} : { "content-length": String(Buffer.byteLength(payload)) };
  return new Promise((resolve, reject) => {
    const sent = request(
      { port, host: "127.0.0.1", path, method, headers: { ...type, ...length, ...headers }, agent: false },
      (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.on("error", reject);
        response.on("end", () => {
          const bytes = Buffer.concat(chunks);
          const text = bytes.toString("utf8");
          const isJson = /json/.test(response.headers["content-type"] ?? "");
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers as Record<string, string>,
            bytes,
            text,
            json: isJson && text !== "" ? JSON.parse(text) : undefined,
          });
        });
      },
    );
    sent.on("error", reject);
    sent.end(payload);
  });
}

/** Resolves with everything that the server sends until it closes the connection. */
export function readToEnd(socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    socket.on("data", (chunk) => {
      text += chunk.toString("latin1");
    });
    socket.once("close", () => resolve(text));
  });
}

function logTo(lines: string[]): Logger {
  const write =
    (level: string) =>
    (facts: object, text: string): void => {
      lines.push(JSON.stringify({ level, ...facts, text }));
    };
  return { debug: write("debug"), info: write("info"), warn: write("warn"), error: write("error") };
}

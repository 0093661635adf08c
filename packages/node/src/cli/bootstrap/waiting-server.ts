// The HTTP server of a replica that does not run yet. It reports the process as alive and started, so that an orchestrator does
// not restart it.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { Gate, listenAt, SILENT, tlsOptions } from "@quorate/server";
import type { ServerConfig, TlsFiles } from "../../config/replica-config.ts";
import type { Obstacle } from "./initial-members.ts";
import { configProblem } from "./problem.ts";

const CONNECTIONS_MAX = 256;
const TIMEOUT_MS = 5_000;
const NO_METRICS = { counter: () => ({ inc() {} }), gauge() {} };

/**
 * Runs `task`, and meanwhile answers HTTP health checks for a replica that does not run yet. The readiness check fails with the
 * reason that `obstacle` returns.
 */
export async function whileWaiting<Result>(
  http: ServerConfig | undefined,
  obstacle: () => Obstacle,
  task: () => Promise<Result>,
): Promise<Result> {
  if (http === undefined) return await task();
  const handle: RequestListener = (request, response) => {
    const { todo, what } = obstacle();
    const [path] = (request.url ?? "").split("?");
    const send = (status: number, type: string, text: string): void =>
      void response.writeHead(status, { "Content-Type": type, Connection: "close" }).end(text);
    if (path === "/livez" || path === "/startupz") send(200, "text/plain", "ok\n");
    else if (path === "/readyz") send(503, "text/plain", `[-] joined: ${what}; ${todo}\nnot ok\n`);
    else
      send(
        503,
        "application/problem+json",
        JSON.stringify({ status: 503, code: "LOADING", detail: `${what}; ${todo}` }),
      );
  };
  const server = http.tls === undefined ? createServer(handle) : await tlsServer(http.tls, handle);
  server.maxConnections = CONNECTIONS_MAX;
  server.setTimeout(TIMEOUT_MS);
  new Gate().guard(server, "http", { access: { anonymous: undefined }, instruments: NO_METRICS, logger: SILENT });
  await listenAt(http.listen, server, "http");
  try {
    return await task();
  } finally {
    server.close().closeAllConnections();
    await once(server, "close");
  }
}

async function tlsServer(files: TlsFiles, handle: RequestListener): Promise<Server> {
  try {
    const [cert, key] = await Promise.all([readFile(files.certificate), readFile(files.key)]);
    return createTlsServer({ ...tlsOptions({ cert, key }), handshakeTimeout: TIMEOUT_MS }, handle);
  } catch (error) {
    const what = `${files.certificate} and ${files.key} cannot be used (${(error as Error).message})`;
    throw configProblem(
      "http.tls.certificate",
      `${what}; provide a certificate chain and its private key, both as PEM`,
    );
  }
}

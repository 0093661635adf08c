// Routes that report on this replica: status, health checks and metrics.
//
// `/livez` never depends on other replicas. Otherwise an orchestrator would restart the members of a cluster that has lost
// its quorum, one after the other.
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import { stakeWords } from "@quorate/core";
import { currentBackup } from "@quorate/server";
import type { Exchange } from "./exchange.ts";
import { checkNeed } from "./guard.ts";
import { problem } from "./problem.ts";

const ALIVE_WITHIN_MS = 5000;

export function getStatus(exchange: Exchange): void {
  exchange.sendJson(200, exchange.server.replica.status());
}

export function getExplain(exchange: Exchange): void {
  const { replica } = exchange.server;
  const report = replica.explain();
  // If the users are not known, the client has not signed in. It learns only why the replica is not ready.
  const isAnonymous = replica.usersRevision === undefined;
  exchange.sendJson(
    200,
    isAnonymous ? { ...report, diagnostics: report.diagnostics.slice(0, 1), waiting: [] } : report,
  );
}

export async function getLive(exchange: Exchange): Promise<void> {
  const ok = await isAlive(exchange.server.replica.alive());
  sendChecks(exchange, [{ name: "alive", ok, why: "the disk does not accept writes, or the replica has stopped" }]);
}

export function getReady(exchange: Exchange): void {
  const { replica, isClosing } = exchange.server;
  const { ready, why } = replica.ready();
  const { members, mode, quorum, storage } = replica.status();
  const { atLeast, atMost, print } = stakeWords(members);
  sendChecks(exchange, [
    { name: "listening", ok: !isClosing(), why: "the server is closing" },
    { name: "mode", ok: mode === "normal", why: `the replica is ${mode}` },
    {
      name: "quorum",
      ok: quorum.reached,
      why: `the replica reaches ${print(atMost(quorum.reachable))} of the ${atLeast(quorum.needed)} needed`,
    },
    { name: "storage", ok: storage.pressure !== "hard", why: "the disk is full" },
    { name: "ready", ok: ready, why },
  ]);
}

export function getStarted(exchange: Exchange): void {
  sendChecks(exchange, [
    { name: "started", ok: exchange.server.replica.isStarted, why: "the replica is reading its data" },
  ]);
}

export async function getMetrics(exchange: Exchange): Promise<void> {
  const { contentType, text } = await exchange.server.instruments.scrape();
  exchange.send(200, contentType, text);
}

export function getClients(exchange: Exchange): void {
  const reports = exchange.server.servers.flatMap(({ clients }) => clients?.report() ?? []);
  const slow = reports.flatMap((report) => report.slow).sort((a, b) => b.at - a.at);
  const watches = reports.find((report) => report.watches !== undefined)?.watches;
  exchange.sendJson(200, { clients: reports.flatMap(({ clients }) => clients), slow, ...(watches && { watches }) });
}

export function deleteClient(exchange: Exchange): void {
  const disconnected = exchange.server.servers.some(({ clients }) =>
    clients?.disconnect(Number(exchange.params["client"])),
  );
  exchange.sendJson(200, { disconnected });
}

/** Streams a backup: a copy of the whole state, with all its data. */
export async function getBackup(exchange: Exchange): Promise<void> {
  const { isClosing, replica } = exchange.server;
  const check = (): void => {
    if (!exchange.signIn.isValid) throw problem("NOAUTH", "the sign-in has ended; sign in again");
    checkNeed(exchange);
  };
  const outcome = await currentBackup(replica, { stale: exchange.queryFlag("stale"), check });
  if (outcome.kind === "unconfirmed")
    throw problem(
      "NOQUORUM",
      `this replica cannot confirm that it has all writes (${outcome.error.code}); use another one, or accept missing writes with quorate backup --stale`,
    );
  if (outcome.kind === "unavailable")
    throw problem(
      "LOADING",
      "this replica has no data, recovers them, differs from other members, or sends too many backups; use another one",
    );
  const { backup } = outcome;
  const { response } = exchange;
  try {
    exchange.beginStream("application/octet-stream");
    for (const bytes of backup.bytes) {
      if (response.destroyed || isClosing()) return void response.destroy();
      if (!response.write(bytes)) await drainedOrClosed(response);
      // Yield explicitly, because if the operating system takes the bytes immediately, the socket drains in the same iteration of
      // the event loop.
      await setImmediate();
    }
    response.end();
  } finally {
    backup.close();
  }
}

async function drainedOrClosed(response: Exchange["response"]): Promise<void> {
  const done = new AbortController();
  const events = ["drain", "close"].map((name) => once(response, name, { signal: done.signal }));
  await Promise.race(events).finally(() => done.abort());
}

export function getOpenApi(exchange: Exchange): void {
  exchange.send(200, "application/json", exchange.server.openApi());
}

interface Check {
  readonly name: string;
  readonly ok: boolean;
  readonly why: string;
}

function sendChecks(exchange: Exchange, checks: readonly Check[]): void {
  const failed = checks.filter(({ ok }) => !ok);
  const status = failed.length === 0 ? 200 : 503;
  const lines = (exchange.queryFlag("verbose") ? checks : failed).map(({ name, ok, why }) =>
    ok ? `[+] ${name}` : `[-] ${name}: ${why}`,
  );
  exchange.sendText(status, `${[...lines, failed.length === 0 ? "ok" : "not ok"].join("\n")}\n`);
}

/**
 * Resolves to the result of the liveness check, or to true if the check takes longer than `ALIVE_WITHIN_MS`. The check then waits for
 * a slow disk, and a restart would only give that disk more work.
 */
async function isAlive(check: Promise<boolean>): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = setTimeout(() => resolve(true), ALIVE_WITHIN_MS);
  });
  try {
    return await Promise.race([check, late]);
  } catch (error) {
    throw problem("INTERNAL", `the liveness check failed: ${String(error)}`);
  } finally {
    clearTimeout(timer);
  }
}

// Routes for the console: figures of this replica and of the others, and the list of commands.
import type { ClusterReport, CommandList, CommandSummary, FiguresReport } from "@quorate/client/api";
import type { EpochMember } from "@quorate/core";
import { isGuarded } from "@quorate/server";
import type { Exchange } from "./exchange.ts";
import { isKeySignIn } from "./guard.ts";
import { badRequest, noSuchPath, problem } from "./problem.ts";
import { faultRequest } from "./schemas.ts";

const ANSWER_WITHIN_MS = 1_500;
/** The console shows less of the other replicas. */
const OTHERS_HISTORY_MS = 10 * 60_000;

export function getFigures(exchange: Exchange): void {
  exchange.sendJson(200, ownFigures(exchange));
}

/** Asks the other replicas with the credentials of this request, so that users see what they may see there. */
export async function getCluster(exchange: Exchange): Promise<void> {
  const { fetchOther, replica, urls } = exchange.server;
  const after = Math.max(exchange.queryWhole("after", 0) ?? 0, Date.now() - OTHERS_HISTORY_MS);
  const authorization = exchange.header("authorization");
  // With the password of a user of this member, another member could act as that user.
  const isKept = !isKeySignIn(exchange.request) && isGuarded(replica);
  const headers = authorization === undefined ? {} : { authorization };
  const ask = async (member: EpochMember): Promise<ClusterReport["replicas"][number]> => {
    const { name } = member;
    if (name === replica.name) return { name, figures: ownFigures(exchange), problem: null };
    if (isKept) return { name, figures: null, problem: "a password stays at this replica; sign in with a key" };
    const base = await urls.of(member, exchange.signIn.user ?? "");
    if (base === undefined) return { name, figures: null, problem: "no address in http.others" };
    const signal = AbortSignal.timeout(ANSWER_WITHIN_MS);
    try {
      const url = `${base}/v1/figures?after=${after}`;
      const response = await fetchOther(url, { headers, signal, redirect: "error" });
      if (!response.ok) return { name, figures: null, problem: `it answered with status ${response.status}` };
      return { name, figures: (await response.json()) as FiguresReport, problem: null };
    } catch (error) {
      return { name, figures: null, problem: signal.aborted ? "it does not answer" : reasonOf(error) };
    }
  };
  const replicas = await Promise.all(replica.epoch.members.map(ask));
  exchange.sendJson(200, { replicas, conditions: exchange.server.faults?.conditions ?? null });
}

export function getGraph(exchange: Exchange): void {
  exchange.sendJson(200, { rounds: exchange.server.replica.graph() });
}

export async function postFault(exchange: Exchange): Promise<void> {
  const { faults } = exchange.server;
  if (faults?.conditions === undefined) throw noSuchPath();
  const { fault, member } = await exchange.json(faultRequest);
  if (!faults.conditions.some(({ name }) => name === member)) throw badRequest(`the cluster has no member ${member}`);
  faults.cause(member, fault);
  exchange.sendJson(200, {});
}

export function getCommands(exchange: Exchange): void {
  const commands = [...exchange.server.replica.commands.values()].map(
    ({ flags, name, summary, syntax }): CommandSummary => ({ name, syntax, summary, isWrite: flags.includes("write") }),
  );
  const tunnels = exchange.server.servers.flatMap(({ name, tunnel }) => (tunnel ? [[name, tunnel.commands]] : []));
  exchange.sendJson(200, { commands, tunnels: Object.fromEntries(tunnels) } satisfies CommandList);
}

function ownFigures(exchange: Exchange): FiguresReport {
  const figures = exchange.server.instruments.figures(exchange.queryWhole("after", 0) ?? 0);
  if (figures === undefined)
    throw problem(
      "NOQUORUM",
      "the replica is still starting, or belongs to a cluster in one process, which has no figures",
    );
  return figures;
}

function reasonOf(error: unknown): string {
  const { cause, message } = error as Error;
  const code = (cause as NodeJS.ErrnoException | undefined)?.code;
  return code === "ECONNREFUSED" ? "it does not run" : (code ?? message);
}
